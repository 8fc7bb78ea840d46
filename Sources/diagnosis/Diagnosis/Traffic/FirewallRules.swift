public import Base
public import Nodes
public import Slices

/// The filter rules of other programs on a host, as far as they decide by addresses, ports, devices and connection state.
///
/// A rule with any other condition may or may not match. So a chain drops a packet certainly, possibly, or not at all.
public struct FirewallRules: Sendable {
  public enum Hook: String, Sendable { case input, forward, output }

  /// The first packet of a connection, or its answer, as a filter chain sees it.
  public struct Packet: Hashable, Sendable {
    /// The sender or the receiver. A field that is `nil` is not known.
    public struct End: Hashable, Sendable {
      /// A range that contains the address.
      var range: IPPrefix
      var port: UInt16?
      /// The device that leads to it; empty for the host itself.
      var device: String?

      public init(_ range: IPPrefix, port: UInt16? = nil, device: String?) {
        (self.range, self.port, self.device) = (range, port, device)
      }
    }

    var source: End
    var destination: End
    var transport: TransportProtocol
    /// Whether the host translates the connection's destination.
    var isTranslated: Bool
    var isAnswer = false

    public init(from: End, to: End, _ transport: TransportProtocol, isTranslated: Bool) {
      (source, destination, self.transport, self.isTranslated) = (from, to, transport, isTranslated)
    }

    public var answer: Packet {
      var out = self
      (out.source, out.destination, out.isAnswer) = (destination, source, true)
      return out
    }

    var hook: Hook { source.device == "" ? .output : destination.device == "" ? .input : .forward }
  }

  /// A chain that does not let a packet pass.
  public struct Obstacle: Hashable, Sendable {
    public var chain: FirewallChain
    public var hook: Hook
    /// False if that depends on a condition that is not understood.
    public var isCertain: Bool
  }

  enum Condition: Sendable {
    case address(isSource: Bool, [ClosedRange<IPAddress>])
    case port(isSource: Bool, [ClosedRange<UInt16>])
    /// A name that ends in `*` is a prefix.
    case device(isSource: Bool, [String])
    case family(IPAddress.Family)
    /// Protocols, and states of connection tracking with `dnat` among them, in lower case.
    case transport([String])
    case state([String])
    indirect case not(Condition)
    case unknown
  }

  enum Action: Sendable {
    case accept, drop, back, proceed, unknown
    case jump(String)
    case go(String)
  }

  struct Rule: Sendable {
    var conditions: [Condition] = []
    var action = Action.proceed
  }

  struct Chain: Sendable {
    var hook: Hook?
    var dropsByDefault = false
    var rules: [Rule] = []
  }

  /// Keyed by family, table and name.
  var chains: [[String]: Chain] = [:] {
    didSet { bases = nil }
  }
  private var bases: [(path: [String], hook: Hook)]?
  /// The number of rules that may still be evaluated. After that, every packet passes.
  private var budget = 200_000

  public init() {}

  public var isEmpty: Bool { chains.isEmpty }

  /// Returns true if ufw keeps its own chains in this one's table (ufw-framework(8)).
  func isOfUFW(_ chain: FirewallChain) -> Bool {
    ["ufw", "ufw6"].contains { chains[chain.path.dropLast() + ["\($0)-user-input"]] != nil }
  }

  /// Returns the chains that can drop a packet, ascending.
  public mutating func obstacles(for packet: Packet) -> [Obstacle] {
    let all =
      bases
      ?? chains.compactMap { path, chain in chain.hook.map { (path: path, hook: $0) } }
      .sorted { $0.path.lexicographicallyPrecedes($1.path) }
    bases = all
    let families = ["inet", packet.source.range.network.family == .v4 ? "ip" : "ip6"]
    var out: [Obstacle] = []
    for (path, hook) in all where hook == packet.hook && families.contains(path[0]) {
      var ends = run(path, packet, depth: 0)
      if ends.remove(.back) != nil {
        ends.insert(chains[path]?.dropsByDefault == true ? .dropped : .accepted)
      }
      guard budget > 0, ends.contains(.dropped), let chain = FirewallChain(path: path) else {
        continue
      }
      out.append(Obstacle(chain: chain, hook: hook, isCertain: ends.count == 1))
    }
    return out
  }

  private enum Outcome { case accepted, dropped, back }

  /// Returns the ways in which a chain can end for a packet.
  private mutating func run(_ path: [String], _ packet: Packet, depth: Int) -> Set<Outcome> {
    guard depth < 16, let chain = chains[path] else { return [.accepted, .dropped, .back] }
    var out: Set<Outcome> = []
    for rule in chain.rules {
      budget -= 1
      guard budget > 0 else { break }
      let results = rule.conditions.map { $0.holds(for: packet) }
      if results.contains(false) { continue }
      var proceeds = results.contains(nil)
      switch rule.action {
      case .accept: out.insert(.accepted)
      case .drop: out.insert(.dropped)
      case .back: out.insert(.back)
      case .proceed: proceeds = true
      case .unknown:
        out.formUnion([.accepted, .dropped])
        proceeds = true
      case .go(let name): out.formUnion(run(path.dropLast() + [name], packet, depth: depth + 1))
      case .jump(let name):
        var ends = run(path.dropLast() + [name], packet, depth: depth + 1)
        if ends.remove(.back) != nil { proceeds = true }
        out.formUnion(ends)
      }
      if !proceeds { return out }
    }
    return out.union([.back])
  }
}

extension FirewallRules.Condition {
  /// `nil` if that is not known.
  fileprivate func holds(for packet: FirewallRules.Packet) -> Bool? {
    func end(_ isSource: Bool) -> FirewallRules.Packet.End {
      isSource ? packet.source : packet.destination
    }
    switch self {
    case .address(let isSource, let ranges):
      let own = end(isSource).range.addresses
      if ranges.contains(where: { $0.contains(own.lowerBound) && $0.contains(own.upperBound) }) {
        return true
      }
      return ranges.contains { $0.overlaps(own) } ? nil : false
    case .port(let isSource, let ranges):
      // A client's port is not a privileged one.
      guard let port = end(isSource).port else {
        return ranges.contains { $0.upperBound >= 1024 } ? nil : false
      }
      return ranges.contains { $0.contains(port) }
    case .device(let isSource, let names):
      return end(isSource).device.map { device in
        names.contains { $0.hasSuffix("*") ? device.hasPrefix($0.dropLast()) : $0 == device }
      }
    case .family(let family): return packet.source.range.network.family == family
    case .transport(let names): return names.contains(packet.transport.rawValue.lowercased())
    case .state(let names):
      return names.contains(packet.isAnswer ? "established" : "new")
        || (packet.isTranslated && names.contains("dnat"))
    case .not(let condition): return condition.holds(for: packet).map(!)
    case .unknown: return nil
    }
  }
}

extension IPPrefix {
  /// The prefix that contains only this address.
  init(only address: IPAddress) {
    guard let prefix = IPPrefix(address, length: address.family.bits) else {
      preconditionFailure("the length of a family fits that family")
    }
    self = prefix
  }

  var addresses: ClosedRange<IPAddress> {
    let offset = UInt128.max >> (128 - network.family.bits + length)
    return network...(address(at: offset) ?? network)
  }
}
