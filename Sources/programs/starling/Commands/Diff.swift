import Admin
import ArgumentParser

struct Diff: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "diff",
    abstract: "Compare manifests with the current state, line by line.",
    discussion: """
      Exit status 0: no difference; \(ExitStatus.differs.rawValue): differences found.

      Example:
        starling diff -f blue.yaml
      """)

  @OptionGroup var manifests: ManifestOption
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let files = try manifests.read()
    let session = try common.session()
    let differs = try await session.withPeer { client in
      let state = try await session.signingState(client)
      let plan = await client.assess(
        try ChangePlan(applying: files, to: state.snapshot), on: state.snapshot)
      let text = try SliceWork.diff(files, state.snapshot, style: session.output)
      try session.print(PlanReport(plan), output.output) { text }
      // Standard output stays a unified diff.
      for loss in plan.trafficLoss where !output.output.isStructured {
        Terminal.write(loss.text(style: session.errors), to: .error)
      }
      return !plan.isEmpty
    }
    if differs { throw ExitCode(ExitStatus.differs.rawValue) }
  }
}
