package import Base
internal import Identity
internal import Membership
internal import NIOCore
internal import POSIX
internal import Peer

/// Questions between peers, for diagnosis. They change no state.
extension PeerEngine {
  /// Returns the answer for a peer of a cluster; `nil` for a question that it does not know.
  package typealias QueryHandler =
    @Sendable (_ cluster: String, _ question: [UInt8]) async -> [UInt8]?

  struct Queries {
    var handler: QueryHandler?
    var pending: [UInt64: (node: NodeID, reply: EventLoopPromise<[UInt8]?>)] = [:]
    var budgets: [NodeID: TokenBucket] = [:]

    static let limit = TokenBucket.Limit(20, burst: 60)
    static let questionBytes = 64

    /// How a question came. The answer takes the same way.
    enum Way {
      case datagram, stream
      case relay(NodeID)
    }
  }

  package func answerQueries(_ handler: @escaping QueryHandler) {
    loop.execute { self.bound.value.queries.handler = handler }
  }

  /// Asks over a stream, and through a member if that may not work; `nil` if no answer comes in time.
  package func query(_ node: NodeID, _ question: [UInt8], timeout: Duration) async -> [UInt8]? {
    await reply(of: node, timeout: timeout, every: .milliseconds(1500)) { id, isRepeated in
      self.sendFrame([.query(id: id, question)], to: node)
      if isRepeated { self.askToUseConnection(node) }
      let relays = self.withPeer {
        $0.relays(to: node, isUnanswered: isRepeated, now: SystemClock.instant)
      }
      for relay in relays {
        self.send([.query(id: id, question)], to: node, through: relay, isReliable: false)
      }
    }
  }

  /// Whether a datagram reaches a peer directly and its answer comes back.
  package func echoes(_ node: NodeID, timeout: Duration) async -> Bool {
    await reply(of: node, timeout: timeout, every: .milliseconds(300)) { id, _ in
      self.sendDatagram([.query(id: id, [])], to: node)
    } != nil
  }

  /// The addresses at which this peer tries to reach another.
  package func resolvedEndpoints(of node: NodeID) async -> [IPEndpoint] {
    (try? await loop.submit { self.endpoints(of: node) }.get()) ?? []
  }

  /// Repeats the question: frames are lost too, while no connection exists.
  private func reply(
    of node: NodeID, timeout: Duration, every interval: TimeAmount,
    _ send: @escaping @Sendable (_ id: UInt64, _ isRepeated: Bool) -> Void
  ) async -> [UInt8]? {
    let (id, promise) = (Sodium.randomSeed(), loop.makePromise(of: [UInt8]?.self))
    loop.execute {
      self.bound.value.queries.pending[id] = (node, promise)
      send(id, false)
      let sending = self.loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in
        send(id, true)
      }
      let end = self.loop.scheduleTask(in: TimeAmount(timeout)) { promise.succeed(nil) }
      promise.futureResult.whenComplete { _ in
        self.bound.value.queries.pending[id] = nil
        sending.cancel()
        end.cancel()
      }
    }
    return try? await promise.futureResult.get()
  }

  func receiveQueries(_ messages: [PeerMessage], from node: NodeID, by way: Queries.Way) {
    for message in messages {
      switch message {
      case .query(let id, let question): answer(id, question, of: node, by: way)
      case .queryReply(let id, let body):
        if let pending = bound.value.queries.pending[id], pending.node == node {
          pending.reply.succeed(body)
        }
      default: break
      }
    }
  }

  private func answer(_ id: UInt64, _ question: [UInt8], of node: NodeID, by way: Queries.Way) {
    guard let cluster = bound.value.peer.admitted[node]?.cluster,
      question.count <= Queries.questionBytes,
      bound.value.queries.budgets[node, default: TokenBucket()].take(
        of: Queries.limit, now: SystemClock.instant)
    else { return metrics.refusedQuery() }
    if case .datagram = way { return sendDatagram([.queryReply(id: id, [])], to: node) }
    Task { [handler = bound.value.queries.handler] in
      guard let body = await handler?(cluster, question), body.count <= PeerMessage.queryLimit
      else { return }
      loop.execute {
        let reply = [PeerMessage.queryReply(id: id, body)]
        guard case .relay(let relay) = way else { return self.sendFrame(reply, to: node) }
        self.send(reply, to: node, through: relay, isReliable: false)
      }
    }
  }
}
