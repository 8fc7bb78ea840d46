import Base
import NIOPosix
import POSIX
import Testing
import Wire

@testable import Fixtures
@testable import PeerIO

@Suite(.adapter) struct AnswerSourcesTests {
  private func remote(_ number: Int) -> IPEndpoint {
    IPEndpoint(IPAddress(v4: UInt32(number)), port: 7946)
  }

  @Test func theRouteDecidesAgainAfterSilence() {
    var sources = AnswerSources<String>()
    sources.received(from: remote(1), at: "a", now: .zero)
    sources.received(from: remote(1), at: "b", now: .zero + .seconds(10))
    #expect(sources.source(for: remote(1), now: .zero + .seconds(39)) == "b")
    #expect(sources.source(for: remote(1), now: .zero + .seconds(40)) == nil)
    #expect(sources.source(for: remote(2), now: .zero) == nil)
  }

  @Test func theOldestSendersMakeRoom() {
    var sources = AnswerSources<Int>()
    let limit = AnswerSources<Int>.generationLimit
    for number in 0...2 * limit { sources.received(from: remote(number), at: number, now: .zero) }
    #expect(sources.source(for: remote(limit - 1), now: .zero) == nil)
    #expect(sources.source(for: remote(limit), now: .zero) == limit)
  }

  /// The route to 127.0.0.1 would choose 127.0.0.1.
  @Test(arguments: ["0.0.0.0:0"] + (DatagramSocket.supportsIPv6 ? ["[::]:0"] : []))
  func anAnswerLeavesFromTheAddressThatWasAsked(listen: String) async throws {
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    let (questions, answers) = (Inbox<ReceivedDatagram>(), Inbox<ReceivedDatagram>())
    let server = try await DatagramEndpoint.bind(
      to: try #require(IPEndpoint(listen)), on: loop, onReceive: { questions.add($0) })
    let client = try await DatagramEndpoint.bind(
      to: IPEndpoint(loopback, port: 0), on: loop, onReceive: { answers.add($0) })
    let asked = IPEndpoint(IPAddress(v4: 0x7f00_0009), port: server.localAddress.port)
    client.send([OutgoingDatagram(to: asked, bytes: [1])])
    await questions.wait { $0.count == 1 }
    server.send([OutgoingDatagram(to: client.localAddress, bytes: [2])])
    await answers.wait { $0.count == 1 }
    #expect(answers.all.map(\.from) == [asked])
    await server.close()
    await client.close()
  }
}
