import Base
import Foundation
import Synchronization
import Testing
import Tunnel
import TunnelIO

@testable import Fixtures

/// Tunnels through TCP, with real packets between two namespaces. UDP goes through a relay that can lose
/// all of it. `StreamPathTests` checks how long a change takes, on a simulated clock.
@Suite(.serialized, .blockingAdapter, .unless(GatewayLab.obstacle))
struct GatewayStreamTests {
  private static let streamPort: UInt16 = 8_443
  private static let relayPort: UInt16 = 9_900
  private static let proxyPort: UInt16 = 3_128

  private struct Setting {
    var pair: GatewayPair
    var relay: DatagramRelay

    func stop() {
      pair.stop()
      relay.stop()
    }
  }

  /// Gateway a dials, b takes streams.
  private func setting(_ proxy: HTTPProxy? = nil, isBlocked: Bool = false) throws -> Setting {
    let pair = try GatewayPair()
    let file = try pair.lab.socket(
      pair.lab.a, Int32(SOCK_DGRAM.rawValue), bind: GatewayLab.outerA, port: Self.relayPort)
    let relay = DatagramRelay(
      file: file, a: (GatewayLab.outerA, GatewayPair.port),
      b: (GatewayLab.outerB, GatewayPair.port))
    if isBlocked { relay.lose(oneIn: 1) }
    let stream = try #require(IPEndpoint("\(GatewayLab.outerB):\(Self.streamPort)"))
    for index in 0..<2 {
      var plan = try pair.plan(index, via: ["\(GatewayLab.outerA):\(Self.relayPort)"])
      if index == 0 {
        plan.peers[0].streams = [stream]
        plan.proxy = proxy
      } else {
        plan.streamListen = stream
      }
      try pair.start(
        index, plan: plan, listen: "\(GatewayPair.outer(index)):\(GatewayPair.port)")
    }
    return Setting(pair: pair, relay: relay)
  }

  private func areStreaming(_ pair: GatewayPair) -> Bool {
    (0..<2).allSatisfy {
      pair.tunnel($0)?.stream != nil && pair.tunnel($0)?.state == .established
    }
  }

  private func troubles(_ pair: GatewayPair) -> [String] {
    pair.events.withLock { events in
      events.compactMap { if case .unreachable(_, let reason) = $0.event { reason } else { nil } }
    }
  }

  @Test func aConnectionOutlivesBothChanges() throws {
    let setting = try setting()
    let pair = setting.pair
    try #require(pair.eventually { pair.established })
    let stream = try EchoedStream(pair)
    #expect(try stream.exchange(bytes: 200_000))
    setting.relay.lose(oneIn: 1)
    #expect(pair.eventually { areStreaming(pair) })
    #expect(try stream.exchange(bytes: 2_000_000))
    let figures = try #require(pair.tunnel(0)?.stream)
    #expect(figures.sentBytes > 2_000_000 && figures.receivedBytes > 2_000_000)
    #expect(pair.tunnel(0)?.endpoint?.port == Self.streamPort)
    setting.relay.lose(oneIn: 0)
    let back = pair.eventually { (0..<2).allSatisfy { pair.tunnel($0)?.stream == nil } }
    #expect(back)
    #expect(try stream.exchange(bytes: 200_000))
    #expect(pair.tunnel(0)?.handshakes == 1 && pair.tunnel(1)?.handshakes == 1)
    stream.close()
    setting.stop()
  }

  /// Connections that send nothing, or something else, do not keep a tunnel from its stream.
  @Test func strangersAreBounded() throws {
    let setting = try setting(isBlocked: true)
    let pair = setting.pair
    var target = sockaddr_in.make(GatewayLab.outerB, Self.streamPort)
    let strangers = try (0..<200).map { number in
      let file = try pair.lab.socket(
        pair.lab.a, Int32(SOCK_STREAM.rawValue), bind: GatewayLab.outerA)
      _ = target.with { address, length in connect(file, address, length) }
      if number % 2 == 0 { _ = send(file, "GET / HTTP/1.1\r\n\r\n", 18, Int32(MSG_NOSIGNAL)) }
      return file
    }
    // They end by themselves, and the tunnel comes.
    #expect(pair.eventually { areStreaming(pair) }, "\(troubles(pair))")
    for file in strangers { close(file) }
    setting.stop()
  }

  /// For every proxy failure, there is one clear line, and the tunnel takes the other way.
  @Test(arguments: [
    ("HTTP/1.1 403 Forbidden\r\n\r\n", "refuses: 403 Forbidden"), ("", "closed the connection"),
    ("220 mail.example.com ESMTP\r\n", "does not speak HTTP"),
  ]) func aBadProxyIsBypassed(answer: String, reason: String) throws {
    let proxy = try #require(HTTPProxy("\(GatewayLab.outerA):\(Self.proxyPort)"))
    let setting = try setting(proxy)
    let pair = setting.pair
    let stub = try ProxyStub(pair.lab, pair.lab.a, GatewayLab.outerA, Self.proxyPort, answer)
    try #require(pair.eventually { pair.established })
    setting.relay.lose(oneIn: 1)
    #expect(pair.eventually { areStreaming(pair) })
    let lines = troubles(pair)
    #expect(lines.count == 1 && lines[0].contains("the proxy \(reason)"), "\(lines)")
    setting.stop()
    stub.stop()
  }

  /// The proxy ends every connection again and again, as some do every minute.
  @Test func cutStreamsAreReplacedAtOnce() throws {
    let proxy = try #require(HTTPProxy("\(GatewayLab.outerA):\(Self.proxyPort)"))
    let setting = try setting(proxy, isBlocked: true)
    let pair = setting.pair
    let stub = try ProxyStub(pair.lab, pair.lab.a, GatewayLab.outerA, Self.proxyPort, nil)
    try #require(pair.eventually { areStreaming(pair) }, "\(troubles(pair))")
    let stream = try EchoedStream(pair)
    for _ in 0..<3 {
      #expect(try stream.exchange(bytes: 200_000))
      // A stream that held for a while is dialled again at once.
      usleep(3_200_000)
      #expect(stub.cut() > 0)
      #expect(try stream.exchange(bytes: 200_000))
    }
    #expect(troubles(pair).count == 1, "\(troubles(pair))")
    #expect(pair.tunnel(0)?.handshakes == 1)
    stream.close()
    setting.stop()
    stub.stop()
  }
}

/// An HTTP proxy that knows CONNECT, or says always the same.
final class ProxyStub: Sendable {
  private let listener: Int32
  private let lab: GatewayLab
  private let namespace: String
  private let connections = Mutex<[Int32]>([])

  /// `answer`: its reply instead of connecting.
  init(
    _ lab: GatewayLab, _ namespace: String, _ address: String, _ port: UInt16, _ answer: String?
  ) throws {
    (self.lab, self.namespace) = (lab, namespace)
    listener = try lab.socket(
      namespace, Int32(SOCK_STREAM.rawValue), bind: address, port: port)
    listen(listener, 16)
    Thread { [self] in
      while case let client = accept(listener, nil, nil), client >= 0 {
        Thread { [self] in serve(client, answer) }.start()
      }
    }.start()
  }

  private func serve(_ client: Int32, _ answer: String?) {
    var buffer = [UInt8](repeating: 0, count: 4_096)
    let count = recv(client, &buffer, buffer.count, 0)
    let words = String(decoding: buffer.prefix(max(0, count)), as: UTF8.self).split(separator: " ")
    guard answer == nil, words.count > 1, words[0] == "CONNECT",
      let target = IPEndpoint(String(words[1])),
      let server = try? lab.socket(
        namespace, Int32(SOCK_STREAM.rawValue), bind: GatewayLab.outerA)
    else {
      _ = send(client, answer ?? "", answer?.utf8.count ?? 0, Int32(MSG_NOSIGNAL))
      close(client)
      return
    }
    var remote = sockaddr_in.make("\(target.address)", target.port)
    _ = remote.with { address, length in connect(server, address, length) }
    let greeting = "HTTP/1.1 200 Connection established\r\n\r\n"
    _ = send(client, greeting, greeting.utf8.count, Int32(MSG_NOSIGNAL))
    connections.withLock { $0 += [client, server] }
    Thread { Self.copy(from: client, to: server) }.start()
    Self.copy(from: server, to: client)
  }

  private static func copy(from source: Int32, to target: Int32) {
    var buffer = [UInt8](repeating: 0, count: 65_536)
    while case let count = recv(source, &buffer, buffer.count, 0), count > 0 {
      var sent = 0
      while sent < count {
        let result = buffer.withUnsafeBytes {
          send(target, $0.baseAddress.map { $0 + sent }, count - sent, Int32(MSG_NOSIGNAL))
        }
        guard result > 0 else { return }
        sent += result
      }
    }
    shutdown(target, Int32(SHUT_RDWR))
  }

  /// Ends all connections; gives how many.
  func cut() -> Int {
    connections.withLock { connections in
      for file in connections { shutdown(file, Int32(SHUT_RDWR)) }
      defer { connections = [] }
      return connections.count / 2
    }
  }

  func stop() {
    _ = cut()
    shutdown(listener, Int32(SHUT_RDWR))
    close(listener)
  }
}
