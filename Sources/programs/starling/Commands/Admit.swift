import Admin
import ArgumentParser

struct Admit: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "admit",
    abstract: "Admit a cluster's peer by its key.",
    discussion: """
      This is how the first cluster joins, since no other peer can admit it. It works for every \
      cluster, and no secret has to reach the peer. Without a key it admits the peer that answers, \
      and gives it the genesis if it has none.

      Example, beside the first peer:
        starling cluster admit eu-1

      Example, a peer that was started with a token without a secret, and that shows its key in \
      `starling status`:
        starling cluster admit eu-1 5f0c...

      Example, from a machine that reaches no peer:
        starling cluster admit eu-1 5f0c... --out - | ssh eu-1 starling trust push -
      """, shouldDisplay: false)

  @Argument(help: "The cluster's name, a DNS label.")
  var cluster: String

  @Argument(
    help: ArgumentHelp(
      "The peer's public key, 64 hexadecimal digits. Default: that of the peer that answers.",
      valueName: "key"))
  var subject: PublicKeyArgument?

  @Option(
    help: ArgumentHelp(
      "Gossip address of another peer, for a peer that has no token. May be given several times.",
      valueName: "host:port"))
  var seed: [String] = []

  @Option(
    help: ArgumentHelp(
      "Write the signed change to this file instead of sending it, for `starling cosign` or `starling push`.",
      valueName: "file"), completion: .file())
  var out: String?

  @Flag(name: [.customShort("y"), .long], help: "Skip the comparison of fingerprints.")
  var yes = false

  @OptionGroup var under: UnderOption
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    try await common.session(preview.kind(output.output)).admit(
      AdmissionRequest(
        cluster: cluster, key: subject?.key, seeds: seed, file: out, under: under.under?.digest,
        isConfirmed: yes), output.output)
  }
}
