import Base
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import API
@testable import Fixtures
@testable import Host
@testable import Identity
@testable import Sockets

/// Clients that anyone may be, on real sockets: none of them keeps others from being answered.
@Suite(.adapter) struct HostileClientTests {
  /// Connects and says nothing, or only `text`.
  func connect(
    _ port: Int, from source: String = "127.0.0.1", saying text: String = "", reads: Bool = true
  ) async throws -> any Channel {
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .channelOption(.autoRead, value: reads)
      .bind(to: SocketAddress(ipAddress: source, port: 0))
      .connect(host: "127.0.0.1", port: port).get()
    // The peer may have closed it already.
    if !text.isEmpty { try? await channel.writeAndFlush(ByteBuffer(string: text)) }
    return channel
  }

  /// For tests of other limits, on machines of any speed.
  static let patient = ClientTimeouts(
    request: .seconds(600), answer: .seconds(600), idle: .seconds(600))

  func eventually(_ condition: () -> Bool) async throws {
    let start = ContinuousClock.now
    while !condition() { try await Task.sleep(for: pollingPause(since: start)) }
  }

  @Test func silentConnectionsDoNotKeepHealthFromBeingAnswered() async throws {
    try await APIServerFixture.with(timeouts: Self.patient) { server in
      var held: [any Channel] = []
      for number in 0..<100 {
        let text = number % 2 == 0 ? "" : "GET /healthz HTTP/1.1\r\n"
        held.append(try await connect(server.metricsPort, saying: text))
      }
      #expect(try await server.health("/healthz").status == 200)
      #expect(try await server.health("/readyz").status == 200)
      // The oldest made room.
      try await held[0].closeFuture.get()
      try await eventually { server.closed("metrics", .replaced) > 80 }
      for channel in held { channel.close(promise: nil) }
    }
  }

  @Test func manySourcesDoNotDisplaceOne() async throws {
    try await APIServerFixture.with(timeouts: Self.patient) { server in
      let honest = try await connect(server.metricsPort, from: "127.0.0.99")
      var held: [any Channel] = []
      for number in 0..<120 {
        held.append(try await connect(server.metricsPort, from: "127.0.0.\(1 + number % 8)"))
      }
      try await held[0].closeFuture.get()
      #expect(honest.isActive)
      #expect(try await server.health("/healthz").status == 200)
      for channel in held + [honest] { channel.close(promise: nil) }
    }
  }

  @Test func silentConnectionsEndByThemselves() async throws {
    var timeouts = ClientTimeouts()
    timeouts.request = .milliseconds(300)
    try await APIServerFixture.with(timeouts: timeouts) { server in
      for port in [server.metricsPort, server.networkPort] {
        for text in ["", "GET /healthz HTTP/1.1\r\nHost: a\r\n"] {
          try await connect(port, saying: text).closeFuture.get()
        }
      }
      #expect(server.closed("metrics", .noRequest) == 2)
    }
  }

  @Test func pipelinedRequestsGetFewAnswers() async throws {
    try await APIServerFixture.with { server in
      let request = Array("GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n".utf8)
      let many = Array(repeatElement(request, count: 1000).joined())
      let answers = try await server.raw(many, port: server.metricsPort)
      #expect(answers.ranges(of: "HTTP/1.1 200").count < 500)
      #expect(server.closed("metrics", .pipelined) == 1)
    }
  }

  /// `RequestGuardTests` has the time after which an unread answer ends the connection.
  @Test func answersThatNobodyReadsShareABudget() async throws {
    let budget = StrangerBudget(bytes: 8 << 20, perSource: 1 << 20)
    try await APIServerFixture.with(timeouts: Self.patient, budget: budget) { server in
      let label = String(repeating: "x", count: 20_000)
      for number in 0..<100 {
        server.registry.counter("big_total", help: "", labels: ["a": "\(number)\(label)"])
          .increment()
      }
      let lazy = try await connect(
        server.metricsPort, saying: "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n", reads: false)
      try await eventually { server.closed("metrics", .memory) == 1 }
      try await eventually { budget.heldBytes == 0 }
      #expect(try await server.health("/healthz").status == 200)
      lazy.close(promise: nil)
    }
  }

  @Test func bodiesOfStrangersShareABudget() async throws {
    let budget = StrangerBudget(bytes: 1 << 20, perSource: 100 << 10)
    try await APIServerFixture.with(budget: budget) { server in
      let big = [UInt8](repeating: 1, count: 200 << 10)
      let refused = try await server.network("/v1/changesets", post: big)
      #expect(refused.status == 429)
      #expect(try refused.problem.code == "outOfMemory")
      #expect(server.refused("network", "outOfMemory") == 1)
      try await eventually { budget.heldBytes == 0 }
      // A short request is answered even then.
      let source = IPAddress(v4: 0x7f00_0001)
      while budget.reserve(1, for: source) {}
      #expect(try await server.network("/v1/changesets", post: [1]).status == 200)
      #expect(
        try await server.network("/v1/status", fields: server.signature(of: "/v1/status")).status
          == 200)
      budget.release(budget.heldBytes, for: source)
      // A reader is not a stranger, and the socket has none.
      let signed = server.signature(of: "/v1/changesets", method: "POST")
      #expect(
        try await server.network("/v1/changesets", post: big, fields: signed).status == 200)
      #expect(try await server.local("/v1/changesets", post: big).status == 200)
      let most = [UInt8](repeating: 1, count: APILimits.networkBatchBytes + 1)
      #expect(try await server.network("/v1/changesets", post: most).status == 413)
      #expect(server.refused("network", "tooLarge") == 1)
    }
  }

  @Test func longAnswersArriveWholeAndGiveTheirMemoryBack() async throws {
    try await APIServerFixture.with { server in
      let body = String(repeating: "ab", count: 3 << 20)
      server.peer.genesisBody.withLock { $0 = body }
      for _ in 0..<5 {
        let answer = try await server.network(
          "/v1/genesis", fields: server.signature(of: "/v1/genesis"))
        #expect(answer.status == 200)
        #expect(try answer.decoded(APIGenesis.self).body == body)
      }
    }
  }

  @Test func keysWithoutReadTakeNoPlaceAmongTheNonces() async throws {
    try await APIServerFixture.with { server in
      let stranger = SigningKey()
      for _ in 0..<30 {
        let fields = server.signature(of: "/v1/status", by: stranger)
        // The same request again is refused for the right and not as a replay.
        for _ in 0..<2 {
          let answer = try await server.network("/v1/status", fields: fields)
          #expect(answer.status == 403)
        }
      }
      let fields = server.signature(of: "/v1/status")
      #expect(try await server.network("/v1/status", fields: fields).status == 200)
    }
  }
}
