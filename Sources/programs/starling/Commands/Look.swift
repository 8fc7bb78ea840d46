import API
import Admin
import ArgumentParser
import Inspection

struct Status: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status",
    abstract: "Show the peer's status.",
    discussion: """
      Example:
        starling status --peer unix:///var/lib/starling/api.sock
        starling status --tunnels -o wide
      """)

  @Flag(help: "Show the tunnels of the peer's gateway instead.")
  var tunnels = false

  @OptionGroup var watching: WatchOption

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    try await session.watchPeer(if: watching.watch, output.output) { client in
      guard !tunnels else {
        return try await Listing(session: session, client: client, format: output.output)
          .run(.tunnels, name: nil, prefix: "")
      }
      let status = try await client.get("/v1/status", as: APIStatus.self)
      try session.print(status, output.output) {
        Reports.status(status, style: session.output, now: session.now)
      }
    }
  }
}

struct Members: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members",
    abstract: "List the peers of all clusters, with their state and distance.",
    discussion: """
      Example:
        starling members -o wide
      """, shouldDisplay: false)

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    try await session.withPeer { client in
      try await Listing(session: session, client: client, format: output.output)
        .run(.members, name: nil, prefix: "")
    }
  }
}

struct Conflicts: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "conflicts",
    abstract: "List conflicting edits, addresses and tokens.",
    discussion: """
      The newest of several concurrent edits is in force. The others are listed until the next write.

      Example:
        starling conflicts
      """, shouldDisplay: false)

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    try await session.withPeer { client in
      let conflicts = try await client.get("/v1/conflicts", as: [APIConflict].self)
      try session.print(conflicts, output.output, table: { Tables.conflicts(conflicts) })
    }
  }
}

struct Explain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "explain",
    abstract: "Explain why a name, slice, tunnel or spread fails.",
    discussion: """
      Checks each step from the signed change to the packet. For a failed step it prints what to do. \
      For a name it then asks the DNS server and connects: from --from, else from this host if it is \
      a workload, else from a standalone peer's host.

      Example:
        starling explain shop/web
        starling explain http://web.shop.svc.slice.local:8080/
        starling explain web.shop --from shop/client --context us
        starling explain slice/blue
        starling explain tunnel/blue/us-1
        starling explain spread/shop/web
      """)

  @Argument(
    help:
      "A DNS name, a URL, NAMESPACE/SERVICE, slice/NAME, tunnel/CLUSTER, tunnel/SLICE/CLUSTER or spread/NAMESPACE/NAME.",
    completion: .serviceNames)
  var subject: String

  @Argument(help: "The name, after a kind: slice blue.") var name: String?

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp("The namespace of the service or spread.", valueName: "name"))
  var namespace: String?

  @Option(
    help: ArgumentHelp(
      "The client: an address of this host, or NAMESPACE/POD, which gets an ephemeral container.",
      valueName: "client"))
  var from: String?

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let query = try ExplainQuery(name.map { "\(subject)/\($0)" } ?? subject, namespace: namespace)
    try await NameTest(common.session(), query, from: from).run(output.output).check()
  }
}

struct Log: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "log",
    abstract: "List changes: who changed what, and when.",
    discussion: """
      The command fetches the signed bytes of each change and verifies them on this machine.

      Example:
        starling log --path slice/blue
        starling log --rejected
      """)

  @Flag(help: "List refused, deferred and pending changes instead, with the reason.")
  var rejected = false

  @Option(help: ArgumentHelp("Only changes at or below this path.", valueName: "path"))
  var path: String?

  @Option(help: "Number of changes, newest first; 1 to 1000.")
  var limit = 20

  @Flag(help: "Skip the verification of signatures.")
  var noVerify = false

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func validate() throws {
    guard (1...APILogQuery.maximumLimit).contains(limit) else {
      throw ValidationError("--limit has to be 1 to \(APILogQuery.maximumLimit).")
    }
  }

  func run() async throws {
    let session = try common.session()
    try await session.withPeer { client in
      let query = APILogQuery(limit: limit, path: path, rejected: rejected)
      let entries = try await LogCheck.entries(query, isVerified: !noVerify, with: client)
      let names = try await KeyNames(client)
      try session.print(
        entries, output.output, table: { Tables.log(entries, now: session.now, names: names) })
      try LogCheck.check(entries)
    }
  }
}
