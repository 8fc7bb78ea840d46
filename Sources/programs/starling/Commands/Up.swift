import Admin
import ArgumentParser
import Base

struct Up: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "up",
    abstract: "Start Starling on this host, or join with an invitation.",
    discussion: """
      Run it as root, after you have installed the package. Without an invitation, this is the first host: the \
      command creates a ClusterSet, your admin key and the slice `default`. It returns when the host's programs \
      resolve the names of services.

      A second run changes the settings that it is given, and keeps the others. `starling down` undoes it.

      Example, the first host:
        starling up

      Example, a further host, with the output of `starling invite`:
        starling up INVITATION
      """)

  @Argument(help: "The output of `starling invite`, or @file, or - for standard input.")
  var invitation: String?

  @Option(
    help: ArgumentHelp("The name of the first host. Default: its host name.", valueName: "name"))
  var name: String?

  @OptionGroup var host: HostOptions

  @Flag(
    inversion: .prefixedNo,
    help:
      "Let this host's programs find the names of slices, through systemd-resolved or /etc/resolv.conf. Default: yes."
  )
  var resolver: Bool?

  @Option(
    help: ArgumentHelp(
      "The CIDR of the first slice. Default: a free one in 10.0.0.0/8.", valueName: "cidr"),
    transform: IPPrefix.init(typed:))
  var cidr: IPPrefix?

  @Flag(help: "Leave new keys unencrypted. For tests.")
  var noPassphrase = false

  @Option(help: ArgumentHelp("Time limit of each wait.", valueName: "duration"))
  var waitTimeout: DurationArgument = .seconds(60)

  @OptionGroup var preview: PreviewOptions
  @OptionGroup var own: SessionOptions

  func validate() throws {
    try own.checkIsLocal()
    guard invitation == nil || (name == nil && cidr == nil) else {
      throw ValidationError("--name and --cidr are for the first host. An invitation has both.")
    }
  }

  func run() async throws {
    var up = HostUp(session: try own.session(preview.kind()), settings: try host.settings())
    (up.invitation, up.name, up.namespace) = (invitation, name, host.namespace)
    (up.editsResolver, up.cidr) = (resolver, cidr)
    (up.isEncrypted, up.limit) = (!noPassphrase, waitTimeout.duration)
    try await up.run()
  }
}

struct Down: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "down",
    abstract: "Leave the ClusterSet, and restore this host.",
    discussion: """
      Run it as root. It withdraws the host's exports, restores its DNS settings, stops the peer, and deletes the \
      peer's routes, rules, key and state. It never deletes an admin's keys.

      With an admin's key it also removes the host from the ClusterSet. Otherwise it prints the command for that.

      Example:
        starling down --plan
        starling down
      """)

  @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
  var yes = false

  @OptionGroup var preview: PreviewOptions
  @OptionGroup var own: SessionOptions

  func validate() throws { try own.checkIsLocal() }

  func run() async throws {
    let session = try own.session(preview.kind()).with { $0.peer = PeerAddress.local.description }
    try await HostDown(session: session, isConfirmed: yes).run()
  }
}

extension SessionOptions {
  fileprivate func checkIsLocal() throws {
    guard peer != nil, peer != PeerAddress.local.description else { return }
    throw ValidationError("This command changes the host that it runs on; leave out --peer.")
  }
}
