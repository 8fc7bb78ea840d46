import CNode
import Foundation

/// A process that gets no socket of this one. `Foundation.Process` closes those that it sees before it forks, and another
/// thread may open one in between: its port then stays in use as long as the child runs.
struct Child {
  struct Failed: Error, CustomStringConvertible {
    var description: String
  }

  let pid: pid_t

  /// - Parameter output: a file for its text, at both of its outputs.
  init(_ command: [String], output: String) throws {
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
    posix_spawn_file_actions_addopen(&actions, 1, output, O_WRONLY | O_CREAT | O_APPEND, 0o600)
    posix_spawn_file_actions_adddup2(&actions, 1, 2)
    posix_spawn_file_actions_addclosefrom_np(&actions, 3)
    var arguments = command.map { strdup($0) } + [nil]
    defer { for argument in arguments { free(argument) } }
    var pid = pid_t()
    let failure = posix_spawnp(&pid, command.first ?? "", &actions, nil, &arguments, environ)
    guard failure == 0 else {
      throw Failed(description: "\(command): \(String(cString: strerror(failure)))")
    }
    self.pid = pid
  }

  func kill() {
    Foundation.kill(pid, SIGKILL)
    var status: Int32 = 0
    while waitpid(pid, &status, 0) < 0, errno == EINTR {}
  }
}
