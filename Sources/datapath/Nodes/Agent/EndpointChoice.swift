internal import Base
internal import Netlink
internal import NodeObjects
internal import Rulesets
internal import Slices

/// The rules that give a new connection to one port its endpoint.
///
/// With an affinity, each endpoint has a set of its clients, as in kube-proxy (kubernetes/kubernetes,
/// `pkg/proxy/nftables/proxier.go`). So a client stays while other endpoints come and go, and while shares change.
struct EndpointChoice: Hashable, Sendable {
  /// What decides the endpoint of a new client.
  enum Method {
    case random
    /// The client's address, so that all nodes and gateways begin with the same endpoint.
    case source
    /// The client's address and UDP port.
    case flow
  }

  /// What clients dial. It tells the sets of different ports apart.
  var name = ""
  var family: IPAddress.Family
  var transport: TransportProtocol
  /// The share of new clients that `targets` get. Later rules place the others.
  var permille = 1_000
  var targets: [IPEndpoint]
  var weights = ClusterWeights()
  var sessions = Sessions()
  /// For `mapRules`. In `rules` the affinity of `sessions` decides between `random` and `source`.
  var method = Method.random

  /// The choice as rules of a text table, one for each weight, for all new clients. It keeps no sessions.
  var mapRules: [String] {
    let groups = weights.groups(of: targets)
    var rest = groups.reduce(0) { $0 + $1.weight }
    return groups.enumerated().map { index, group in
      defer { rest -= group.weight }
      let draw = "\(number(below: rest, seed: 0x54 + index)) < \(group.weight) "
      let elements = group.targets.enumerated().map { "\($0) : \($1.address) . \($1.port)" }
      return "meta l4proto \(transport.rawValue.lowercased()) \(group.weight < rest ? draw : "")"
        + "dnat \(family.nftName) addr . port to \(number(below: elements.count, seed: 0x53)) "
        + "map { \(elements.joined(separator: ", ")) }"
    }
  }

  /// Returns an expression that draws a number. Draws with different seeds are independent.
  private func number(below limit: Int, seed: Int) -> String {
    let (ip, end) = (family.nftName, "mod \(limit) seed 0x\(String(seed, radix: 16))")
    return switch method {
    case .random: "numgen random mod \(limit)"
    case .source: "jhash \(ip) saddr \(end)"
    case .flow: "jhash \(ip) saddr . udp sport \(end)"
    }
  }

  /// The choice as terms, which have no maps.
  var rules: [[NFTerm]] {
    guard let seconds = sessions.affinitySeconds else { return firstChoice { _ in [] } }
    let known = (targets + sessions.spares).map { endpoint -> [NFTerm] in
      let set = clients(of: "\(endpoint)")
      return [.isAmong(set), match, .remember(set, seconds: seconds), .target(endpoint)]
    }
    let new = firstChoice { [.remember(clients(of: "\($0)"), seconds: seconds)] }
    guard permille < 1_000 else { return known + new }
    // kube-proxy remembers the endpoints of these clients.
    let others = clients(of: "others")
    let renewal = NFTerm.remember(others, seconds: seconds)
    return known + [[.isAmong(others), renewal, .accept]] + new + [[renewal]]
  }

  /// Matches the transport protocol.
  var match: NFTerm { .transport(transport.number) }

  private func clients(of endpoint: String) -> NFTerm.Senders {
    let hash = StableHash.of("\(name) \(transport.rawValue) \(endpoint)")
    return NFTerm.Senders("clients-\(String(hash, radix: 36))", family)
  }

  private func firstChoice(_ note: (IPEndpoint) -> [NFTerm]) -> [[NFTerm]] {
    let parts = weights.parts(of: targets)
    let whole = UInt32(1_000 * parts.reduce(0) { $0 + $1.part })
    var taken: UInt32 = 0
    return parts.map { endpoint, size in
      let part = UInt32(permille * size)
      defer { taken += part }
      let choice: NFTerm =
        sessions.isSticky
        ? .senderHash(family, below: taken + part, of: whole)
        : .chance(below: part, of: whole - taken)
      // A Pod reaches itself only if kube-proxy masquerades the connection.
      let caller = NFTerm.sender(endpoint.address, isEqual: false)
      // `nft` cannot load a saved rule that compares a number with its modulus.
      let terms = taken + part < whole ? [caller, match, choice] : [caller, match]
      return terms + note(endpoint) + [.target(endpoint)]
    }
  }
}
