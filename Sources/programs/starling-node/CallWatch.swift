import Base
import Netlink
import NetlinkIO
import NodeObjects
import Nodes
internal import POSIX
import Slices
import SlicesIO

/// Runs `SuspectEndpoints` with the kernel's sets and real probes. Its sockets keep the agent's namespace alive.
final class CallWatch {
  private var suspects = SuspectEndpoints()
  private var families: [IPAddress.Family] = []
  private var prober = PortProber(
    pace: SuspectEndpoints.pace, roundsPerPort: SuspectEndpoints.roundsPerPort)
  private let socket: NetlinkSocket

  /// Call it inside the agent's namespace.
  init() throws(SystemError) { socket = try NetlinkSocket(.netfilter) }

  var failing: Set<IPEndpoint> { suspects.failing }

  func expect(_ slices: [SlicePart]) {
    suspects.expect(slices)
    families = CallSets.families(of: slices)
  }

  func runRound(answering: [String: AnsweringBlocks], in kernel: NodeKernel) throws {
    prober.ask()
    let waiting = read(.waiting)
    let answered = waiting.isEmpty && suspects.isIdle ? [] : read(.answered)
    suspects.update(
      waiting: waiting, answered: answered, results: prober.results(), answering: answering)
    guard !suspects.isIdle || !prober.isIdle else { return }
    try kernel.inside { try prober.expect(suspects.probes) }
  }

  /// A set is missing until a pass has loaded the rules, and that pass reports its failure.
  private func read(_ set: CallSets) -> Set<IPEndpoint> {
    Set(families.flatMap { CallSets.endpoints((try? socket.request(set.listing($0), "")) ?? []) })
  }
}
