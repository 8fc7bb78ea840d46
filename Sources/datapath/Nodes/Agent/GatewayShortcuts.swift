public import Base
internal import Netlink
public import NodeObjects
internal import Rulesets

/// Decides which gateways a node reaches through the address of their node, and not through that of their Pod.
///
/// A network plugin with `PodTunnels` would wrap the VXLAN packets again, and Linux segments a stream in software between two
/// tunnels. So the packets go to the gateway's node, which forwards them to the Pod. That node may have a firewall, or an
/// agent of an earlier release. A shortcut is therefore used only after a probe has passed it, and until a ping is lost.
///
/// It is for IPv4 only: over IPv6, a node with such a tunnel has to turn segmentation offload off. A node with a VPN's device
/// takes no shortcut either; see `PodTunnels`.
public struct GatewayShortcuts: Sendable {
  /// The underlay addresses of a gateway.
  public struct Place: Hashable, Comparable, Sendable {
    public var pod: IPAddress
    public var node: IPAddress

    init?(_ gateway: Neighbour) {
      guard let node = gateway.node, node.family == .v4, gateway.underlay.family == .v4 else {
        return nil
      }
      (pod, self.node) = (gateway.underlay, node)
    }

    public static func < (a: Place, b: Place) -> Bool { (a.pod, a.node) < (b.pod, b.node) }
  }

  /// The part that a plan depends on.
  public struct Ways: Hashable, Sendable {
    var used: Set<Place> = []
    /// The present gateways, and those that other nodes may still send to.
    var known: Set<Place> = []

    public init() {}
  }

  /// A UDP payload for the VXLAN port of a gateway's node.
  public struct Probe: Hashable, Sendable {
    public var node: IPAddress
    public var payload: [UInt8]
  }

  /// The rounds between two probes of a shortcut that is not used: about 5 s.
  static let pause = 16
  /// The rounds for which a node still forwards to a gateway that has left its document: a minute.
  static let grace = 200

  /// The addresses that a node's firewall has let through to its VXLAN port. Only their packets go on to a gateway, because
  /// those skip the input chains. A node stays in the set while its kernel answers the gateway's pings.
  private static let senders = NFTerm.Senders("vxlan-senders", .v4)

  private struct State: Sendable {
    /// The ping that stands for the gateway in all slices.
    var ping: VXLANPing
    var isAnswering = false
    var isUsed = false
    var roundsToProbe = 0
  }

  private var states: [Place: State] = [:]
  private var present: Set<Place> = []
  /// The rounds of grace that are left.
  private var departed: [Place: Int] = [:]

  public init() {}

  public var ways: Ways {
    var out = Ways()
    out.used = Set(states.filter(\.value.isUsed).keys)
    out.known = present.union(departed.keys)
    return out
  }

  /// Sets the slices that the node with the address `underlay` serves.
  public mutating func expect(_ slices: [SlicePart], at underlay: IPAddress, tunnels: PodTunnels) {
    let old = exchange(&states, with: [:])
    for place in exchange(&present, with: []) { departed[place] = Self.grace }
    for slice in slices where tunnels.exist {
      for gateway in slice.gateways {
        guard let place = Place(gateway), present.insert(place).inserted else { continue }
        departed[place] = nil
        guard place.node != underlay, tunnels.carry(place.pod), !tunnels.carry(place.node),
          !tunnels.mayBeEncrypted
        else {
          continue
        }
        let ping = VXLANPing(to: gateway, in: slice, from: underlay)
        states[place] = old[place] ?? State(ping: ping)
        states[place]?.ping = ping
      }
    }
  }

  /// Begins a round, and returns its probes.
  ///
  /// - Parameter identifier: that of the echo socket, which gets the answers.
  public mutating func ask(identifier: UInt16) -> [Probe] {
    departed = departed.compactMapValues { $0 > 1 ? $0 - 1 : nil }
    var probes: [Probe] = []
    for (place, state) in states.sorted(by: { $0.key < $1.key }) where !state.isUsed {
      if state.roundsToProbe > 0 {
        states[place]?.roundsToProbe -= 1
      } else if state.isAnswering {
        states[place]?.roundsToProbe = Self.pause
        // The first packet is for the node itself, and puts this one among the `senders` there.
        let payloads = [[0], state.ping.bytes(identifier: identifier)]
        probes += payloads.map { Probe(node: place.node, payload: $0) }
      }
    }
    return probes
  }

  /// Ends a round with the slice addresses that have answered.
  ///
  /// - Parameters:
  ///   - pings: to the pings of `GatewayProbes`, which go the way that is in use.
  ///   - probes: to the probes of `ask`.
  public mutating func endRound(pings: Set<IPAddress>, probes: Set<IPAddress>) {
    for (place, state) in states {
      let isAnswering = pings.contains(state.ping.target)
      states[place]?.isAnswering = isAnswering
      states[place]?.isUsed = isAnswering && (state.isUsed || probes.contains(state.ping.target))
    }
  }

  /// Returns the chains for the node's own network.
  static func chains(
    _ slices: [SlicePart], ways: Ways, at underlay: IPAddress, tunnels: PodTunnels
  ) -> [NFTable.Chain] {
    guard tunnels.exist else { return [] }
    var (own, others) = ([[NFTerm]](), [[NFTerm]]())
    let port: [NFTerm] = [.transport(17), .port(UInt16(KernelPlan.vxlanPort))]
    let remember = NFTerm.remember(senders, seconds: 600)
    for place in ways.known.union(slices.flatMap(\.gateways).compactMap(Place.init)).sorted() {
      guard let node = IPPrefix(place.node, length: 32) else { continue }
      // The inner frame, with its destination first, follows the UDP and VXLAN headers.
      let hardware = NFTerm.payload(at: 16, KernelPlan.hardwareBytes(of: place.pod))
      let packets = [NFTerm.destination(node)] + port + [hardware]
      if place.node == underlay {
        own.append(packets + [.isAmong(senders), remember, .readdress(place.pod)])
      } else {
        others.append(packets + [.drop])
      }
    }
    return [
      // Not NAT: the packets for the node and for each of its gateways have the same addresses and ports. It comes before
      // connection tracking, so that the plugin's rules see a packet for the Pod.
      NFTable.Chain("shortcuts", .filter, .prerouting, priority: -301, rules: own),
      NFTable.Chain(
        "shortcut-senders", .filter, .input, priority: 300,
        rules: own.isEmpty ? [] : [port + [remember]]),
      // A Pod's packet would arrive masqueraded, and pass a NetworkPolicy that lets only nodes reach the gateway.
      NFTable.Chain("no-shortcuts", .filter, .forward, priority: -301, rules: others),
    ].filter { !$0.rules.isEmpty }
  }
}
