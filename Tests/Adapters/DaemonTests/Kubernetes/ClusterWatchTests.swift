import Base
import Foundation
import Kubernetes
import Logging
import Testing

@testable import Fixtures
@testable import KubernetesIO

@Suite(.adapter) struct ClusterWatchTests {
  private func with(
    _ body: (ClusterWatch, FakeAPIServer) async throws -> Void
  ) async throws {
    let server = try FakeAPIServer()
    server.edit { api in
      for name in ["a", "b", "c", "d", "e"] {
        _ = try? api.store.create(
          KubernetesObject(.namespaces, ObjectKey(name: name)).json, .namespaces, namespace: "",
          manager: "t")
      }
    }
    try await server.start()
    let transport = APITransport(server.access)
    let watch = ClusterWatch(
      transport, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    ) { _, _ in }
    var configuration = WatchConfiguration(.namespaces)
    configuration.pageSize = 2
    await watch.start([configuration])
    do {
      try await body(watch, server)
    } catch {
      await watch.stop()
      await transport.shutdown()
      await server.stop()
      throw error
    }
    await watch.stop()
    await transport.shutdown()
    await server.stop()
  }

  private func names(_ watch: ClusterWatch) async -> [String]? {
    await watch.objects?.all(.namespaces).map(\.name)
  }

  private static func put(_ name: String, _ server: FakeAPIServer) {
    server.edit { api in
      _ = try? api.store.create(
        KubernetesObject(.namespaces, ObjectKey(name: name)).json, .namespaces, namespace: "",
        manager: "t")
    }
  }

  private static func remove(_ name: String, _ server: FakeAPIServer) {
    server.edit { try? $0.store.delete(ObjectID(.namespaces, ObjectKey(name: name)), uid: nil) }
  }

  @Test func pagesThenEvents() async throws {
    try await with { watch, server in
      #expect(await eventually { await self.names(watch) == ["a", "b", "c", "d", "e"] })
      Self.put("f", server)
      Self.remove("b", server)
      #expect(await eventually { await self.names(watch) == ["a", "c", "d", "e", "f"] })
      // Three pages; more where this machine was so busy that one timed out.
      #expect(server.edit { $0.counts["GET namespaces"] ?? 0 } >= 3)
    }
  }

  /// After a failed request the client may list instead of watching, so each fault waits for its own watch.
  @Test func cutsSlownessAndBothKindsOfGone() async throws {
    let faults: [(effect: FakeAPI.Fault.Effect, gone: UInt64)] = [
      (.cut(afterBytes: 100), 0), (.slow, 0), (.goneEvent, 1),
      (.refuse(410, reason: "Expired", retryAfter: nil), 1),
    ]
    for (effect, gone) in faults {
      try await with { watch, server in
        #expect(await eventually { await self.names(watch)?.count == 5 })
        await server.stop()
        server.edit { $0.faults = [.init(prefix: "WATCH", times: 1, effect: effect)] }
        Self.remove("a", server)
        try await server.start(port: server.lastPort)
        #expect(await eventually { server.edit { $0.faults.allSatisfy { $0.times == 0 } } })
        Self.put("f", server)
        #expect(await eventually { await self.names(watch) == ["b", "c", "d", "e", "f"] })
        #expect(await eventually { await watch.counts[.namespaces]?.gone == gone })
      }
    }
  }

  @Test func throttlingIsNoStorm() async throws {
    try await with { watch, server in
      #expect(await eventually { await self.names(watch)?.count == 5 })
      await server.stop()
      server.edit {
        $0.faults = [
          .init(
            prefix: "WATCH", times: 3,
            effect: .refuse(429, reason: "TooManyRequests", retryAfter: 1))
        ]
      }
      let before = server.edit { $0.requests.count }
      Self.put("z", server)
      try await server.start(port: server.lastPort)
      #expect(await eventually { await self.names(watch)?.contains("z") == true })
      #expect(server.edit { $0.requests.count } - before <= 8)
    }
  }
}
