import Admin
import ArgumentParser

struct Describe: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "describe",
    abstract: "Show details of one object.",
    discussion: """
      Example:
        starling describe slice blue
        starling describe service shop/web
        starling describe grant 3f2a91c0
      """)

  @OptionGroup var object: ObjectArguments

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp("The namespace of the service or spread.", valueName: "name"))
  var namespace: String?

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    let (kind, name) = try ObjectArguments.one(
      object.first, object.second, of: Listing.Kind.allCases, verb: "describe")
    try await session.withPeer { client in
      try await Listing(
        session: session, client: client, format: output.output, namespace: namespace
      )
      .describe(kind, name)
    }
  }
}
