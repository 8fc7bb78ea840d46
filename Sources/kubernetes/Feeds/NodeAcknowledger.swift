internal import Base
internal import Kubernetes
internal import KubernetesIO
internal import NodeObjects
internal import Nodes
internal import Operator
internal import POSIX
internal import Slices

/// Writes to the status of a NodeNetwork which generation the agent has applied, and which slices it has left out.
/// `apply --wait` waits for that.
actor NodeAcknowledger {
  private let node: ObjectID
  private let document: String
  private let transport: APITransport
  /// What the NodeNetwork says; `nil`: it does not exist.
  private var written: NodeAcknowledgement?
  /// The UID of the NodeNetwork, to which the pending generations belong.
  private var uid: String?
  /// The number of calls of `observe`.
  private var observations: Int = 0
  /// The names of the slices in the NodeNetwork.
  private var slices: [String] = []
  /// Oldest first. While Pods come and go, the agent is always a little behind.
  private var pending: [(generation: Int64, digest: String)] = []

  private var readsTables = false
  private var nextTry = Instant.zero
  /// The agent's status and its probes, with the stamp of their file.
  private var agent: (stamp: FileStamp, status: NodeStatus, probes: JSON?)?
  /// The wait between two looks at the agent while no generation is pending.
  private var rest: Task<Void, Never>?

  private static let interval: Duration = .milliseconds(100)
  private static let idleInterval: Duration = .seconds(2)
  /// The same while the agent probes ports. Such a look reads the agent's file only if it is new.
  private static let probeInterval: Duration = .milliseconds(500)
  /// After a write: the peers and the gateways receive it.
  private static let pause: Duration = .milliseconds(400)

  init(node: ObjectID, document: String, transport: APITransport) {
    self.node = node
    self.document = document
    self.transport = transport
  }

  /// Reads the NodeNetwork.
  func observe(_ objects: ClusterObjects) {
    written = objects[node].map(NodeAcknowledgement.init)
    observations += 1
    if objects[node]?.uid != uid { (uid, pending) = (objects[node]?.uid, []) }
    readsTables = NodeComposer.canReadTables(objects)
    let (known, latest) = (written?.generation ?? 0, objects[node]?.generation ?? 0)
    pending.removeAll { $0.generation <= known || latest < $0.generation }
  }

  /// Takes the document that follows from the objects of the last `observe`.
  func expect(_ composition: NodeComposer.Composition) {
    slices = composition.slices
    guard let generation = composition.generation, written?.generation ?? 0 < generation else {
      return
    }
    pending = pending.suffix(63) + [(generation, NodeStatus.digest(ofDocument: composition.bytes))]
    rest?.cancel()
  }

  func run() async {
    while !Task.isCancelled {
      if pending.isEmpty {
        let time = agent?.probes == nil ? Self.idleInterval : Self.probeInterval
        let rest = Task { _ = try? await Task.sleep(for: time) }
        self.rest = rest
        await withTaskCancellationHandler {
          await rest.value
        } onCancel: {
          rest.cancel()
        }
      }
      if !pending.isEmpty { try? await Task.sleep(for: Self.interval) }
      guard !Task.isCancelled, let next = news() else { continue }
      let isWritten = await write(next)
      try? await Task.sleep(for: isWritten ? Self.pause : NodeFeed.retry)
    }
  }

  /// The agent may leave this node for good. No change should wait for it then, and its last report no longer holds.
  func withdraw() async {
    guard let written else { return }
    var last = NodeAcknowledgement(generation: nil)
    (last.hasKubeProxy, last.translation) = (written.hasKubeProxy, written.translation)
    var status = last.patch
    status["conditions"] = .null
    _ = await patch(status)
  }

  /// The agent's state, if it differs from what the NodeNetwork says.
  private func news() -> NodeAcknowledgement? {
    guard let written else { return nil }
    guard let (status, probes) = readAgent() else {
      // The probes of an agent that is gone say nothing.
      var without = written
      (without.probes, without.isAhead) = (nil, false)
      return without == written ? nil : without
    }
    let applied = pending.last { $0.digest == status.document }?.generation ?? written.generation
    // Changes have to wait for an agent that fails on its first document too. A feed without tables has to ask for copies.
    guard applied != nil || !status.problem.isEmpty || !readsTables else { return nil }
    var now = NodeAcknowledgement(
      generation: applied ?? 0, unserved: status.unserved, readsTables: readsTables)
    if readsTables { (now.probes, now.hasKubeProxy) = (probes, status.hasKubeProxy) }
    // An agent that has just started has measured nothing yet.
    now.translation =
      status.translation == .unknown ? written.translation ?? .unknown : status.translation
    now.reusedAddresses = status.reusedAddresses
    if !status.problem.isEmpty, let newest = pending.last, newest.digest != status.document {
      for slice in slices { now.unserved[slice] = status.problem }
    }
    // The API server drops the field if the CRD is older. It is tried again now and then, in case of an upgrade.
    var kept = now
    if written.translation == nil, SystemClock.instant < nextTry { kept.translation = nil }
    return kept == written ? nil : now
  }

  private func readAgent() -> (NodeStatus, JSON?)? {
    guard let stamp = FileStamp(NodeStatus.path(forDocument: document)),
      abs(Int(stamp.age)) < NodeStatus.silenceSeconds
    else { return nil }
    if agent?.stamp != stamp {
      agent = NodeStatus.read(forDocument: document).map {
        (stamp, $0, $0.probes.outcomes.isEmpty ? nil : $0.probes.json)
      }
    }
    return agent.map { ($0.status, $0.probes) }
  }

  private func write(_ acknowledgement: NodeAcknowledgement) async -> Bool {
    let before: Int = observations
    guard await patch(acknowledgement.patch) else { return false }
    // The watch can deliver a later change before the response arrives. If it delivered an earlier one, the event
    // of this write follows.
    if observations == before { written = acknowledgement }
    nextTry = SystemClock.instant + .seconds(60)
    return true
  }

  private func patch(_ status: JSON) async -> Bool {
    let request = APIRequest.mergePatch(node, ["status": status], subresource: "status")
    return (try? await transport.send(request, timeout: .seconds(2)))?.isSuccess == true
  }
}
