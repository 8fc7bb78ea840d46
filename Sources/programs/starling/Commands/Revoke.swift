import Admin
import ArgumentParser

struct Revoke: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "revoke",
    abstract: "Revoke a key's grants.",
    discussion: """
      Lists the changes that the key signed and asks which to keep. The others are undone, and the key can make no new \
      ones. A cluster that is cut off applies the revocation when it reconnects. A kept grant keeps the changes under it.

      Example, a colleague leaves, and all changes stay:
        starling trust revoke 5f0c1a --keep all

      Example, a stolen key, of which two changes are known to be good:
        starling trust revoke 5f0c1a --keep 3f2a91c0 --keep 77b0de12

      Example, a cluster's peer; its cluster leaves every slice at once:
        starling trust revoke 9d44e0 --keep none
      """, shouldDisplay: false)

  @Argument(
    help: ArgumentHelp(
      "A name, or the key or the grant: all digits, or the first ones if they are unique.",
      valueName: "key"))
  var subject: String

  @Option(
    help: ArgumentHelp(
      "Changes to keep: all, none, or the ID of a changeset or grant (may be repeated). "
        + "Default: the command asks.", valueName: "what"))
  var keep: [String] = []

  @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
  var yes = false

  @Option(
    name: [.customShort("m"), .long],
    help: ArgumentHelp("Reason, which `starling log` shows.", valueName: "text"))
  var message = ""

  @Option(
    help: ArgumentHelp(
      "Write the signed change to this file instead of sending it, for `starling cosign`.",
      valueName: "file"), completion: .file())
  var out: String?

  @OptionGroup var absence: AbsenceOption
  @OptionGroup var under: UnderOption
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func validate() throws {
    guard keep.count <= 1 || !keep.contains(where: { $0 == "all" || $0 == "none" }) else {
      throw ValidationError("--keep all and --keep none cannot be combined with other values.")
    }
    guard !absence.ignoreNotFound || keep.isEmpty else {
      throw ValidationError(
        "--ignore-not-found cannot be combined with --keep: an earlier revocation may have kept other changes."
      )
    }
    guard !absence.ignoreNotFound || out == nil else {
      throw ValidationError(
        "--ignore-not-found cannot be combined with --out: there may be no change to write.")
    }
  }

  private var choice: KeepChoice? {
    switch keep.first {
    case nil: nil
    case "all": .all
    case "none": KeepChoice.none
    default: .these(keep)
    }
  }

  func run() async throws {
    let session = try common.session(preview.kind(output.output))
    try await session.withPeer { client in
      let state = try await session.signingState(client)
      if absence.ignoreNotFound, GrantLookup.isRevoked(subject, in: state.grants) {
        return try session.reportRevoked(subject, output.output)
      }
      let revocations = try await session.revocations(of: subject, state, client)
      if !output.output.isStructured { session.show(revocations, keeping: choice) }
      let keep = try session.choose(choice, for: revocations)
      let floors = try revocations.floors(keeping: keep)
      try session.preview(ending: floors)
      try session.confirm("Revoke this?", isConfirmed: yes)
      let (changeset, under) = try session.sign(
        floors, needs: revocations.map(\.need), state,
        under: under.under?.digest, message: message.isEmpty ? "revoke \(subject)" : message)
      try await session.finish(
        changeset, under, state, to: out, client, output.output, how: "starling revoke ...")
      session.warnOfOtherGrants(besides: revocations, state)
    }
  }
}
