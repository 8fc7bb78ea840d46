internal import Base
internal import Netlink
internal import NodeObjects
internal import Slices

/// The rules that give a new connection to one port its endpoint.
///
/// With an affinity, each endpoint has a set of its clients, as in kube-proxy (kubernetes/kubernetes,
/// `pkg/proxy/nftables/proxier.go`). So a client stays while other endpoints come and go, and while shares change.
struct EndpointChoice {
  /// What clients dial. It tells the sets of different ports apart.
  var name: String
  var family: IPAddress.Family
  var transport: TransportProtocol
  /// The share of new clients that `targets` get, each the same part. Later rules place the others.
  var permille = 1_000
  var targets: [IPEndpoint]
  var sessions: Sessions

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

  /// Matches the transport protocol, whose number is IANA's.
  var match: NFTerm {
    switch transport {
    case .tcp: .transport(6)
    case .udp: .transport(17)
    case .sctp: .transport(132)
    }
  }

  private func clients(of endpoint: String) -> NFTerm.Senders {
    let hash = StableHash.of("\(name) \(transport.rawValue) \(endpoint)")
    return NFTerm.Senders("clients-\(String(hash, radix: 36))", family)
  }

  /// With an affinity it follows from the client's address, so that all gateways begin with the same endpoint.
  private func firstChoice(_ note: (IPEndpoint) -> [NFTerm]) -> [[NFTerm]] {
    let (part, whole) = (UInt32(permille), UInt32(1_000 * targets.count))
    return targets.enumerated().map { index, endpoint in
      let taken = part * UInt32(index)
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
