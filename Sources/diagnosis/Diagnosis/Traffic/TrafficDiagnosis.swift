/// Names the side at which connections between clusters fail.
///
/// A connection counts only if it failed in the client's first report and again in its second, and if no other finding
/// explains that.
public struct TrafficDiagnosis: Sendable {
  private struct Key: Hashable {
    var slice: String
    var exporter: String
    var endpoint: String

    init(_ test: ConnectionTest) {
      (slice, exporter, endpoint) = (test.slice, test.exporter, test.endpoint)
    }
  }

  private typealias Test = (client: FleetDiagnosis.Member, test: ConnectionTest)

  /// The findings after which a host's own connections fail.
  private static let stoppers: [FindingCode] = [
    .capabilityMissing, .packetRulesMissing, .sliceNotServed, .routeConflict, .rangeOverlap,
    .gatewayDown,
  ]

  private let clusters: [String: [FleetDiagnosis.Member]]
  private var failed: [Test] = []
  /// The clusters that connected to each port.
  private var passed: [Key: Set<String>] = [:]

  /// Takes the answers to the first question.
  public init(_ members: [FleetDiagnosis.Member]) {
    clusters = Dictionary(grouping: members.filter { $0.report != nil }, by: \.cluster)
    let codes = clusters.mapValues { peers in
      Set(peers.flatMap { $0.report?.findings ?? [] }.compactMap { FindingCode(rawValue: $0.code) })
    }
    for member in members {
      for test in (member.report?.connections ?? []).prefix(TrafficPlan.probeLimit) {
        // Without a peer, the exporter's endpoints may have died since its last report.
        guard test.exporter != member.cluster, let found = codes[test.exporter],
          member.slices.contains(test.slice),
          clusters[test.exporter]?.first?.slices.contains(test.slice) == true
        else { continue }
        if test.error == nil {
          passed[Key(test), default: []].insert(member.cluster)
        } else if found.union(codes[member.cluster] ?? []).isDisjoint(with: Self.stoppers),
          !found.contains(where: { $0.stopsForwarding || $0 == .firewallDropsConnections }),
          !isKnownClosed(test)
        {
          failed.append((member, test))
        }
      }
    }
  }

  private func isKnownClosed(_ test: ConnectionTest) -> Bool {
    (clusters[test.exporter] ?? []).flatMap { $0.report?.findings ?? [] }.contains {
      $0.code == FindingCode.endpointUnreachable.rawValue && $0.object == "service/\(test.service)"
    }
  }

  /// The peers of an exporter that can examine their side: hosts, unless they run an earlier release.
  private func examiners(of exporter: String) -> [String] {
    (clusters[exporter] ?? []).filter { $0.report?.connections != nil }.map(\.node)
  }

  /// The nodes that get the second question; empty if no connection failed.
  public var witnesses: Set<String> {
    Set(failed.flatMap { [$0.client.node] + examiners(of: $0.test.exporter) })
  }

  /// Returns the attributed findings.
  ///
  /// - Parameter answers: those to the second question, keyed by node.
  public func findings(_ answers: [String: TrafficReport]) -> [Finding] {
    let again = answers.mapValues { Set($0.failures.prefix(TrafficPlan.probeLimit).map(Key.init)) }
    let confirmed = failed.filter { again[$0.client.node]?.contains(Key($0.test)) == true }
    var (out, seen): ([String: [Finding]], Set<[String]>) = ([:], [])
    for (_, tests) in Dictionary(grouping: confirmed, by: { Key($0.test) }).sorted(by: {
      ($0.key.slice, $0.key.endpoint) < ($1.key.slice, $1.key.endpoint)
    }) {
      for (cluster, finding) in findings(tests, answers)
      where seen.insert([cluster, finding.code, finding.object]).inserted {
        out[cluster, default: []].append(finding)
      }
    }
    return out.flatMap { cluster, all in all.bounded.map { $0.attributed(to: cluster) } }
  }

  /// Returns the findings about one port, each with its cluster.
  private func findings(_ tests: [Test], _ answers: [String: TrafficReport]) -> [(String, Finding)]
  {
    guard let test = tests.first?.test else { return [] }
    let examiners = examiners(of: test.exporter)
    let served = examiners.flatMap { answers[$0]?.served ?? [] }.first {
      $0.slice == test.slice && $0.endpoint == test.endpoint
    }
    // The endpoint has just gone, or is closed to its own host as well.
    guard examiners.isEmpty || served != nil else { return [] }
    let clients = Set(tests.map(\.client.cluster)).sorted()
    let others = (passed[Key(test)] ?? []).subtracting(clients).sorted()
    let fact =
      "\(clients.joined(separator: ", ")) cannot connect to \(test.service) at \(test.endpoint) "
      + "(\(test.error ?? "")), although the tunnel is up"
    // A server that answers some clusters has a route back.
    let causes: [FindingCode] =
      [.firewallDropsConnections, .firewallDropsForwarding] + (others.isEmpty ? [.noRouteBack] : [])
    if var cause = served?.cause, causes.map(\.rawValue).contains(cause.code) {
      cause.message = "\(fact); \(cause.message)"
      return [(test.exporter, cause)]
    }
    func finding(_ evidence: String) -> Finding {
      Finding(.exportUnreachable, "service/\(test.service)", "\(fact); \(evidence)")
    }
    guard others.isEmpty else {
      let evidence = "it answers \(others.joined(separator: ", "))"
      return clients.map { ($0, finding(evidence)) }
    }
    let evidence =
      (served == nil ? "the endpoint is ready" : "it answers its own host")
      + (clients.count == 1 ? "; the cause can also be in \(clients[0])" : "")
    return [(test.exporter, finding(evidence))]
  }
}
