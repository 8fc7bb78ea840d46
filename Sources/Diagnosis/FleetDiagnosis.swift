/// Compares the reports of all peers. A path that fails has two ends, and only the comparison shows which one is at fault.
public struct FleetDiagnosis: Sendable {
  /// An admitted peer and its answer.
  public struct Member: Sendable {
    public var cluster: String
    /// The short form of its node ID.
    public var node: String
    public var version: String
    /// Whether gossip considers it alive.
    public var isAlive = true
    public var isKubernetes = false
    /// The slices of its cluster, by the signed state.
    public var slices: [String] = []
    public var report: PeerReport?
    /// The time from the question to its answer, in milliseconds.
    public var elapsed = 0.0

    public init(cluster: String, node: String, version: String) {
      (self.cluster, self.node, self.version) = (cluster, node, version)
    }
  }

  private let members: [Member]
  private let askedAt: Double
  private let clockTolerance: Double

  /// Takes the answers to one question.
  ///
  /// - Parameters:
  ///   - askedAt: by the asking peer's clock, in milliseconds since 1970.
  ///   - clockTolerance: in milliseconds.
  public init(_ members: [Member], askedAt: Double, clockTolerance: Double) {
    (self.members, self.askedAt, self.clockTolerance) = (members, askedAt, clockTolerance)
  }

  public var findings: [Finding] {
    let own = members.flatMap { member in
      (member.report?.findings.bounded ?? []).filter { finding in
        let code = FindingCode(rawValue: finding.code)
        // That cure must not make a cluster a member.
        return code == .namespaceNotInSlice
          ? (member.slices + [""]).contains(finding.arguments.first ?? "") : code?.isCommon != true
      }.map { $0.attributed(to: member.cluster) }
    }
    let paths = [
      failures(.gossipUDPBlocked, "UDP does not pass to or from"),
      failures(.gossipTCPBlocked, "no TCP connection arrives from"),
      failures(.tunnelDown, "no tunnel answers to or from"),
      failures(.tunnelDetour, "tunnels use TCP or a relay to reach"),
      failures(.pathMTULow, "large datagrams do not pass to or from"),
    ]
    return Array(([own, silent, versions, clocks, digests] + paths).joined())
  }

  private func finding(
    _ code: FindingCode, _ member: Member, _ message: String, _ arguments: [String] = []
  ) -> Finding {
    Finding(code, "peer/\(member.node)", message, arguments: arguments).attributed(
      to: member.cluster)
  }

  private var silent: [Finding] {
    let isAlone = members.count { $0.report != nil } == 1
    let doubt =
      isAlone ? "; no other peer did, so the asked peer may be the one that is cut off" : ""
    return members.filter { $0.report == nil }.map {
      if $0.isAlive, $0.version == "0.1.0" {
        return finding(.versionSkew, $0, "runs 0.1.0, which reports no findings")
      }
      return finding(
        .peerUnreachable, $0, "it did not answer\(doubt)",
        $0.isKubernetes ? ["kubernetes"] : [])
    }
  }

  private var versions: [Finding] {
    let answering = members.filter { $0.report != nil }
    guard let usual = Self.mode(answering.map(\.version)) else { return [] }
    return answering.filter { $0.version != usual }.map {
      finding(.versionSkew, $0, "runs \($0.version); most peers run \(usual)")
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

  /// Names few clusters that explain all failed paths: a greedy vertex cover.
  private func failures(_ code: FindingCode, _ text: String) -> [Finding] {
    let isTunnel = code != .gossipUDPBlocked && code != .gossipTCPBlocked
    let stoppers = [FindingCode.gatewayDown, .sliceNotServed, .capabilityMissing].map(\.rawValue)
    var reports: [String: PeerReport] = [:]
    for member in members {
      // A silent peer and a stopped gateway have a finding already, which explains their paths.
      guard let report = member.report, !report.usesProxy || code == .tunnelDown,
        !isTunnel || !report.findings.contains(where: { stoppers.contains($0.code) })
      else { continue }
      reports[member.cluster] = report
    }
    var (others, callers): ([String: Set<String>], [String: Set<String>]) = ([:], [:])
    for member in members where reports[member.cluster] != nil {
      for target in member.report?.failedPaths[code.rawValue] ?? [] where reports[target] != nil {
        others[target, default: []].insert(member.cluster)
        others[member.cluster, default: []].insert(target)
        callers[target, default: []].insert(member.cluster)
      }
    }
    let isTCP = code == .gossipTCPBlocked
    func weight(_ cluster: String) -> (Int, Int, Int, String) {
      (
        others[cluster]?.count ?? 0, isTCP ? callers[cluster]?.count ?? 0 : 0,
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
      let doubt = ends.count == 1 ? "; the cause can also be there" : ""
      out.append(
        Finding(
          code, "port/\(port)",
          "\(isOutgoing ? "it cannot connect to" : text) \(ends.joined(separator: ", "))\(doubt)",
          arguments: [isTCP ? "tcp" : "udp", "\(port)"]
            + report.inputChains.prefix(isOutgoing ? 0 : 24)
        ).attributed(to: cluster))
    }
    return out
  }
}
