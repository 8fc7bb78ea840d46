import Admin
import ArgumentParser
import Base
import Everyday

struct Setup: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "setup",
    abstract: "Configure and start the peer of this host.",
    discussion: """
      Run it as root, after you have installed the package. It writes /etc/starling/starlingd.yaml unless that \
      exists, and starts the service. You can run it again, for example to add --namespace.

      Example, a host that only serves:
        starling setup

      Example, a host whose programs call services:
        starling setup --namespace shop --resolver
      """)

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "The namespace of this host's own programs, which access rules and flows name. Empty: none.",
      valueName: "name"))
  var namespace: String?

  @Flag(
    help:
      "Let this host's programs find the names of slices, through systemd-resolved or /etc/resolv.conf."
  )
  var resolver = false

  @Option(
    help: ArgumentHelp(
      "An address at which other peers reach this one, if no interface has it. May be given several times.",
      valueName: "host:port"))
  var advertise: [String] = []

  @Option(
    help: ArgumentHelp(
      "An address of the name server. May be given several times. Default: 127.0.0.1:53.",
      valueName: "ip:port"))
  var dnsListen: [String] = []

  @OptionGroup var printing: PrintOption
  @OptionGroup var own: SessionOptions

  func run() async throws {
    if let namespace, !namespace.isEmpty {
      try ArgumentRules.check(name: namespace, "the namespace")
    }
    for address in advertise { try ArgumentRules.check(address: address, "the address") }
    if let wrong = dnsListen.first(where: { IPEndpoint($0) == nil }) {
      throw AdminError.usage("\"\(wrong)\" is not ip:port", fix: "For example 172.17.0.1:53.")
    }
    var setup = HostSetup(try own.session())
    (setup.namespace, setup.editsResolver) = (namespace, resolver)
    (setup.advertise, setup.nameServers) = (advertise, dnsListen)
    guard !printing.isPrinted else { return setup.print() }
    // The context may name the peer of another cluster.
    let named = [own.peer, Surroundings.environment["STARLING_PEER"]].compactMap { $0 }.first {
      !$0.isEmpty
    }
    try await setup.run(
      at: try named.map { try PeerAddress($0) }.flatMap { $0 == .local ? nil : $0 })
  }
}
