import Admin
import ArgumentParser

struct Get: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "get",
    abstract: "List objects as a peer sees them.",
    discussion: """
      Kinds: \(Listing.Kind.allCases.map(\.rawValue).joined(separator: ", ")); the singular works too \
      (`get slice blue`). Slices as YAML, and a single slice as JSON, are manifests, which `apply` accepts. \
      `host` is what commands have set on this host, as a services file.

      Example:
        starling get slices -o wide
        starling get slice blue -o yaml > blue.yaml
        starling get services -n shop -w
        starling get registers --prefix slice/blue
      """)

  @OptionGroup var object: ObjectArguments

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "With services and spreads: only those of this namespace.", valueName: "name"))
  var namespace: String?

  @Flag(
    name: [.customShort("A"), .long],
    help: "List services or spreads of all namespaces, which is the default."
  )
  var allNamespaces = false

  @OptionGroup var watching: WatchOption

  @Option(
    help: ArgumentHelp("With registers: only paths that begin with this text.", valueName: "path"))
  var prefix: String?

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    let (kind, name) = try object.read()
    try await session.watchPeer(if: watching.watch, output.output) { client in
      try await Listing(
        session: session, client: client, format: output.output,
        namespace: allNamespaces ? nil : namespace
      )
      .run(kind, name: name, prefix: prefix ?? "")
    }
  }
}
