import API
import Admin
import ArgumentParser
import Base
import Identity
import Replication
import Slices

struct GrantCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "grant", abstract: "Grant capabilities to a key.",
    discussion: """
      Capabilities:
        slice:<name>    write that slice; a final * matches any rest: slice:blue-*
        admit           admit clusters and create join tokens
        grant           delegate own capabilities
        read            read the API of peers over the network

      Example, a team's admin for its own slices, for a quarter:
        starling trust grant 5f0c... --name ana --capability 'slice:blue-*' \\
          --capability read --not-after 90d

      Example, an operator who can admit clusters, and delegate that over two levels:
        starling trust grant 81aa... --capability admit --capability grant \\
          --delegate 2

      Example, a Kubernetes cluster signs the Slice objects that are applied there, and no longer does:
        starling trust grant --cluster eu --capability 'slice:shop-*'
        starling trust revoke signer/eu --keep all
      """, shouldDisplay: false)

  @Argument(
    help: ArgumentHelp(
      "The public key: 64 hexadecimal digits, or an OpenSSH .pub file or its line.",
      valueName: "key"), transform: PublicKeyArgument.init(named:))
  var subject: PublicKeyArgument?

  @Option(
    help: ArgumentHelp(
      "Instead of a key: the key with which this Kubernetes cluster signs its Slice objects.",
      valueName: "name"))
  var cluster: String?

  @Option(help: "A name for the key, which `log` shows and `revoke` accepts.")
  var name: String?

  @Option(
    help: ArgumentHelp(
      "A capability, such as slice:shop-*; --help lists them. May be given several times.",
      valueName: "capability"))
  var capability: [CapabilityArgument]

  @Option(
    help: ArgumentHelp(
      "Time after which the key can no longer sign; earlier changes stay. Default: no limit.",
      valueName: "duration"))
  var notAfter: DurationArgument?

  @Option(
    help: ArgumentHelp("Levels of delegation under this grant, 0 to 3."))
  var delegate = 0

  @Option(
    name: [.customShort("m"), .long],
    help: ArgumentHelp("Reason, which `starling log` shows.", valueName: "text"))
  var message = ""

  @Option(
    help: ArgumentHelp(
      "Write the signed change to this file instead of sending it, for `starling cosign`.",
      valueName: "file"), completion: .file())
  var out: String?

  @OptionGroup var under: UnderOption
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func validate() throws {
    guard name.map({ NameRules.isLabel($0) }) ?? true else {
      throw ValidationError("--name can have lower-case letters, digits and dashes.")
    }
    guard !capability.isEmpty else { throw ValidationError("Add at least one --capability.") }
    guard (0...3).contains(delegate) else { throw ValidationError("--delegate has to be 0 to 3.") }
    guard (subject == nil) != (cluster == nil) else {
      throw ValidationError("Give either a key or --cluster.")
    }
    guard cluster != nil else { return }
    let isForSlices = capability.allSatisfy {
      if case .slice = $0.capability { true } else { false }
    }
    guard isForSlices, name == nil, delegate == 0 else {
      throw ValidationError(
        "--cluster takes only slice: capabilities, and no --name or --delegate.")
    }
  }

  func run() async throws {
    let session = try common.session(preview.kind(output.output))
    let capabilities = Set(capability.map(\.capability)).sorted()
    try ArgumentRules.check(capabilities: capabilities)
    try await session.withPeer { client in
      let key =
        if let subject { subject.key } else {
          try await session.signingKey(ofCluster: cluster ?? "", client)
        }
      let grant = Grant(
        subject: key, capabilities: capabilities,
        notAfterMilliseconds: notAfter.map { session.now.milliseconds + $0.milliseconds },
        delegationDepth: delegate)
      let text = KeyNames.message(
        granting: key, name: cluster.map(KeyNames.signer) ?? name, reason: message)
      let names = capabilities.map { "\($0)" }
      try session.preview(["grant \(names.joined(separator: ", ")) to the key \(key.fingerprint)"])
      {
        [
          [
            "grant": [
              "subject": .string(key.hex), "capabilities": .array(names.map { .string($0) }),
            ]
          ]
        ]
      }
      let state = try await session.signingState(client)
      let (changeset, choice) = try session.sign(
        grant, state, under: under.under?.digest, message: text)
      try await session.finish(
        changeset, choice, state, to: out, client, output.output, how: "starling grant ...")
      guard let cluster else { return }
      await session.endSigning(of: cluster, replacedBy: key, isSent: out == nil, state, client)
    }
  }
}

struct CapabilityArgument: ExpressibleByArgument {
  var capability: Capability

  init?(argument: String) {
    guard let capability = Capability(argument) else { return nil }
    switch capability {
    // These are the tokens' and the peers' own business.
    case .own, .enrol: return nil
    case .grant, .admit, .read, .slice: self.capability = capability
    }
  }
}
