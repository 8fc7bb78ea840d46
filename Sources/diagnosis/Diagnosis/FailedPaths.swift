internal import Base
internal import Nodes

/// Names few clusters that explain all failed paths of one kind: a greedy vertex cover.
struct FailedPaths {
  typealias Member = FleetDiagnosis.Member

  /// The findings after which a cluster's tunnels cannot work.
  static let stoppers: [FindingCode] = [.gatewayDown, .sliceNotServed, .capabilityMissing]

  private let members: [Member]
  private let clusters: [String: [Member]]
  /// The addresses of each cluster's gateways.
  private let gateways: [String: SiteAddresses]
  /// The clusters that others cannot reach first, because they are behind NAT.
  private let hidden: Set<String>
  private let rebuilt: Set<String>

  /// Takes all members, and the clusters whose tunnels fail because they were rebuilt.
  init(_ members: [Member], rebuilt: Set<String>) {
    (self.members, self.rebuilt) = (members, rebuilt)
    clusters = Dictionary(grouping: members, by: \.cluster)
    gateways = clusters.mapValues { peers in
      SiteAddresses(peers.flatMap { $0.gateways.values.joined() }, of: peers, among: members)
    }
    hidden = Set(
      clusters.filter { _, peers in
        let all = peers.flatMap { $0.gateways.values.joined() + $0.addresses }
        return SiteAddresses(all, of: peers, among: members).fault == .behindNAT
      }.keys)
  }

  var findings: [Finding] {
    failures(.gossipUDPBlocked, "UDP does not pass to or from")
      + failures(.gossipTCPBlocked, "no TCP connection arrives from")
      + failures(.tunnelDown, "no tunnel answers to or from")
      + failures(.tunnelDetour, "tunnels use TCP or a relay to reach")
      + failures(.pathMTULow, "large datagrams do not pass to or from")
  }

  /// Whether a failed path needs no finding of this kind.
  private func isExplained(_ code: FindingCode, between one: String, _ other: String) -> Bool {
    switch code {
    case .tunnelDown:
      // The packets pass if a certificate was refused.
      [(one, other), (other, one)].contains { near, far in
        (clusters[near] ?? []).contains { $0.report?.refusedCertificates.contains(far) == true }
      }
    case .pathMTULow: false
    // A site behind NAT works over the connections that it opens.
    case .gossipTCPBlocked: isHidden(other, from: one) || lackCommonFamily(one, other)
    // A relay is the normal way between two sites behind NAT, or of different IP families.
    default:
      isHidden(one, from: other) && isHidden(other, from: one) || lackCommonFamily(one, other)
    }
  }

  private func isHidden(_ cluster: String, from caller: String) -> Bool {
    hidden.contains(cluster)
      || SiteAddresses(of: clusters[cluster] ?? [], heardBy: clusters[caller] ?? []).fault
        == .behindNAT
  }

  /// Whether two clusters publish only addresses, and none of the same IP family.
  private func lackCommonFamily(_ one: String, _ other: String) -> Bool {
    let families = [one, other].map { cluster in
      let all = (clusters[cluster] ?? []).flatMap { $0.gateways.values.joined() + $0.addresses }
      return Set(all.map { IPEndpoint($0)?.address.family })
    }
    return Set(families) == [[.v4], [.v6]]
  }

  private func failures(_ code: FindingCode, _ text: String) -> [Finding] {
    let isTunnel = code != .gossipUDPBlocked && code != .gossipTCPBlocked
    let stoppers = Self.stoppers.map(\.rawValue)
    // A silent peer and a stopped gateway have a finding already, which explains their paths.
    var reports = clusters.compactMapValues { peers -> PeerReport? in
      let answers = peers.compactMap(\.report)
      let isExplained =
        isTunnel
        ? answers.contains { $0.findings.contains { stoppers.contains($0.code) } }
        : answers.count < peers.count
      if code == .gossipUDPBlocked, answers.contains(where: { $0.isTCPOnly == true }) { return nil }
      return isExplained ? nil : answers.first { !$0.usesProxy || code == .tunnelDown }
    }
    for cluster in rebuilt { reports[cluster] = nil }
    var (others, callers): ([String: Set<String>], [String: Set<String>]) = ([:], [:])
    for member in members where reports[member.cluster] != nil {
      for target in member.report?.failedPaths[code.rawValue] ?? []
      where reports[target] != nil && target != member.cluster
        && !isExplained(code, between: member.cluster, target)
      {
        others[target, default: []].insert(member.cluster)
        others[member.cluster, default: []].insert(target)
        callers[target, default: []].insert(member.cluster)
      }
    }
    let (isTCP, isAboutAddresses) = (code == .gossipTCPBlocked, isTunnel && code != .pathMTULow)
    let faults = isAboutAddresses ? gateways.compactMapValues(\.fault) : [:]
    func weight(_ cluster: String) -> (Int, Int, Int, String) {
      // A wrong address is the likeliest cause. A site behind NAT depends on the open port of the other side.
      let suspicion =
        switch faults[cluster] {
        case .loopback, .linkLocal, .stale: 2
        case .behindNAT: 0
        case .unshared, nil: 1
        }
      return (
        others[cluster]?.count ?? 0,
        isTCP ? callers[cluster]?.count ?? 0 : suspicion,
        reports[cluster]?.inputChains.count ?? 0, cluster
      )
    }
    var out: [Finding] = []
    while let cluster = others.keys.max(by: { weight($0) < weight($1) }),
      let report = reports[cluster],
      let ends = others.removeValue(forKey: cluster)?.sorted(), !ends.isEmpty
    {
      for end in ends { others[end]?.remove(cluster) }
      // A connection has a direction. A lost datagram can be the question or the answer.
      let isOutgoing = isTCP && callers[cluster] == nil
      let port = isTunnel ? report.gatewayPort : report.gossipPort
      let own = isTunnel ? gateways[cluster].flatMap(place) : nil
      var message = "\(isOutgoing ? "it cannot connect to" : text) \(ends.joined(separator: ", "))"
      if let own { message += " (its gateways are at \(own))" }
      if ends.allSatisfy({ lackCommonFamily(cluster, $0) }) {
        message += "; they have no IP family in common, so the slice needs a member with both"
      } else if ends.count == 1 {
        message += "; the cause can also be there"
        if isAboutAddresses, let far = gateways[ends[0]].flatMap(place) { message += " (\(far))" }
      }
      let facts = Facts(
        addressFault: faults[cluster], transport: isTCP ? .tcp : .udp, port: port,
        inputChains: FirewallChain.all(inPaths: report.inputChains.prefix(isOutgoing ? 0 : 24)))
      out.append(
        Finding(
          code, "port/\(port)", message, facts: facts
        ).attributed(to: cluster))
    }
    return out
  }

  private func place(_ addresses: SiteAddresses) -> String? {
    addresses.list.isEmpty ? nil : addresses.description
  }
}

extension PeerReport {
  /// The clusters with which a handshake failed because of a certificate.
  var refusedCertificates: [String] { findings.compactMap(\.refusedCluster) }
}

extension Finding {
  /// The other end of the tunnel, if this finding is about its certificates.
  var refusedCluster: String? {
    code == FindingCode.certificateInvalid.rawValue
      ? object.split(separator: "/").last.map(String.init) : nil
  }
}
