public import Base

/// A router that translates the UDP flows of one site, with the behaviours of RFC 4787.
///
/// It is a class so that the site's peer and its gateways can share it.
public final class SimulatedNAT {
  /// The part of the remote endpoint on which a mapping (section 4.1) or a filter (section 5) depends.
  public enum Dependence: CaseIterable, Sendable {
    case none, address, addressAndPort

    fileprivate func key(_ remote: IPEndpoint) -> IPEndpoint? {
      switch self {
      case .none: nil
      case .address: IPEndpoint(remote.address, port: 0)
      case .addressAndPort: remote
      }
    }
  }

  public struct Kind: Hashable, Sendable {
    public var mapping: Dependence
    public var filtering: Dependence
    /// How long a mapping lasts after its last outbound packet (section 4.3).
    public var lifetime: Duration
    /// The number of routers from the site up to this one.
    public var depth = 1
    /// Whether it tracks a datagram that it does not let in as a flow of its own, as Linux without an input filter does.
    /// The site's flow to that sender then gets another port.
    public var tracksStrays = false

    public init(mapping: Dependence, filtering: Dependence, lifetime: Duration = .seconds(30)) {
      (self.mapping, self.filtering, self.lifetime) = (mapping, filtering, lifetime)
    }

    /// One outer port for all destinations, and only answers come in.
    public static let masquerading = Kind(mapping: .none, filtering: .addressAndPort)
    /// Another outer port for each destination.
    public static let symmetric = Kind(mapping: .addressAndPort, filtering: .addressAndPort)

    public static let all = Dependence.allCases.flatMap { mapping in
      Dependence.allCases.map { Kind(mapping: mapping, filtering: $0) }
    }
  }

  private struct Flow: Hashable {
    var inner: IPEndpoint
    var remote: IPEndpoint?
  }

  private struct Mapping {
    var flow: Flow
    var usedAt: Instant
    /// When a packet last went to each of the filter's keys.
    var contacts: [IPEndpoint?: Instant] = [:]
    /// When a datagram that was not let in last came from each sender.
    var strays: [IPEndpoint: Instant] = [:]
  }

  public let kind: Kind
  public private(set) var address: IPAddress
  private var ports: [Flow: UInt16] = [:]
  private var mappings: [UInt16: Mapping] = [:]
  private var rng: SeededGenerator

  public init(_ kind: Kind, address: IPAddress, seed: UInt64) {
    (self.kind, self.address) = (kind, address)
    rng = SeededGenerator(seed: seed)
  }

  /// Returns the source that a datagram has outside.
  public func outbound(from inner: IPEndpoint, to remote: IPEndpoint, now: Instant) -> IPEndpoint {
    var flow = Flow(inner: inner, remote: kind.mapping.key(remote))
    if kind.tracksStrays {
      let own = Flow(inner: inner, remote: remote)
      let stray = ports[flow].flatMap { mappings[$0]?.strays[remote] }
      let isTaken = stray.map { now - $0 < kind.lifetime } ?? false
      if isTaken || ports[own].map({ isLive($0, now) }) == true { flow = own }
    }
    let port = ports[flow].flatMap { isLive($0, now) ? $0 : nil } ?? open(flow, now)
    mappings[port]?.usedAt = now
    mappings[port]?.contacts[kind.filtering.key(remote)] = now
    return IPEndpoint(address, port: port)
  }

  /// Returns the inner endpoint that gets a datagram, or `nil` if it is dropped.
  public func inbound(from remote: IPEndpoint, to outer: IPEndpoint, now: Instant) -> IPEndpoint? {
    guard outer.address == address,
      let contact = mappings[outer.port]?.contacts[kind.filtering.key(remote)],
      now - contact < kind.lifetime
    else {
      if kind.tracksStrays { mappings[outer.port]?.strays[remote] = now }
      return nil
    }
    return mappings[outer.port]?.flow.inner
  }

  /// Forgets all mappings, as a restart does, and goes on at this address.
  public func renumber(to address: IPAddress) {
    self.address = address
    (ports, mappings) = ([:], [:])
  }

  private func isLive(_ port: UInt16, _ now: Instant) -> Bool {
    mappings[port].map { now - $0.usedAt < kind.lifetime } ?? false
  }

  private func open(_ flow: Flow, _ now: Instant) -> UInt16 {
    if let old = ports[flow] { mappings[old] = nil }
    var port: UInt16
    repeat { port = .random(in: 1_024...65_535, using: &rng) } while isLive(port, now)
    if let expired = mappings[port] { ports[expired.flow] = nil }
    ports[flow] = port
    mappings[port] = Mapping(flow: flow, usedAt: now)
    return port
  }
}
