import API
import Admin
import ArgumentParser
import Base

struct Root: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "root",
    abstract: "Replace the root keys.", shouldDisplay: false, subcommands: [Rotate.self])

  struct Rotate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "rotate",
      abstract: "Replace the root keys with the next root keys, and create new next root keys.",
      discussion: """
        Use it after the theft of a root key, or as an exercise. Bring the next root key, which \
        `starling trust init` created, from its offline storage. The command lists the changes in effect \
        under the present root and keeps them, except those that you drop: they and all changes \
        under them become void. Drop what the thief signed: clusters that he revoked come back. A \
        thief can sign with any date, so look through the list.

        Example:
          starling trust root rotate --new-key /media/usb/root-2.key

        Example, the root key was stolen yesterday:
          starling trust root rotate --new-key /media/usb/root-2.key \\
            --drop-since 1d --drop 3f2a91c0

        Example, two of three root holders have to sign:
          starling trust root rotate --new-key /media/usb/root-2.key \\
            --next-root-key a1b2... --next-root-key c3d4... --out root.signed.yaml
        """)

    @Option(
      help: ArgumentHelp(
        "Your next root key, which becomes the root key. Default: root-N.key beside the context file.",
        valueName: "file"), completion: .file())
    var newKey: String?

    @Option(
      help: ArgumentHelp(
        "Public key of the new root by another root holder. May be given several times. Default: "
          + "those in FILE.pub beside --new-key.", valueName: "key"),
      transform: PublicKeyArgument.init(named:))
    var rootKey: [PublicKeyArgument] = []

    @Option(
      help: ArgumentHelp(
        "Write the next root key, which can replace the new one, to this file. Default: root-N.key "
          + "beside the context file.", valueName: "file"), completion: .file())
    var nextKey: String?

    @Option(
      help: ArgumentHelp(
        "Public half of the next root key of another root holder. May be given several times.",
        valueName: "key"), transform: PublicKeyArgument.init(named:))
    var nextRootKey: [PublicKeyArgument] = []

    @Option(
      help: ArgumentHelp(
        "Number of next root keys that have to sign. Default: that of the new root keys.",
        valueName: "k"))
    var threshold: Int?

    @Option(
      help: ArgumentHelp(
        "Void this changeset and all changes under it. May be given several times.",
        valueName: "id"))
    var drop: [String] = []

    @Option(
      help: ArgumentHelp(
        "Void every changeset that is dated within this time before now.", valueName: "duration"))
    var dropSince: DurationArgument?

    @Flag(
      help: "Wait until the change has taken effect in every cluster, and show how long that took.")
    var wait = false

    @Option(help: ArgumentHelp("Time limit of --wait.", valueName: "duration"))
    var waitTimeout: DurationArgument = .seconds(30)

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

    @OptionGroup var preview: PreviewOptions
    @OptionGroup var common: CommonOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
      let session = try common.session(preview.kind(output.output))
      let since = dropSince.map { age in
        APITime(
          milliseconds: session.now.milliseconds - min(age.milliseconds, session.now.milliseconds))
      }
      try await session.rotateRoot(
        RootRotationRequest(
          newKey: newKey, otherKeys: rootKey.map(\.key), nextKey: nextKey,
          otherNextKeys: nextRootKey.map(\.key), threshold: threshold, dropped: drop,
          droppedSince: since, droppedAgeMilliseconds: dropSince?.milliseconds, message: message,
          out: out,
          wait: wait ? waitTimeout.duration : nil, format: output.output, isConfirmed: yes))
    }
  }
}
