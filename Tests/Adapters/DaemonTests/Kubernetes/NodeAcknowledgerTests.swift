import Base
import Foundation
import Kubernetes
import Synchronization
import Testing

@testable import Feeds
@testable import Fixtures
@testable import KubernetesIO
@testable import Nodes

@Suite(.adapter) struct NodeAcknowledgerTests {
  private let node = ObjectID(.nodeNetworks, ObjectKey(name: "node0"))
  private let directory = TemporaryDirectory()
  private let server: FakeAPIServer
  private let transport: APITransport
  private let acknowledger: NodeAcknowledger

  init() async throws {
    server = try FakeAPIServer()
    try await server.start()
    transport = APITransport(server.access)
    acknowledger = NodeAcknowledger(
      node: node, document: directory.file("node.json"), transport: transport)
  }

  private var observed: Int64? {
    server.edit { $0.store.all(.nodeNetworks).first?.status["observedGeneration"]?.integer }
  }

  private func say(_ status: NodeStatus) throws {
    let path = NodeStatus.path(forDocument: directory.file("node.json"))
    try Data(status.json.bytes).write(to: URL(fileURLWithPath: path))
  }

  private func create() async throws {
    let object = KubernetesObject(node.type, node.key, ["spec": [:]])
    #expect(try await transport.send(.create(object, node.type)).isSuccess)
  }

  /// Delivers the server's NodeNetworks, as a watch does.
  private func observe() async {
    var store = ObjectStore()
    for network in server.edit({ $0.store.all(.nodeNetworks) }) {
      _ = store.put(network, bytes: 1)
    }
    var objects = ClusterObjects()
    objects[.nodeNetworks] = store
    await acknowledger.observe(objects)
  }

  private func run(until condition: () -> Bool) async {
    let task = Task { [acknowledger] in await acknowledger.run() }
    #expect(await eventually { condition() })
    task.cancel()
    await task.value
    await transport.shutdown()
    await server.stop()
  }

  @Test func aLateResponseDoesNotHideANewerStatus() async throws {
    try say(NodeStatus())
    try await create()
    let runAhead: @Sendable () async -> Void = {
      let patch: JSON = ["status": ["observedGeneration": 1_000]]
      _ = try? await transport.send(.mergePatch(node, patch, subresource: "status"))
      await observe()
    }
    await runAhead()
    // The status changes again while the acknowledger waits for the response to its correction.
    server.beforeResponse.withLock { $0 = runAhead }
    await run {
      server.edit { $0.counts["PATCH nodenetworks/status"] ?? 0 } >= 4 && observed == 0
    }
  }

  @Test(arguments: [false, true])
  func aDocumentConfirmsOnlyTheObjectThatItCameFrom(isCreatedAgain: Bool) async throws {
    try await create()
    await observe()
    await acknowledger.expect(NodeComposer.Composition(bytes: [1], generation: 1, slices: []))
    if isCreatedAgain {
      _ = try await transport.send(.delete(node, uid: ""))
      try await create()
    }
    await observe()
    try say(NodeStatus(document: NodeStatus.digest(ofDocument: [1])))
    await run { observed != nil }
    #expect(observed == (isCreatedAgain ? 0 : 1))
  }
}
