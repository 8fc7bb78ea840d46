import ArgumentParser

struct ClusterGroup: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cluster", abstract: "Set up clusters from Git; admit, replace and back them up.",
    subcommands: [
      Bootstrap.self, Shown<Admit>.self, Shown<Join>.self, Shown<Label>.self, Shown<Replace>.self,
      Shown<Backup>.self, Shown<Restore>.self,
    ])
}

struct TrustGroup: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "trust", abstract: "Manage keys, grants, tokens and signed files.",
    subcommands: [
      Shown<Init>.self, Shown<Key>.self, Shown<GrantCommand>.self, Shown<Revoke>.self,
      Shown<Root>.self, Shown<Token>.self, Shown<Sign>.self, Shown<Cosign>.self, Shown<Push>.self,
      Shown<ContextCommand>.self,
    ])
}

struct DebugGroup: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "debug", abstract: "Measure traffic, and gather data for support.",
    subcommands: [
      Shown<Top>.self, Shown<Access>.self, Shown<Benchmark>.self, Shown<Gather>.self,
      Shown<Probe>.self,
    ])
}

/// A command in its group. The command itself stays at the top level, hidden, for existing scripts.
///
/// ArgumentParser finds a command's arguments by reflection and sets them by decoding (`ArgumentSet.init`), so both are
/// forwarded. With an `@OptionGroup`, it would name the command twice in each usage line (`CommandParser.commandStack`).
struct Shown<Command: ParsableCommand>: AsyncParsableCommand, CustomReflectable {
  private var command: Command

  static var configuration: CommandConfiguration {
    var configuration = Command.configuration
    configuration.shouldDisplay = true
    return configuration
  }

  init() { command = Command() }
  init(from decoder: any Decoder) throws { command = try Command(from: decoder) }

  var customMirror: Mirror { Mirror(reflecting: command) }

  mutating func validate() throws { try command.validate() }

  mutating func run() async throws {
    guard Self.configuration.subcommands.isEmpty else { throw CleanExit.helpRequest(self) }
    try await Main.run(command)
  }
}
