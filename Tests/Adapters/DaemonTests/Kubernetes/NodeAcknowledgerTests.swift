import Base
import Foundation
import Kubernetes
import Nodes
import Synchronization
import Testing

@testable import Feeds
@testable import Fixtures
@testable import KubernetesIO

@Suite(.adapter) struct NodeAcknowledgerTests {
  @Test func aLateResponseDoesNotHideANewerStatus() async throws {
    let server = try FakeAPIServer()
    try await server.start()
    let transport = APITransport(server.access)
    let directory = TemporaryDirectory()
    let path = directory.file("node.json")
    try Data(NodeStatus().json.bytes).write(
      to: URL(fileURLWithPath: NodeStatus.path(forDocument: path)))
    let node = ObjectID(.nodeNetworks, ObjectKey(name: "node0"))
    _ = try await transport.send(.create(KubernetesObject(node.type, node.key), node.type))
    let acknowledger = NodeAcknowledger(node: node, document: path, transport: transport)
    let runAhead: @Sendable () async -> Void = {
      let patch: JSON = ["status": ["observedGeneration": 1_000]]
      _ = try? await transport.send(.mergePatch(node, patch, subresource: "status"))
      var store = ObjectStore()
      for network in server.edit({ $0.store.all(.nodeNetworks) }) {
        _ = store.put(network, bytes: 1)
      }
      var objects = ClusterObjects()
      objects[.nodeNetworks] = store
      await acknowledger.observe(objects)
    }
    await runAhead()
    // The status changes again while the acknowledger waits for the response to its correction.
    server.beforeResponse.withLock { $0 = runAhead }
    let task = Task { await acknowledger.run() }
    #expect(
      await eventually {
        server.edit { api in
          api.counts["PATCH nodenetworks/status"] ?? 0 >= 4
            && api.store.all(.nodeNetworks).first?.status["observedGeneration"] == 0
        }
      })
    task.cancel()
    await task.value
    await transport.shutdown()
    await server.stop()
    withExtendedLifetime(directory) {}
  }
}
