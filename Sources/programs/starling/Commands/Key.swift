import Admin
import ArgumentParser
import Base

struct Key: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "key",
    abstract: "Create a key, or print its public half.",
    shouldDisplay: false, subcommands: [New.self, Show.self])

  struct New: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "new",
      abstract: "Create a key. The private half never leaves this machine.",
      discussion: """
        The file is encrypted with a passphrase (Argon2id). The command prints the public half: \
        send that to the admin who grants you capabilities.

        Example:
          starling trust key new --out ~/.config/starling/ana.key
        """)

    @Option(
      help: ArgumentHelp("The new file. Existing files are not overwritten.", valueName: "file"),
      completion: .file())
    var out: String

    @Flag(help: "Leave the key file unencrypted. For tests and unattended machines.")
    var noPassphrase = false

    @OptionGroup var common: CommonOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
      let session = try common.session()
      let report = try session.makeKey(at: out, isEncrypted: !noPassphrase)
      try session.print(report, output.output) { "\(report.key.hex)\n" }
    }
  }

  struct Show: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "show",
      abstract: "Print the public half of a key. It needs no passphrase.",
      discussion: """
        Example:
          starling trust key show ~/.config/starling/ana.key

        Example, an Ed25519 key of OpenSSH, as Starling writes it:
          starling trust key show ~/.ssh/id_ed25519.pub
        """)

    @Argument(
      help: ArgumentHelp(
        "The key, named as for --key. Default: that of --key or the context.", valueName: "file"),
      completion: .file())
    var file: String?

    @OptionGroup var common: CommonOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
      let session = try common.session()
      let report = try session.showKey(file)
      try session.print(report, output.output) { "\(report.key.hex)\n" }
    }
  }
}
