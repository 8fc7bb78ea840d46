import Admin
import ArgumentParser
import Base

struct Init: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "init",
    abstract: "Create a ClusterSet: its root key, its next root key and its genesis.",
    discussion: """
      The genesis names the ClusterSet and its root keys; its hash is the ClusterSet's identity. \
      The command creates all files on this machine and saves their paths in the context. The root \
      key can do everything. If it is stolen, only the next root key can replace it (`starling trust \
      root rotate`), so move the file of the next root key to offline storage.

      Example, one root key:
        starling trust init --name prod

      Example, two of three people have to sign what the root does (each makes a root key and a \
      next root key with `starling trust key new` and sends the public halves, `starling trust key show`):
        starling trust init --name prod --threshold 2 \\
          --root-key 5f0c... --root-key 81aa... \\
          --next-root-key a1b2... --next-root-key c3d4...
      """, shouldDisplay: false)

  @Option(help: "Name of the ClusterSet, a DNS label.")
  var name: String

  @Option(
    help: ArgumentHelp(
      "Directory for the keys and the genesis. Default: that of the context file.",
      valueName: "directory"
    ),
    completion: .directory)
  var out: String?

  @Option(help: ArgumentHelp("Number of root keys that have to sign.", valueName: "k"))
  var threshold = 1

  @Option(
    help: ArgumentHelp(
      "Public key of another root holder: 64 hexadecimal digits, or an OpenSSH .pub file. May be "
        + "given several times.", valueName: "key"), transform: PublicKeyArgument.init(named:))
  var rootKey: [PublicKeyArgument] = []

  @Option(
    help: ArgumentHelp(
      "Write the next root key to this file. Default: root-2.key beside the genesis.",
      valueName: "file"), completion: .file())
  var nextKey: String?

  @Option(
    help: ArgumentHelp(
      "Public half of the next root key of another root holder. May be given several times.",
      valueName: "key"), transform: PublicKeyArgument.init(named:))
  var nextRootKey: [PublicKeyArgument] = []

  @Option(help: ArgumentHelp("DNS zone of slice names.", valueName: "zone"))
  var zone: [String] = ["slice.local"]

  @Flag(help: "Leave the new keys unencrypted. For tests.")
  var noPassphrase = false

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    let report = try session.makeClusterSet(
      ClusterSetRequest(
        name: name, folder: out, threshold: threshold, otherKeys: rootKey.map(\.key),
        nextKey: nextKey, otherNextKeys: nextRootKey.map(\.key), zones: zone,
        isEncrypted: !noPassphrase))
    try session.print(report, output.output) { report.text }
  }
}

struct PublicKeyArgument: ExpressibleByArgument {
  var key: PublicKey

  init?(argument: String) {
    try? self.init(named: argument)
  }

  /// Unlike `init(argument:)`, it says why a key is refused.
  init(named name: String) throws {
    key = try .named(name)
  }
}
