import Admin
import ArgumentParser

struct Plan: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "plan",
    abstract: "Show what `apply` would change. Nothing is signed or sent.",
    discussion: """
      Example:
        starling plan -f blue.yaml
      """, shouldDisplay: false)

  @OptionGroup var manifests: ManifestOption
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let files = try manifests.read()
    try await Self.show(files, try common.session(), output.output)
  }

  static func show(_ files: [ManifestFile], _ session: AdminSession, _ format: OutputFormat)
    async throws
  {
    try await session.withPeer { client in
      let state = try await session.signingState(client)
      let plan = await client.assess(
        try ChangePlan(applying: files, to: state.snapshot), on: state.snapshot)
      try session.print(PlanReport(plan), format) { plan.text(style: session.output) }
    }
  }
}
