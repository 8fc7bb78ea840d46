import Admin
import ArgumentParser
import Base

struct Backup: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup",
    abstract: "Back up the store of a running peer.",
    discussion: """
      The file contains every signed changeset and no private keys.

      Example:
        starling cluster backup eu-1.backup
      """, shouldDisplay: false)

  @Argument(help: "The new file.", completion: .file())
  var file: String

  @OptionGroup var common: CommonOptions

  func run() async throws {
    let session = try common.session()
    let bytes = try await session.backup(to: file)
    session.note("\(bytes) bytes written to \(file)")
  }
}

struct Restore: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore",
    abstract: "Restore a backup. Stop the daemon first.",
    discussion: """
      Before it writes again, the restored peer receives its own changes that are newer than the \
      backup. A host gets the backup's exports. The backup of another cluster is refused.

      Example:
        starling cluster restore eu-1.backup --data-dir /var/lib/starling
      """, shouldDisplay: false)

  @Argument(help: "The backup file.", completion: .file())
  var file: String

  @Option(
    help: ArgumentHelp("The daemon's data directory.", valueName: "directory"),
    completion: .directory)
  var dataDir: String

  @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
  var yes = false

  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() throws {
    let session = try common.session(preview.kind())
    try session.confirm("Replace the store in \(dataDir)?", isConfirmed: yes, isOptional: true)
    try session.restore(from: file, to: dataDir)
    session.note("restored; start starlingd again")
  }
}

struct ContextCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "context", abstract: "Show or change the default peer, key and ClusterSet.",
    shouldDisplay: false, subcommands: [Show.self, Set.self, Pin.self, Restore.self],
    defaultSubcommand: Show.self)

  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "show", abstract: "Print the context file.")

    @OptionGroup var common: CommonOptions

    func run() throws {
      let session = try common.session()
      session.note("# \(session.context.path)")
      session.print("\(lines: session.context.yaml)")
    }
  }

  struct Set: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "set",
      abstract: "Save --peer, --key and --ca in the context file.",
      discussion: """
        Example:
          starling trust context set --peer unix:///var/lib/starling/api.sock
        """)

    @OptionGroup var common: CommonOptions

    func run() throws {
      let session = try common.session()
      try session.saveContext()
      let saved = try AdminContext(reading: session.context.path)
      session.print("\(lines: saved.yaml)")
    }
  }

  struct Pin: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "pin",
      abstract: "Save the clusters' CAs, which https:// connections to peers need.",
      discussion: """
        Each cluster has its own CA, which its signed record contains. The command reads the CAs \
        from a peer, verifies all signatures from the genesis down, and writes the CAs beside the \
        context file. If the genesis file is present, the peer's answer is verified against it, so \
        the first contact can use https:// too. Without it, use a trusted peer (its Unix socket, \
        or https:// with --ca). Run the command again after you add clusters.

        Example:
          starling trust context pin --peer unix:///var/lib/starling/api.sock
          starling trust context pin --peer https://eu-1.example.org:7443
        """)

    @OptionGroup var common: CommonOptions

    func run() async throws {
      let session = try common.session()
      try await session.withPeer(judgesAll: true) { client in
        let clusters = try await session.pinAuthorities(client)
        session.note("pinned the CAs of: \(clusters.joined(separator: ", "))")
      }
    }
  }

  struct Restore: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "restore",
      abstract: "Rebuild the context on a new machine, from your key and a peer.",
      discussion: """
        Fetches the genesis, and accepts it only if your key has signed a grant in that ClusterSet, as \
        the root key has. For another key, give the ClusterSet's ID. Then it saves the genesis, the \
        clusters' CAs and the contexts.

        Example:
          starling trust context restore --key root.key --context eu --context us
          starling trust context restore --key root.key \\
            --peer https://eu-1.example.org:7443
        """)

    @Option(
      help: ArgumentHelp("A kubeconfig context, once for each cluster.", valueName: "name"),
      completion: .contexts)
    var context: [String] = []

    @Option(
      help: ArgumentHelp(
        "The whole ID of the ClusterSet, from a source that you trust.", valueName: "id"))
    var id: String?

    @OptionGroup var common: SessionOptions

    func validate() throws {
      guard common.peer == nil || context.isEmpty else {
        throw ValidationError("--peer and --context name two peers.")
      }
      guard id == nil || id.flatMap({ Digest(hex: $0) }) != nil else {
        throw ValidationError("--id takes 64 hexadecimal digits.")
      }
    }

    func run() async throws {
      try await ContextRestoration(
        try common.session(), contexts: context, expected: id.flatMap { Digest(hex: $0) }
      ).run()
    }
  }
}

struct Completion: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "completion",
    abstract: "Print a completion script for your shell.",
    discussion: """
      Example:
        starling completion bash > /etc/bash_completion.d/starling
        starling completion zsh > "${fpath[1]}/_starling"
        starling completion fish > ~/.config/fish/completions/starling.fish
      """)

  enum Shell: String, ExpressibleByArgument, CaseIterable {
    case bash, zsh, fish
  }

  @Argument(help: "bash, zsh or fish.")
  var shell: Shell

  func run() throws {
    let kind: CompletionShell =
      switch shell {
      case .bash: .bash
      case .zsh: .zsh
      case .fish: .fish
      }
    Terminal.write("\(lines: Starling.completionScript(for: kind))\n", to: .output)
  }
}

struct Version: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "version",
    abstract: "Print the release of this binary and of the peer.")

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    let report = await session.versions()
    try session.print(report, output.output) { report.text }
  }
}
