import Base
import Tunnel

/// TLS streams over TCP between the gateways of a simulation: nothing in them gets lost or reordered.
struct SimulatedStreams {
  struct Stream {
    /// Who dialled it, and who took the call.
    var ends: [Int]
    /// The addresses that stand for it at both ends.
    var places: [IPEndpoint]
    var link: LinkID
  }

  struct Call {
    var at: Instant
    var caller: Int
    var link: LinkID
    /// `nil`: the call fails.
    var callee: Int?
  }

  var open: [Stream] = []
  var calls: [Call] = []
  /// Nothing is opened while this holds.
  var areBlocked = false
  var dialled = 0
  /// Datagrams that travelled in streams.
  var carried = 0
  private var port: UInt16 = 10_000

  var nextCall: Instant? { calls.map(\.at).min() }

  mutating func makePlace() -> IPEndpoint {
    port += 1
    return IPEndpoint(IPAddress(v4: 0x7f00_0001), port: port)
  }
}

extension SimulatedNetwork {
  /// Where a gateway takes streams.
  static func streamEndpoint(_ index: Int) -> IPEndpoint {
    IPEndpoint(endpoint(index).address, port: 443)
  }

  /// Puts a datagram into a stream, if its address stands for one.
  mutating func carry(_ bytes: [UInt8], from index: Int, to place: IPEndpoint) -> Bool {
    for stream in streams.open {
      guard
        let end = stream.ends.indices.first(where: {
          stream.ends[$0] == index && stream.places[$0] == place
        })
      else { continue }
      let other = gateways[stream.ends[1 - end]].endpoint
      streams.carried += 1
      flying.append(
        Flying(
          at: now + weather.delay, order: order, to: other, from: stream.places[1 - end],
          bytes: bytes))
      order += 1
      return true
    }
    return false
  }

  /// TCP and TLS take two round trips.
  mutating func answerCalls(of index: Int) {
    let calls = gateways[index].calls
    gateways[index].calls = []
    for call in calls {
      switch call {
      case .dial(let link, let places):
        let callee = gateways.indices.first { places.contains(Self.streamEndpoint($0)) }
        streams.dialled += 1
        streams.calls.append(
          SimulatedStreams.Call(
            at: now + weather.delay * 4, caller: index, link: link, callee: callee))
      case .hangUp(let link):
        streams.calls.removeAll { $0.caller == index && $0.link == link }
        cutStreams { $0.ends[0] == index && $0.link == link }
      default: break
      }
    }
  }

  mutating func connectStream() {
    guard let index = streams.calls.indices.min(by: { streams.calls[$0].at < streams.calls[$1].at })
    else { return }
    let call = streams.calls.remove(at: index)
    guard let callee = call.callee, !streams.areBlocked,
      !silent.contains(gateways[callee].endpoint), !silent.contains(gateways[call.caller].endpoint)
    else { return gateways[call.caller].handle(.stream(.failed(call.link)), time) }
    let places = [streams.makePlace(), streams.makePlace()]
    streams.open.append(
      SimulatedStreams.Stream(ends: [call.caller, callee], places: places, link: call.link))
    gateways[callee].handle(.stream(.opened(at: places[1], nil)), time)
    gateways[call.caller].handle(.stream(.answered(Self.streamEndpoint(callee), call.link)), time)
    gateways[call.caller].handle(.stream(.opened(at: places[0], call.link)), time)
  }

  /// Ends streams as a middlebox does: both ends notice.
  mutating func cutStreams(where isCut: (SimulatedStreams.Stream) -> Bool = { _ in true }) {
    let cut = streams.open.filter(isCut)
    streams.open.removeAll(where: isCut)
    for stream in cut {
      for end in 0..<2 {
        gateways[stream.ends[end]].handle(.stream(.closed(at: stream.places[end])), time)
      }
    }
  }
}
