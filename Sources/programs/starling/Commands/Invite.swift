import Admin
import ArgumentParser
import Everyday
import Wire

struct Invite: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "invite",
    abstract: "Print an invitation for a further host.",
    discussion: """
      Adds the host to a slice, and creates its join token. It needs an admin's key. The invitation is a secret \
      until the host has used it or it expires, and it works for one host.

      Example:
        starling invite us-1
        starling invite us-1 | ssh us-1 sudo starling up -
      """)

  @Argument(help: "A name for the host, a DNS label.")
  var name: String

  @Option(
    help: ArgumentHelp("The slice. Default: the only one, or `default`.", valueName: "name"),
    completion: .names(.slices), transform: TypedName.slice)
  var slice: String?

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "A namespace that the host has in the slice, or * for all. May be given several times. Default: those of the other members.",
      valueName: "name"))
  var namespace: [String] = []

  @OptionGroup var token: TokenOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let session = try common.session(preview.kind(token.output))
    if let out = token.out { try TextFile.checkCanCreate(out) }
    var invitation = Invitation(token.request(for: name), session)
    (invitation.slice, invitation.namespaces) = (slice, namespace)
    let (made, slice, remaining) = try await invitation.run()
    let end = made.notAfter.map { " before \($0)" } ?? ""
    let invited = "\(name) is invited\(remaining == nil ? " to slice \(slice)" : "")"
    if Terminal.isTerminal(.output), token.out == nil, !token.output.isStructured {
      session.print("\(invited). Run there as root\(end):\n\nstarling up \(made.token.text)\n")
    } else {
      try session.hand(out: [made], to: token.out, token.output)
      session.note("\(invited). Run there\(end): starling up INVITATION")
    }
    guard let remaining else { return }
    session.note(
      "warning: slice \(slice) needs features that earlier releases lack, so it takes \(name) only after it has joined. Then run, at the same peer: \(remaining)"
    )
  }
}
