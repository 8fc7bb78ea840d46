public import Slices

/// Compares the reports of all peers. A path that fails has two ends, and only the comparison shows which one is at fault.
public struct FleetDiagnosis: Sendable {
  /// An admitted peer and its answer.
  public struct Member: Sendable {
    public var cluster: String
    /// The short form of its node ID.
    public var node: String
    public var version: String
    /// The abilities that each peer of its cluster has published.
    public var published: [AbilitySet] = []
    /// Whether gossip considered it alive when the question ended, so that some peer still reaches it.
    public var isAlive = true
    public var isKubernetes = false
    /// The slices of its cluster, by the signed state.
    public var slices: [String] = []
    /// The published addresses of its cluster's gateways, keyed by replica.
    public var gateways: [String: [String]] = [:]
    /// The gossip addresses that it has published.
    public var addresses: [String] = []
    /// Whether its CA is the one that other clusters expect of its cluster's gateways.
    public var hasClusterCA = true
    public var report: PeerReport?
    /// The asking peer's own evidence, if the report is missing.
    public var silence = Silence()
    /// The time from the question to its answer, in milliseconds.
    public var elapsed = 0.0

    public init(cluster: String, node: String, version: String) {
      (self.cluster, self.node, self.version) = (cluster, node, version)
    }

    var abilities: ClusterAbilities { ClusterAbilities(version: version, peers: published) }
  }

  private let members: [Member]
  private let clusters: [String: [Member]]
  private let askedAt: Double
  private let clockTolerance: Double

  /// Takes the answers to one question.
  ///
  /// - Parameters:
  ///   - askedAt: by the asking peer's clock, in milliseconds since 1970.
  ///   - clockTolerance: in milliseconds.
  public init(_ members: [Member], askedAt: Double, clockTolerance: Double) {
    (self.members, self.askedAt, self.clockTolerance) = (members, askedAt, clockTolerance)
    clusters = Dictionary(grouping: members, by: \.cluster)
  }

  public var findings: [Finding] {
    let rebuilt = Set(clusters.filter { isRebuilt($0.value) }.keys)
    let own = clusters.values.flatMap { findings(of: $0, rebuilt: rebuilt) }
    return own + versions + clocks + digests + FailedPaths(members, rebuilt: rebuilt).findings
  }

  /// Whether a cluster has joined again beside its lost peers, whose CA the other clusters still expect.
  private func isRebuilt(_ peers: [Member]) -> Bool {
    let (new, lost) = (peers.filter { $0.report != nil }, peers.filter { $0.report == nil })
    guard let first = new.first, !lost.isEmpty, !lost.contains(where: \.isAlive),
      !new.contains(where: \.hasClusterCA)
    else { return false }
    // The two peers of a Kubernetes cluster share their address.
    let hasOldAddress =
      !first.isKubernetes
      && lost.contains { $0.addresses.contains(where: first.addresses.contains) }
    return hasOldAddress || first.report?.refusedCertificates.isEmpty == false
      || members.contains { $0.report?.refusedCertificates.contains(first.cluster) == true }
  }

  /// Returns the findings about the peers and gateways of one cluster.
  private func findings(of peers: [Member], rebuilt: Set<String>) -> [Finding] {
    guard let first = peers.first else { return [] }
    var out = reported(by: peers)
    out.removeAll {
      $0.refusedCluster.map { !rebuilt.isDisjoint(with: [$0, first.cluster]) } ?? false
    }
    if peers.allSatisfy({ $0.report == nil }), first.abilities.support(of: .findings) == .absent,
      peers.contains(where: \.isAlive)
    {
      return [finding(.versionSkew, first, "runs \(first.version), which reports no findings")]
    }
    // A sibling knows why the Pod is down, and the other peers when they last heard it.
    let seen = out.firstIndex { $0.code == FindingCode.peerDegraded.rawValue }
    if let silence = SilentPeers(of: peers, among: members) {
      if rebuilt.contains(first.cluster) {
        out.append(
          Finding(
            .clusterRebuilt, "cluster/\(first.cluster)",
            "a new peer has joined beside the lost one, whose CA the other clusters still expect, "
              + "so they refuse its tunnels; \(silence.lastContacts.joined(separator: "; "))"))
      } else if let seen {
        out[seen].message += "; \(silence.evidence)"
      } else {
        out.append(silence.finding)
      }
    }
    let explaining = (FailedPaths.stoppers + [.gatewayDegraded]).map(\.rawValue)
    if !out.contains(where: { explaining.contains($0.code) }) { out += silentGateways(of: first) }
    return out.map { $0.attributed(to: first.cluster) }
  }

  /// Returns the findings in the reports of one cluster's peers, and a finding that several report only once.
  private func reported(by peers: [Member]) -> [Finding] {
    var (out, known): ([Finding], Set<[String]>) = ([], [])
    for peer in peers {
      let earlier = known
      for var finding in peer.report?.findings.bounded ?? [] {
        let code = FindingCode(rawValue: finding.code)
        guard code?.isCommon != true else { continue }
        // That cure must not make a cluster a member.
        if code == .namespaceNotInSlice,
          let slice = finding.facts?.slice, !peer.slices.contains(slice)
        {
          continue
        }
        if peers.count > 1, code?.concernsOnePeer == true {
          finding.message = "\(peer.report?.pod ?? "peer \(peer.node)"): \(finding.message)"
        } else if earlier.contains([finding.code, finding.object]) {
          continue
        }
        known.insert([finding.code, finding.object])
        out.append(finding)
      }
    }
    return out
  }

  /// Returns the gateways of a cluster that other clusters miss. This needs no report of that cluster.
  private func silentGateways(of target: Member) -> [Finding] {
    var observers: [String: Set<String>] = [:]
    for member in members where member.cluster != target.cluster {
      let replicas = member.report?.silentGateways?[target.cluster] ?? []
      for replica in replicas.prefix(GatewayRecord.replicaLimit) {
        observers[replica, default: []].insert(member.cluster)
      }
    }
    return observers.sorted { $0.key < $1.key }.map { replica, clusters in
      let place = target.gateways[replica].map { " at \($0.joined(separator: ", "))" } ?? ""
      return Finding(
        .tunnelDegraded, "gateway/\(replica)",
        "it answers no tunnel from \(clusters.sorted().joined(separator: ", "))\(place)")
    }.bounded
  }

  private func finding(
    _ code: FindingCode, _ member: Member, _ message: String
  ) -> Finding {
    Finding(code, "peer/\(member.node)", message).attributed(
      to: member.cluster)
  }

  /// The peers of a cluster publish one version, so only their abilities show that they differ.
  private var versions: [Finding] {
    let answering = clusters.values.compactMap { $0.first { $0.report != nil } }
    guard let usual = Self.mode(answering.map(\.version)) else { return [] }
    return answering.compactMap { member -> Finding? in
      if member.version != usual {
        return finding(.versionSkew, member, "runs \(member.version); most clusters run \(usual)")
      }
      guard member.abilities.isMixed else { return nil }
      return finding(.versionSkew, member, "the peers of its cluster run different releases")
    }
  }

  /// Offset and error as in NTP (RFC 5905, section 8).
  private var clocks: [Finding] {
    let samples = members.compactMap { member -> (member: Member, offset: Double, error: Double)? in
      guard let report = member.report else { return nil }
      let (received, answered) = (
        min(max(0, report.receivedAt), 1e15), min(max(0, report.answeredAt), 1e15)
      )
      let delay = min(max(0, member.elapsed - (answered - received)), member.elapsed)
      return (member, received - askedAt - delay / 2, delay / 2)
    }.sorted { $0.offset < $1.offset }
    guard !samples.isEmpty else { return [] }
    let (low, high) = (samples[(samples.count - 1) / 2], samples[samples.count / 2])
    let median = abs(low.offset) < abs(high.offset) ? low : high
    return samples.compactMap { member, offset, error in
      let difference = offset - median.offset
      guard abs(difference) > clockTolerance + error + median.error else { return nil }
      let seconds = (abs(difference) / 100).rounded() / 10
      return finding(
        .clockOffset, member,
        "its clock is \(seconds) s \(difference > 0 ? "ahead of" : "behind") that of \(median.member.cluster)"
      )
    }
  }

  private var digests: [Finding] {
    var scopes: [String: [(member: Member, digest: String)]] = [:]
    for member in members {
      for (scope, digest) in member.report?.digests ?? [:] {
        scopes[scope, default: []].append((member, digest))
      }
    }
    return scopes.flatMap { scope, holders in
      let usual = Self.mode(holders.map(\.digest))
      return holders.filter { $0.digest != usual }.map {
        finding(.stateDiffers, $0.member, "its state of \(scope) differs from that of other peers")
      }
    }
  }

  /// The most frequent value; of several, the greatest.
  private static func mode(_ values: [String]) -> String? {
    Dictionary(grouping: values) { $0 }.max { ($0.value.count, $0.key) < ($1.value.count, $1.key) }?
      .key
  }
}
