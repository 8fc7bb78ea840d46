import Admin
import ArgumentParser
import Inspection

struct Doctor: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "doctor",
    abstract: "Find problems in all clusters, and print their fixes.",
    discussion: """
      Every peer examines its host or cluster, and probes the others. The exit status is 1 after an \
      error, 7 after warnings alone, and 0 without findings.

      Example:
        starling doctor
        starling doctor -o jsonpath='{.findings[*].code}'
      """)

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws { try await Checkup(common.session()).run(output.output).check() }
}

struct TrafficOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "A kubeconfig context whose cluster gets test Pods. Name two or more.", valueName: "name"),
    completion: .contexts)
  var context: [String] = []

  @Option(
    help: ArgumentHelp("The slice to test.", valueName: "name"), completion: .names(.slices),
    transform: TypedName.slice)
  var slice: String?

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "An existing namespace for the Pods. Default: a temporary one.", valueName: "name"))
  var namespace: String?

  @OptionGroup var own: SessionOptions
  @OptionGroup var output: OutputOptions

  func test() throws -> TrafficTest {
    if let slice { try ArgumentRules.check(name: slice, "the slice's name") }
    if let namespace { try ArgumentRules.check(name: namespace, "the namespace") }
    return TrafficTest(
      try own.session(of: context.first), contexts: context, slice: slice, namespace: namespace,
      format: output.output)
  }
}

struct Verify: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "verify",
    abstract: "Test DNS, TCP, UDP and policies between all clusters.",
    discussion: """
      With two or more contexts the command starts Pods with your rights, and removes them afterwards. \
      Otherwise the peers send the packets.

      Example:
        starling verify
        starling verify --context eu --context us
      """)

  @OptionGroup var traffic: TrafficOptions

  func run() async throws { try await traffic.test().verify().check() }
}

struct Benchmark: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "benchmark",
    abstract: "Measure latency or throughput between clusters.",
    discussion: """
      The result is the median round. A throughput test competes with your traffic.

      Example:
        starling debug benchmark latency --context eu --context us

      Example, from this host to an exported `starling debug probe serve :7000`:
        starling debug benchmark throughput --to echo.shop.svc.slice.local:7000
      """, shouldDisplay: false)

  enum Kind: String, ExpressibleByArgument, CaseIterable { case latency, throughput }

  @Argument(help: "What to measure.") var kind: Kind

  @Option(help: ArgumentHelp("An echo server to measure from this host.", valueName: "host:port"))
  var to: String?

  @Option(help: "Number of rounds for each pair; 1 to 100.") var rounds = 3
  @OptionGroup var traffic: TrafficOptions

  func validate() throws {
    guard (1...100).contains(rounds) else { throw ValidationError("--rounds has to be 1 to 100.") }
    guard to == nil ? traffic.context.count > 1 : traffic.context.isEmpty else {
      throw ValidationError("Use --to, or --context for two or more clusters.")
    }
  }

  func run() async throws {
    try await traffic.test().benchmark(
      kind == .latency ? .latency : .throughput, rounds: rounds, target: to
    ).check()
  }
}

struct Probe: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "probe",
    abstract: "Send or answer test packets on this host; other commands run it in Pods.",
    discussion: """
      The server answers any client, so stop it after the test.

      Example:
        starling debug probe serve :7000
        starling debug probe echo echo.shop.svc.slice.local:7000
      """, shouldDisplay: false)

  @Argument(help: "What to do.") var kind: ProbeKind
  @Argument(help: "HOST:PORT, or :PORT to serve.") var targets: [String]

  func run() async throws { try await kind.run(targets) }
}

extension ProbeKind: ExpressibleByArgument {}

struct Gather: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "gather",
    abstract: "Write an archive for support, without keys or tokens.",
    discussion: """
      It has the findings of all peers, the state of the asked peer, and the logs of its host or cluster.

      Example:
        starling debug gather --context eu --out eu.tar
      """, shouldDisplay: false)

  @Option(help: ArgumentHelp("The new file.", valueName: "file"), completion: .file())
  var out = "starling-support.tar"

  @OptionGroup var common: CommonOptions

  func run() async throws {
    var archive = SupportArchive(try common.session())
    try await archive.write(to: out)
  }
}

struct Dashboard: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "dashboard",
    abstract: "Serve a read-only web page about the ClusterSet.",
    discussion: """
      The command prints an address with a secret in it. Your key stays in this process.

      Example:
        starling dashboard --context eu
      """)

  @Option(help: "The port on 127.0.0.1; 0 takes a free one.") var port: UInt16 = 0
  @OptionGroup var common: CommonOptions

  func run() async throws { try await common.session().dashboard(port: port) }
}

struct Top: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "top",
    abstract: "Show the services with the most traffic between clusters.",
    discussion: """
      Example:
        starling debug top -w
      """, shouldDisplay: false)

  @OptionGroup var watching: WatchOption
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    try await common.session().top(output.output, isWatching: watching.watch)
  }
}

extension ExitStatus {
  /// Ends a command that has printed its result.
  func check() throws {
    if self != .ok { throw ExitCode(rawValue) }
  }
}
