internal import Subprocess

/// Runs a program of the system with text on its standard input.
package enum CommandRunner {
  static let outputLimit = 64 << 20

  /// - Returns: its standard output.
  @discardableResult
  package static func run(
    _ program: String, _ arguments: [String], input: String = ""
  ) async throws(CommandError) -> String {
    let name = ([program] + arguments).joined(separator: " ")
    do {
      // Given a name alone, it starts a process for each folder of PATH until one holds the program.
      let path = try await Executable.name(program).resolveExecutablePath(in: .inherit)
      let result = try await Subprocess.run(
        .path(path), arguments: Arguments(arguments), input: .string(input),
        output: .string(limit: outputLimit), error: .string(limit: outputLimit))
      guard result.terminationStatus.isSuccess else {
        throw CommandError(command: name, reason: result.standardError)
      }
      return result.standardOutput
    } catch let error as CommandError {
      throw error
    } catch {
      throw CommandError(command: name, reason: "\(error)")
    }
  }
}

package struct CommandError: Error, CustomStringConvertible {
  package var command: String
  package var reason: String

  package init(
    command: String, reason: String
  ) {
    self.command = command
    self.reason = reason
  }

  package var description: String { "\(command): \(reason)" }
}
