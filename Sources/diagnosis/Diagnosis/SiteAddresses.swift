internal import Base
internal import Slices

/// Compares the addresses that a cluster publishes with those that it has, and with those from which others hear it.
struct SiteAddresses {
  /// The reason why other clusters may not reach an address. It selects the cure.
  enum Fault: String {
    case loopback, linkLocal
    /// The host does not have it, and its packets come from another address.
    case stale
    /// It is private, and the site's packets come from another address.
    case behindNAT
    /// It is private, and no other cluster is known to reach that network.
    case unshared

    var label: String {
      switch self {
      case .loopback: "loopback"
      case .linkLocal: "link-local"
      case .stale: "stale: the host does not have it"
      case .behindNAT: "private, behind NAT"
      case .unshared: "private"
      }
    }

    /// - Parameter port: words such as `port 7900`.
    func advice(port: String) -> String {
      switch self {
      case .loopback, .linkLocal:
        "Set `gateway.advertise` to an address that other clusters reach, or remove it and `gateway.listen`."
      case .stale:
        "Correct `gateway.advertise`, or remove it so that the peer publishes the host's addresses. "
          + "If a router has that address, let it forward UDP \(port)."
      case .behindNAT:
        "Allow outgoing UDP. If the other side is behind NAT too, add a member with a public address to the slice, "
          + "or forward UDP \(port) and set `gateway.advertise` to the outer address."
      case .unshared:
        "If the clusters share this private network, allow UDP to \(port). "
          + "Otherwise forward that port, and advertise the outer address."
      }
    }
  }

  /// As `host:port`.
  private let published: [String]
  private var sources: Set<IPAddress> = []
  private var missing: Set<String> = []

  /// Takes addresses about which nothing else is known.
  init(_ published: [String]) { self.published = Set(published).sorted() }

  /// Takes addresses of a cluster's peers or gateways, and the evidence in all reports.
  init(
    _ published: [String], of peers: [FleetDiagnosis.Member], among members: [FleetDiagnosis.Member]
  ) {
    self.init(published)
    // The packets of a Pod never come from the address of its Service.
    guard !peers.contains(where: \.isKubernetes) else { return }
    let heard = members.filter { $0.cluster != peers.first?.cluster }.flatMap { witness in
      peers.compactMap { witness.report?.heardAt?[$0.node] }
    }
    let observed = peers.flatMap { ($0.report?.observedAt ?? []).prefix(16) }
    sources = Set((heard + observed).compactMap { IPEndpoint($0)?.address })
    missing = Set(peers.flatMap { ($0.report?.missingAddresses ?? []).prefix(256) })
  }

  /// Takes all addresses of a cluster, and the evidence of some witnesses alone. A site's neighbours behind its
  /// router hear it from another address than all others do.
  init(of peers: [FleetDiagnosis.Member], heardBy witnesses: [FleetDiagnosis.Member]) {
    let unobserved = peers.map { peer in
      var copy = peer
      copy.report?.observedAt = []
      return copy
    }
    let all = peers.flatMap { $0.gateways.values.joined() + $0.addresses }
    self.init(all, of: unobserved, among: witnesses)
  }

  private func fault(of text: String) -> Fault? {
    guard let address = IPEndpoint(text)?.address, !sources.contains(address) else { return nil }
    func isIn(_ ranges: String...) -> Bool {
      ranges.contains { IPPrefix($0)?.contains(address) == true }
    }
    if isIn("127.0.0.0/8", "::1/128") { return .loopback }
    if isIn("169.254.0.0/16", "fe80::/10") { return .linkLocal }
    let isElsewhere = sources.contains { $0.family == address.family }
    if isElsewhere, missing.contains(text) { return .stale }
    // Carriers use the range of RFC 6598 behind their NAT.
    guard IPPrefix(only: address).isPrivate || isIn("100.64.0.0/10") else { return nil }
    return isElsewhere ? .behindNAT : .unshared
  }

  /// `nil` if an address has no fault, or if there is none.
  var fault: Fault? {
    let faults = published.map(fault(of:))
    guard !faults.contains(nil) else { return nil }
    return [.stale, .behindNAT, .unshared, .loopback, .linkLocal].first(where: faults.contains)
  }

  /// Whether the cluster was heard, but from none of these addresses.
  var isHeardElsewhere: Bool {
    let addresses = published.compactMap { IPEndpoint($0)?.address }
    return addresses.count == published.count && !sources.isEmpty
      && sources.isDisjoint(with: addresses)
  }

  /// The addresses, each with its fault; empty if there is none.
  var list: String {
    published.map { text in fault(of: text).map { "\(text) [\($0.label)]" } ?? text }
      .joined(separator: ", ")
  }

  /// The list, and the addresses from which the cluster is heard if those are different.
  var description: String {
    guard isHeardElsewhere else { return list }
    return "\(list), and it is heard from "
      + sources.sorted().prefix(4).map(\.description).joined(separator: ", ")
  }
}
