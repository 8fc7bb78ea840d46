import Base
import ConnectionsIO
import NodeHost
import Nodes
internal import POSIX

/// A failure, in words for people.
struct AgentProblem: Error, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}

/// `starling-node --remove`: takes away everything that the agent and the plugin made.
enum NodeRemoval {
  /// Takes every step, also after one has failed.
  ///
  /// - Throws: `AgentProblem` with all that failed.
  static func run(_ options: NodeOptions) throws(AgentProblem) {
    var failures: [String] = []
    func attempt(_ step: () throws -> Void) {
      do { try step() } catch { failures.append("\(error)") }
    }
    // First, so that a plugin that stays in the list lets every Pod pass.
    attempt { try Files.remove("\(options.stateFolder)/\(PodNamespaces.fileName)") }
    if !options.cniFolder.isEmpty { attempt { try PluginKeeper(options).remove() } }
    var kernel = NodeKernel(role: .node, options: options)
    attempt { try kernel.disconnect() }
    attempt { try kernel.removeHostRules() }
    var gro = GROKeeper(options)
    attempt { try gro.keep([]) }
    attempt { try Files.remove(kernel.sweeper.path) }
    attempt { try Files.remove(PodWatch.path(in: options.stateFolder)) }
    let guards = RangeGuard(role: .node)
    attempt { try guards.release(try guards.guarded(), but: []) }
    let records = AttachmentFolder(options.stateFolder)
    attempt { for attachment in try records.all() { try records.remove(attachment.id) } }
    attempt { try Files.remove(NodeStatus.path(forDocument: options.document)) }
    guard failures.isEmpty else {
      throw AgentProblem("not everything was removed: \(failures.joined(separator: "; "))")
    }
  }
}
