import Admin
import ArgumentParser
import Base
import Everyday
import Slices

struct Export: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "export",
    abstract: "Share a service with the other clusters of its slice.",
    discussion: """
      In Kubernetes, the command labels the namespace for its slice in each cluster that you name, and \
      creates a ServiceExport beside each Service. A service that several clusters export fails over between them.

      On a host, run it as root and name the port. The peer keeps the export, and a second command for the \
      same name replaces it. `starling get host` lists these exports.

      Example, in Kubernetes:
        starling export shop/web --context eu --context us

      Example, a database that only eu may serve until `starling switch`:
        starling export shop/db --context eu --context us --primary eu

      Example, a server on this host:
        starling export shop/web --port 8080

      Example, a managed database:
        starling export shop/db --port 5432 --address db.example.org \\
          --within 10.20.0.0/16
      """)

  @OptionGroup var service: NamespacedArguments

  @Option(
    help: ArgumentHelp("The slice. Default: that of the namespace.", valueName: "name"),
    completion: .names(.slices), transform: TypedName.slice)
  var slice: String?

  @Option(
    help: ArgumentHelp(
      "On a host: a port, as 8080, as 80:8080 if the server listens on another, or as 53/udp. May be given several times.",
      valueName: "port"), transform: ServicePort.init(typed:))
  var port: [ServicePort] = []

  @Option(
    help: ArgumentHelp(
      "On a host: the server's IP address or DNS name. May be given several times. Default: 127.0.0.1.",
      valueName: "address"))
  var address: [String] = []

  @Option(
    help: ArgumentHelp(
      "A prefix that the addresses of a DNS name are in. May be given several times.",
      valueName: "prefix"),
    transform: IPPrefix.init(typed:))
  var within: [IPPrefix] = []

  @Option(
    help: ArgumentHelp(
      "On a host: a path that a healthy server answers over HTTP.", valueName: "path"))
  var check: String?

  @Option(
    help: ArgumentHelp(
      "Let only this cluster serve the name, without failover. It needs an admin's key.",
      valueName: "cluster"),
    completion: .names(.clusters), transform: TypedName.cluster)
  var primary: String?

  @Flag(
    help: "Let all exporters serve the name, also if it had a primary. It needs an admin's key.")
  var activeActive = false

  @Flag(help: "On a host: export although other clusters serve the name on other ports.")
  var force = false

  @OptionGroup var signing: SigningOptions
  @OptionGroup var printing: PrintOptions
  @OptionGroup var clusters: ContextOptions

  private var isForHost: Bool {
    !(port.isEmpty && address.isEmpty && within.isEmpty && check == nil)
  }

  func validate() throws {
    guard primary == nil || !activeActive else {
      throw ValidationError("Use --primary or --active-active, not both.")
    }
    guard !printing.isPrinted || (primary == nil && !activeActive) else {
      throw ValidationError(
        "--print shows only the export. In a slice's manifest, the primary is in traffic.primaries."
      )
    }
    guard !isForHost || clusters.contexts.isEmpty else {
      throw ValidationError(
        "--port, --address, --within and --check are for hosts. In Kubernetes the Service has them."
      )
    }
  }

  func run() async throws {
    let (name, session) = (try service.read(), try clusters.session(printing.kind()))
    let contexts = try clusters.contexts(of: session)
    let answer = primary.map(WriterChoice.Answer.primary) ?? (activeActive ? .activeActive : nil)
    let writers = WriterChoice(answer, for: name, signing.request, session)
    if answer != nil, !isForHost, contexts.isEmpty {
      return try await writers.run(slice: slice)
    }
    guard isForHost || (contexts.isEmpty && !printing.isPrinted) else {
      let export = ClusterExport(name, contexts: contexts, session)
      return printing.isPrinted
        ? export.print() : try await export.run(slice: slice, writers: writers)
    }
    var export = HostExport(name, session)
    (export.slice, export.ports, export.addresses) = (slice, port, address)
    (export.within, export.check, export.isForced) = (within, check, force)
    try await printing.isPrinted ? export.print() : export.run(writers: writers)
  }
}

struct Unexport: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "unexport",
    abstract: "Stop sharing a service.",
    discussion: """
      The service stays in its own cluster, and other clusters that export it go on serving its name.

      Example:
        starling unexport shop/web --context eu

      Example, on a host:
        starling unexport shop/web
      """)

  @OptionGroup var service: NamespacedArguments
  @OptionGroup var absence: AbsenceOption
  @OptionGroup var printing: PrintOptions
  @OptionGroup var clusters: ContextOptions

  func run() async throws {
    let (name, session) = (try service.read(), try clusters.session(printing.kind()))
    let contexts = try clusters.contexts(of: session)
    if contexts.isEmpty {
      let export = HostExport(name, session)
      guard !printing.isPrinted else { return try await export.printPresent() }
      try await export.takeBack(ignoresAbsent: absence.ignoreNotFound)
    } else {
      let export = ClusterExport(name, contexts: contexts, session)
      guard !printing.isPrinted else { return export.print() }
      try await export.takeBack(ignoresAbsent: absence.ignoreNotFound)
    }
  }
}

extension ServicePort {
  /// Reads `PORT[:TARGET][/PROTOCOL]`.
  fileprivate init(typed text: String) throws {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false)
    let numbers = parts[0].split(separator: ":", omittingEmptySubsequences: false).map {
      UInt16($0) ?? 0
    }
    guard parts.count < 3, numbers.count < 3, !numbers.contains(0),
      let transport = parts.count == 1 ? .tcp : TransportProtocol(rawValue: parts[1].uppercased())
    else { throw ValidationError("Use a number from 1 to 65535, as in 8080, 80:8080 or 53/udp.") }
    self.init(port: numbers[0], transport: transport, targetPort: numbers.last)
  }
}
