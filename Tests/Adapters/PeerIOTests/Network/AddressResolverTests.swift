import Base
import Dispatch
import Synchronization
import Testing

@testable import Fixtures
@testable import Sockets
@testable import TunnelIO

@Suite(.adapter) struct AddressResolverTests {
  /// Answers no name that begins with `h` before `release`.
  private final class SlowNames: Sendable {
    private let gate = DispatchSemaphore(value: 0)
    private let asked = Mutex<[String]>([])

    var all: [String] { asked.withLock { $0 } }

    func answer(_ text: String) -> AddressResolver.Answer {
      asked.withLock { $0.append(text) }
      guard text.hasPrefix("h") else { return .success([IPEndpoint(loopback, port: 1)]) }
      gate.wait()
      gate.signal()
      return .failure(.unresolvable(text, "no answer"))
    }

    func release() { gate.signal() }
  }

  @Test func namesWithoutAnAnswerDelayTheirClusterAlone() async throws {
    let names = SlowNames()
    let resolver = AddressResolver { names.answer($0) }
    defer { names.release() }
    for number in 0..<2_000 {
      #expect(resolver.lookup("h\(number).slow.test:7946", of: "evil") == nil)
    }
    for cluster in ["b", "c", "d"] {
      let found = try await resolver.resolve("\(cluster).fleet.test:7946", of: cluster)
      #expect(found == [IPEndpoint(loopback, port: 1)])
      #expect(resolver.lookup("\(cluster).fleet.test:7946", of: cluster) != nil)
    }
    #expect(names.all.count { $0.hasPrefix("h") } <= AddressResolver.lookupsPerCluster)
    // Numeric addresses wait for nothing.
    #expect(resolver.lookup("127.0.0.1:1", of: "evil") != nil)
    #expect(try await resolver.resolve("127.0.0.1:1", of: "evil").count == 1)
  }

  @Test func manySlowClustersLeaveOthersTheirTurn() async throws {
    let names = SlowNames()
    let resolver = AddressResolver { names.answer($0) }
    defer { names.release() }
    for cluster in 0..<12 {
      for number in 0..<10 {
        _ = resolver.lookup("h\(number).slow.test:7946", of: "evil-\(cluster)")
      }
    }
    #expect(try await resolver.resolve("b.fleet.test:7946", of: "b").count == 1)
  }

  @Test func anAnswerIsWaitedForOnlySoLong() async {
    let names = SlowNames()
    let resolver = AddressResolver { names.answer($0) }
    defer { names.release() }
    await #expect(throws: NetworkError.self) {
      try await resolver.resolve("h.slow.test:7946", of: "evil")
    }
  }

  @Test func aClusterHasItsShareOfTheCache() async throws {
    let resolver = AddressResolver { _ in .success([IPEndpoint(loopback, port: 1)]) }
    _ = try await resolver.resolve("b.fleet.test:7946", of: "b")
    for number in 0..<500 {
      _ = try await resolver.resolve("x\(number).test:7946", of: "evil")
    }
    #expect(resolver.lookup("b.fleet.test:7946", of: "b") != nil)
    #expect(resolver.lookup("x499.test:7946", of: "evil") != nil)
    #expect(resolver.lookup("x0.test:7946", of: "evil") == nil)
  }

  @Test func aNameWithoutAnAddressHasAReason() async throws {
    let resolver = AddressResolver()
    #expect(await eventually { resolver.known("proxy.invalid:1") != nil })
    #expect(throws: NetworkError.self) { try resolver.known("proxy.invalid:1")?.get() }
    #expect(throws: NetworkError.badAddress("proxy")) { try resolver.known("proxy")?.get() }
  }
}
