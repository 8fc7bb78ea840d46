import Admin
import ArgumentParser

struct Replace: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "replace",
    abstract: "Replace a cluster's peers by a new one.",
    discussion: """
      For a cluster that was rebuilt, a lost disk, or a disk that was copied. The command removes \
      the cluster's present peers with all that they published, and prints a join token for the \
      new peer. The cluster stays in its slices, with its addresses.

      Start the new peer with an empty data directory.

      Example, on your machine, then beside the new peer:
        starling cluster replace eu-1 > eu-1.token
        starling cluster join @eu-1.token

      In Kubernetes, `starling install` needs no token:
        starling cluster replace eu-1
        starling install --context eu --cluster eu-1
      """, shouldDisplay: false)

  @Argument(
    help: "The cluster's name.", completion: .names(.clusters), transform: TypedName.cluster)
  var cluster: String

  @OptionGroup var token: TokenOptions

  @Flag(
    name: [.customShort("y"), .long],
    help: "Do not ask if a peer of the cluster is still alive, or an earlier run's token is unused."
  )
  var yes = false

  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let session = try common.session(preview.kind(token.output))
    var request = token.request(for: cluster)
    request.replacesPeers = true
    if let out = token.out { try TextFile.checkCanCreate(out) }
    let made = try await session.replacePeers(request, isConfirmed: yes)
    try session.hand(out: [made], to: token.out, token.output)
  }
}
