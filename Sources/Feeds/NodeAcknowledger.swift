internal import Base
internal import Kubernetes
internal import KubernetesIO
internal import Nodes

/// Writes `status.observedGeneration` of a NodeNetwork once the agent has applied it. `apply --wait` waits for that.
actor NodeAcknowledger {
  private let node: ObjectID
  private let document: String
  private let transport: APITransport
  /// Oldest first. While Pods come and go, the agent is always a little behind.
  private var pending: [(generation: Int64, digest: String)] = []

  private static let interval: Duration = .milliseconds(100)
  /// After a write: all feeds of the cluster receive it.
  private static let pause: Duration = .milliseconds(400)

  init(node: String, document: String, transport: APITransport) {
    self.node = ObjectID(.nodeNetworks, ObjectKey(name: node))
    self.document = document
    self.transport = transport
  }

  /// - Parameter bytes: the document that follows from the objects.
  func expect(_ bytes: [UInt8], from objects: ClusterObjects) {
    guard let network = objects[node] else { return pending = [] }
    let known = network.status["observedGeneration"]?.integer ?? 0
    pending.append((network.generation, NodeStatus.digest(ofDocument: bytes)))
    pending = pending.suffix(64).filter {
      known < $0.generation && $0.generation <= network.generation
    }
  }

  func run() async {
    while !Task.isCancelled {
      try? await Task.sleep(for: Self.interval)
      guard !pending.isEmpty, let digest = NodeStatus.read(forDocument: document)?.document,
        let applied = pending.last(where: { $0.digest == digest })
      else {
        continue
      }
      let isWritten = await write(.integer(applied.generation))
      try? await Task.sleep(for: isWritten ? Self.pause : NodeFeed.retry)
    }
  }

  /// The agent may leave this node for good, and no change should wait for it then.
  func withdraw() async { _ = await write(.null) }

  private func write(_ generation: JSON) async -> Bool {
    let request = APIRequest.mergePatch(
      node, ["status": ["observedGeneration": generation]], subresource: "status")
    return (try? await transport.send(request, timeout: .seconds(2)))?.isSuccess == true
  }
}
