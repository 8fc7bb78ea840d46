import Glibc
import NodeHost
internal import POSIX

/// The node agent.
@main enum StarlingNode {
  static func main() {
    signal(SIGPIPE, SIG_IGN)
    do {
      let options = try NodeOptions(Array(CommandLine.arguments.dropFirst()))
      if options.asksForHelp {
        return try Files.write(Array("\(NodeOptions.usage)\n".utf8), to: STDOUT_FILENO, "stdout")
      }
      if options.removes { return try NodeRemoval.run(options) }
      if options.preparesGateway { return try RoutingSettings.prepareGateway() }
      var agent = NodeAgent(options)
      try agent.run()
    } catch let problem as NodeOptions.Problem {
      Files.complain(problem.text, as: "starling-node")
      try? Files.write(Array("\(NodeOptions.usage)\n".utf8), to: STDERR_FILENO, "stderr")
      // EX_USAGE of sysexits(3).
      exit(64)
    } catch {
      Files.complain("\(error)", as: "starling-node")
      exit(1)
    }
  }
}
