import Admin
import ArgumentParser

struct Setup: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "setup",
    abstract: "Configure and start the peer of this host.",
    discussion: """
      Does the first steps of `starling up`, and does not join a ClusterSet. Run it as root, after you have \
      installed the package. A second run changes the settings that it is given.

      Example:
        starling setup --namespace shop --resolver
      """, shouldDisplay: false)

  @OptionGroup var host: HostOptions

  @Flag(
    help:
      "Let this host's programs find the names of slices, through systemd-resolved or /etc/resolv.conf."
  )
  var resolver = false

  @OptionGroup var printing: PrintOptions
  @OptionGroup var own: SessionOptions

  func run() async throws {
    let (settings, session) = (try host.settings(), try own.session(printing.kind()))
    guard !printing.isPrinted else {
      return session.print("\(lines: try HostConfiguration(settings, isNew: true).text)")
    }
    // The context may name the peer of another cluster.
    let named = [own.peer, Surroundings.environment["STARLING_PEER"]].compactMap { $0 }.first {
      !$0.isEmpty
    }
    try await HostSetup(
      session: session, settings: settings, namespace: host.namespace, editsResolver: resolver
    ).run(at: try named.map { try PeerAddress($0) }.flatMap { $0 == .local ? nil : $0 })
  }
}
