import Admin
import ArgumentParser

/// One program with four names, since each alone would carry the Swift runtime and all libraries: an image has it once,
/// and links to it.
@main enum Main {
  static func main() async {
    switch CommandLine.arguments.first?.split(separator: "/").last {
    case "starlingd": await Starlingd.main()
    case "starling-gateway": StarlingGateway.main()
    case "starling-node-feed": await StarlingNodeFeed.main()
    default: await runCommand()
    }
  }

  private static func runCommand() async {
    do {
      let arguments = Habits.rewritten(Array(CommandLine.arguments.dropFirst()))
      if let unknown = Habits.unknownCommand(in: arguments) { throw unknown }
      if let topic = Help.topic(in: arguments) {
        Terminal.write("\(lines: topic.text)\n", to: .output)
      } else {
        try await run(try Starling.parseAsRoot(arguments))
      }
      if let failure = Terminal.outputFailure { throw failure }
    } catch let error as AdminError where error == .previewed {
      leave(Terminal.outputFailure ?? ExitCode.success)
    } catch let code as ExitCode {
      leave(Terminal.outputFailure ?? code)
    } catch {
      leave(error)
    }
  }

  static func run(_ command: any ParsableCommand) async throws {
    var command = command
    guard var asynchronous = command as? any AsyncParsableCommand else { return try command.run() }
    try await asynchronous.run()
  }

  /// Everything that is wrong with the command line itself ends with status 2, what failed with its own.
  private static func leave(_ error: any Error) -> Never {
    let code = Starling.exitCode(for: error)
    if code == .validationFailure {
      Terminal.write("\(lines: Starling.fullMessage(for: error))\n", to: .error)
      Starling.exit(withError: ExitCode(ExitStatus.usage.rawValue))
    }
    if code == .success, !(error is ExitCode),
      Starling.fullMessage(for: error) == Starling.helpMessage()
    {
      Terminal.write("\(lines: Help.overview)\n", to: .output)
      leave(Terminal.outputFailure ?? ExitCode.success)
    }
    if error is ExitCode || error is CleanExit || code == .success {
      Starling.exit(withError: error)
    }
    let failure = AdminError.from(error)
    let style = TextStyle(for: .error, environment: Surroundings.environment)
    Terminal.write("\(style(.bad, "error: "))\(lines: failure.message)\n", to: .error)
    if !failure.fix.isEmpty { Terminal.write("\(lines: failure.fix)\n", to: .error) }
    Starling.exit(withError: ExitCode(failure.status.rawValue))
  }
}
