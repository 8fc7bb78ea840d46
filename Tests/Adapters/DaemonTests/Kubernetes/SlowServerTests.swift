import Admin
import Base
import Kubernetes
import Testing

@testable import Fixtures
@testable import InstallerIO
@testable import KubernetesIO

/// Clients of an API server that is slow, busy or gone. `RequestRetryTests` has the rules.
@Suite(.adapter) struct SlowServerTests {
  private let shop = KubernetesObject(.namespaces, ObjectKey(name: "shop"))

  /// The server has answered one request of the client.
  private func with(
    _ faults: [FakeAPI.Fault], _ body: (ClusterClient, FakeAPIServer) async throws -> Void
  ) async throws {
    let server = try FakeAPIServer()
    try await server.start()
    let client = ClusterClient("eu", server.access)
    do {
      _ = try await client.list(.nodes)
      server.edit { $0.faults = faults }
      try await body(client, server)
    } catch {
      Issue.record(error)
    }
    await client.transport.shutdown()
    await server.stop()
  }

  private func count(_ name: String, _ server: FakeAPIServer) -> Int {
    server.edit { $0.counts[name] ?? 0 }
  }

  @Test func requestsWaitForTheirTurnLongerThanForAConnection() async throws {
    let limit = APITransport.concurrency
    try await with([.init(prefix: "GET pods", times: limit, effect: .stall)]) { client, server in
      let stalled = (0..<limit).map { _ in
        Task { try await client.transport.send(.list(.pods), timeout: .seconds(600)) }
      }
      #expect(await eventually { count("GET pods", server) == limit })
      let waiting = (0..<20).map { _ in Task { try await client.list(.services) } }
      // A caller with a deadline leaves the queue.
      await #expect(throws: TransportFailure.timedOut) {
        try await client.transport.send(.list(.services), timeout: .seconds(6))
      }
      #expect(count("GET services", server) == 0)
      for task in stalled { task.cancel() }
      for task in waiting { _ = try await task.value }
      #expect(count("GET services", server) == waiting.count)
    }
  }

  @Test func theListsOfWatchesDelayNoWrite() async throws {
    try await with([.init(prefix: "GET pods", times: 99, effect: .stall)]) { client, server in
      let lists = (0..<20).map { _ in
        Task { try await client.transport.list(.list(.pods), timeout: .seconds(600)) }
      }
      defer { for task in lists { task.cancel() } }
      #expect(await eventually { count("GET pods", server) >= APITransport.concurrency })
      let made = try await client.transport.send(.create(shop, .namespaces))
      #expect(made.status == 201)
      #expect(count("GET pods", server) == APITransport.concurrency)
    }
  }

  @Test func aCreateOutlastsEveryKindOfFault() async throws {
    let effects: [FakeAPI.Fault.Effect] = [
      .refuse(429, reason: "TooManyRequests", retryAfter: 1), .stall, .close,
      .refuse(502, reason: "", retryAfter: nil), .loseAnswer,
    ]
    try await with(effects.map { .init(prefix: "POST", times: 1, effect: $0) }) { client, server in
      let request = APIRequest.create(shop, .namespaces)
      let made = try await client.transport.sendPatiently(request, timeout: .seconds(5))
      #expect(made.isSuccess)
      #expect(count("POST namespaces", server) > effects.count)
      let again = try await client.transport.sendPatiently(request)
      #expect(again.failure.alreadyExists)
    }
  }

  @Test func aRepeatedDeletionNamesItsPod() async throws {
    try await with([.init(prefix: "DELETE", times: 1, effect: .loseAnswer)]) { client, server in
      let key = ObjectKey(namespace: shop.name, name: "starling-0")
      _ = try await client.transport.send(.create(shop, .namespaces))
      _ = try await client.transport.send(.create(KubernetesObject(.pods, key), .pods))
      let pod = try #require(try await client.get(.pods, key))
      #expect(try await client.delete(.pods, key))
      let bodies = server.edit { $0.requests.filter { $0.method == "DELETE" }.map(\.body) }
      let named = try bodies.map { try JSON(parsing: $0).at("preconditions", "uid")?.string ?? "" }
      #expect(named == [pod.uid, pod.uid])
    }
  }

  @Test func theQueueEndsWithTheFirstRequestThatGivesUp() async throws {
    try await with([.init(prefix: "GET pods", times: 999, effect: .close)]) { client, server in
      let requests = (0..<100).map { _ in Task { try await client.list(.pods) } }
      for task in requests {
        let error = await #expect(throws: AdminError.self) { try await task.value }
        #expect(error?.status == .unreachable)
      }
      let most = APITransport.concurrency * (RequestRetry.repeatLimit + 1)
      #expect(count("GET pods", server) <= most)
      let later = try await client.list(.services)
      #expect(later.isEmpty)
    }
  }

  @Test func aServerThatNeverAnsweredIsTriedOnce() async throws {
    try await with([.init(prefix: "GET pods", times: 99, effect: .close)]) { _, server in
      let client = ClusterClient("eu", server.access)
      let error = await #expect(throws: AdminError.self) { try await client.list(.pods) }
      #expect(error?.status == .unreachable)
      #expect(count("GET pods", server) == 1)
    }
  }
}
