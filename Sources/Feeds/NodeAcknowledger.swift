internal import Base
internal import Kubernetes
internal import KubernetesIO
internal import Nodes

/// Writes `status.observedGeneration` of a NodeNetwork once the agent has applied it. `apply --wait` waits for that.
actor NodeAcknowledger {
  private let node: ObjectID
  private let document: String
  private let transport: APITransport
  private var pending: (generation: Int64, digest: String)?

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
    pending = objects[node].flatMap {
      $0.status["observedGeneration"]?.integer == $0.generation
        ? nil : ($0.generation, NodeStatus.digest(ofDocument: bytes))
    }
  }

  func run() async {
    while !Task.isCancelled {
      try? await Task.sleep(for: Self.interval)
      guard let pending, NodeStatus.read(forDocument: document)?.document == pending.digest else {
        continue
      }
      let isWritten = await write(.integer(pending.generation))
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
