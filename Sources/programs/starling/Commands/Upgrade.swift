import Admin
import ArgumentParser
import Installer
import InstallerIO

struct Upgrade: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "upgrade",
    abstract: "Upgrade clusters to this release, one after the other.",
    discussion: """
      Replaces the node agents, the peers, and then one gateway at a time. If a new Pod cannot run, or the \
      tunnels to another cluster are lost for 30 s, it restores the previous release and stops. It refuses \
      a release that cannot work beside those of the other clusters. The images come from the registry that the cluster uses now. Settings and your edits of the objects stay.

      A cluster with one peer then gets a second one, if two nodes can run a peer and your key can admit it. \
      Without such a key the upgrade succeeds with a warning.

      Example:
        starling upgrade --context eu --context us
        starling upgrade --context eu --rollback
      """)

  @Option(
    help: ArgumentHelp("A kubeconfig context, once for each cluster.", valueName: "name"),
    completion: .contexts)
  var context: [String]

  @Flag(help: "Restore the release that the last upgrade replaced.")
  var rollback = false

  @Flag(
    help:
      "Ignore the versions of other clusters, edits that cannot stay, lost tunnels and a changed context."
  )
  var force = false

  @OptionGroup var preview: PreviewOptions

  @Flag(help: "Ask for the key's passphrase, to admit a second peer or to revoke it in a rollback.")
  var askPassphrase = false

  @OptionGroup var images: ImageOptions
  @OptionGroup var common: SessionOptions

  func validate() throws {
    guard !rollback || images.source == ImageChoice() else {
      throw ValidationError(
        "--rollback restores the previous images: leave out --registry, --tag and --from.")
    }
  }

  func run() async throws {
    try await ClusterUpgrade(
      try common.session(preview.kind()), contexts: context,
      to: rollback ? .previous : .release(images.source),
      force: force, mayPrompt: askPassphrase,
      arguments: Array(CommandLine.arguments.drop { $0 != "upgrade" }.dropFirst())
    ).run()
  }
}
