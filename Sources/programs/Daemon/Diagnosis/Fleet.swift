internal import API
internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Foundation
internal import Host
internal import Membership
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Slices

/// Asks all peers a question for a client of this one, and answers the questions of the others.
final class Fleet: Sendable {
  let examiner: Examiner

  /// A question's body is its name and its parameters, with spaces between. The answer is JSON.
  private enum Question: String { case report, traffic, verify, activity, access, flows }

  private let ownReport = Throttle<PeerReport>()
  private let ownTraffic = Throttle<TrafficReport>()
  private let ownProbes = Throttle<[ProbeResult]>()
  private let ownAccess = Throttle<AccessReport>()
  private let allReports = Throttle<DoctorReport>()
  private let allProbes = Throttle<[ProbeResult]>()
  private let allActivity = Throttle<[Activity]>(interval: .milliseconds(200))

  private var engine: PeerEngine { examiner.engine }

  init(_ examiner: Examiner) {
    self.examiner = examiner
    engine.answerQueries { [weak self] cluster, body in
      let words = String(decoding: body.prefix(1_024), as: UTF8.self).split(separator: " ")
      guard let question = words.first.flatMap({ Question(rawValue: String($0)) }) else {
        return nil
      }
      return await self?.answer(question, words.dropFirst().map(String.init), for: cluster)
    }
  }

  func diagnose(_ request: APIDiagnosisRequest) async throws -> any Encodable & Sendable {
    switch request {
    case .doctor: return await allReports.run { await self.doctor() }
    case .verify: return await allProbes.run { await self.verify() }
    case .activity: return await allActivity.run { await self.activity() }
    case .access: return await access()
    case .flows(let slice, let cluster, let cursor, let filter):
      return try await flows(of: slice, from: cluster, after: cursor, FlowFilter(filter))
    case .probe(let name, let port): return await examiner.probe(name, port: port)
    case .overview(let revision): return await examiner.overview(unless: revision)
    }
  }

  // MARK: Answering

  private func answer(_ question: Question, _ parameters: [String], for reader: String) async
    -> [UInt8]?
  {
    let receivedAt = Double(SystemClock.now.wallMilliseconds)
    let slices = examiner.platform?.view?.slices(of: examiner.cluster) ?? []
    let shared = Set(slices.filter { $0.member(reader) != nil }.map(\.name))
    switch question {
    case .activity: return Self.json(await examiner.activity(in: shared))
    case .flows:
      guard let slice = parameters.first, shared.contains(slice),
        let ledger = examiner.platform?.connections.ledger
      else { return nil }
      let pairs = parameters.dropFirst().map { $0.split(separator: "=") }.filter { $0.count == 2 }
      let query = Dictionary(pairs.map { (String($0[0]), String($0[1])) }) { first, _ in first }
      return Self.json(
        ledger.flows(of: slice, after: query["after"].flatMap { Int64($0) }, FlowFilter(query)))
    case .access:
      var report = await ownAccess.run { await self.examiner.access() }
      report.rules.removeAll { !shared.contains($0.slice) }
      report.refusals.removeAll { !shared.contains($0.slice) }
      return Self.json(report)
    case .verify: return Self.json(await ownProbes.run { await self.examiner.verify() })
    case .traffic:
      guard !shared.isEmpty else { return Self.json(TrafficReport()) }
      var report = await ownTraffic.run { await self.examiner.trafficReport() }
      report.failures.removeAll { !shared.contains($0.slice) }
      report.served.removeAll { !shared.contains($0.slice) }
      return Self.json(report)
    case .report:
      var report = await ownReport.run { await self.examiner.report() }
      report.findings = report.findings.bounded.map {
        reader == examiner.cluster ? $0 : $0.redacted(sharing: shared, of: slices.count)
      }
      report.connections?.removeAll { !shared.contains($0.slice) }
      report.failingCalls = report.failingCalls?.map {
        shared.contains($0.slice) ? $0 : $0.redacted
      }
      // The reader chooses its own addresses, and could scan the ports of this site with them.
      report.failedPaths[FindingCode.gossipTCPBlocked.rawValue]?.removeAll { $0 == reader }
      (report.receivedAt, report.answeredAt) = (
        receivedAt, Double(SystemClock.now.wallMilliseconds)
      )
      return Self.json(report)
    }
  }

  private static func json(_ value: some Encodable) -> [UInt8]? {
    try? Array(JSONEncoder().encode(value))
  }

  // MARK: Asking

  private struct Reply<Value: Sendable>: Sendable {
    var peer: AdmittedPeer
    var value: Value?
    var elapsed: Duration
  }

  /// Asks all peers at once, this one too, and does not wait for those that gossip has given up.
  ///
  /// - Parameters:
  ///   - nodes: the short IDs of the peers to ask; `nil`: all.
  ///   - parameters: returns those for the peer with a short ID.
  private func ask<Value: Decodable & Sendable>(
    _ question: Question, for type: Value.Type, timeout: Duration, only nodes: Set<String>? = nil,
    parameters: @escaping @Sendable (String) -> [String] = { _ in [] }
  ) async -> [Reply<Value>] {
    let start = SystemClock.instant
    let peers = try? await engine.read { peer in
      peer.admitted.values.filter { nodes?.contains($0.id.short) ?? true }.map {
        ($0, peer.membership.state(of: $0.id).isPresent)
      }
    }
    return await (peers ?? []).sorted { ($0.0.cluster, $0.0.id) < ($1.0.cluster, $1.0.id) }
      .concurrentMap {
        [self] peer, isPresent in
        var body: [UInt8]?
        let words = parameters(peer.id.short)
        if peer.id == engine.nodeID {
          body = await answer(question, words, for: peer.cluster)
        } else if isPresent {
          let text = ([question.rawValue] + words).joined(separator: " ")
          body = await engine.query(peer.id, Array(text.utf8), timeout: timeout)
        }
        // The project's own parser bounds the depth.
        let value = body.flatMap {
          (try? JSON(parsing: $0)) == nil
            ? nil : try? JSONDecoder().decode(Value.self, from: Data($0))
        }
        return Reply(peer: peer, value: value, elapsed: SystemClock.instant - start)
      }
  }

  private func doctor() async -> DoctorReport {
    let askedAt = Double(SystemClock.now.wallMilliseconds)
    let replies = await ask(.report, for: PeerReport.self, timeout: .milliseconds(4700))
    let view = await examiner.view()
    let unable = await examiner.clustersUnableToConnect()
    async let examined = examineSilence(of: replies.filter { $0.value == nil }.map(\.peer.id))
    var members = replies.map { reply in
      let record = view.clusters[reply.peer.cluster]
      var member = FleetDiagnosis.Member(
        cluster: reply.peer.cluster, node: reply.peer.id.short, version: record?.info?.version ?? ""
      )
      member.isKubernetes = record?.namespaces != nil
      if let info = record?.info {
        member.addresses = info.peers.first { $0.key == reply.peer.key }?.addresses ?? []
        member.published = info.peers.map(\.abilities)
        member.hasClusterCA =
          info.certificateAuthority(of: reply.peer.key) == info.certificateAuthority
      }
      (member.report, member.elapsed) = (reply.value, reply.elapsed.milliseconds)
      for slice in view.slices(of: member.cluster) {
        member.slices.append(slice.name)
        for gateway in slice.member(member.cluster)?.gateways ?? [] where !gateway.endpoints.isEmpty
        {
          member.gateways[gateway.replica] = gateway.endpoints.map(\.description)
        }
      }
      if unable.contains(member.cluster) {
        member.report?.fail(.gossipTCPBlocked, to: examiner.cluster)
      }
      return member
    }
    let traffic = await examineTraffic(members)
    let silences = await examined
    for (index, reply) in replies.enumerated() {
      guard let found = silences[reply.peer.id] else { continue }
      (members[index].isAlive, members[index].silence) = (found.isAlive, found.silence)
    }
    let fleet = FleetDiagnosis(
      members, askedAt: askedAt, clockTolerance: examiner.configuration.clockWarnOffset.milliseconds
    )
    let state = try? await engine.read { peer in
      // Peers settle the conflicts of their own registers.
      SliceDiagnosis.history(
        conflicts: peer.state.conflicts().filter { $0.scope == .clusterset }.map {
          ($0.path, $0.values.count)
        },
        alarms: peer.state.alarms.map { ($0.subject.short, $0.description) })
        + SliceDiagnosis.signers(SigningCluster.all(in: peer.state))
    }
    let slices =
      SliceDiagnosis.common(view, reachability: examiner.platform?.reachability ?? [:])
      + SliceDiagnosis.spreads(examiner.platform?.spreads ?? [])
    let common = await examiner.grantFindings() + slices + (state ?? [])
    return DoctorReport(
      peers: members.count, answered: members.count { $0.report != nil },
      findings: CallDiagnosis(members, view: view).completing(fleet.findings + traffic) + common,
      hints: Hint.all(members))
  }

  /// Asks both ends of each connection that failed for a second test.
  private func examineTraffic(_ members: [FleetDiagnosis.Member]) async -> [Finding] {
    let diagnosis = TrafficDiagnosis(members)
    guard case let nodes = diagnosis.witnesses, !nodes.isEmpty else { return [] }
    let replies = await ask(.traffic, for: TrafficReport.self, timeout: .seconds(4), only: nodes)
    let answers = replies.compactMap { reply in reply.value.map { (reply.peer.id.short, $0) } }
    return diagnosis.findings(Dictionary(answers) { $1 })
  }

  /// Collects gossip's view of peers that did not answer, and connects to their addresses.
  private func examineSilence(of nodes: [NodeID]) async -> [NodeID: (
    isAlive: Bool, silence: Silence
  )] {
    let contacts = await nodes.prefix(Examiner.probedClusters).concurrentMap { [examiner] in
      await examiner.contact([$0])
    }
    let tolerance = examiner.configuration.clockWarnOffset.milliseconds
    let found = try? await engine.read { peer in
      var out: [NodeID: (isAlive: Bool, silence: Silence)] = [:]
      for (index, node) in nodes.enumerated() {
        let state = peer.membership.state(of: node)
        var silence = Silence()
        silence.addresses = peer.membership.member(node)?.addresses ?? []
        silence.contact = index < contacts.count ? contacts[index] : .notTried
        silence.hasLeft = state == .left
        if let offset = peer.clockOffsets[node], Double(offset.magnitude) > tolerance {
          silence.clockOffset = Int(offset / 1000)
        }
        out[node] = (state == .alive || state == .degraded, silence)
      }
      return out
    }
    return found ?? [:]
  }

  /// Returns the answers of each cluster's peers, ascending by cluster.
  private static func byCluster<Value>(_ replies: [Reply<Value>]) -> [(String, [Value])] {
    Dictionary(grouping: replies, by: \.peer.cluster).sorted { $0.key < $1.key }.map {
      ($0.key, $0.value.compactMap(\.value))
    }
  }

  private func verify() async -> [ProbeResult] {
    async let broken = brokenConnections()
    let replies = await ask(.verify, for: [ProbeResult].self, timeout: .seconds(7))
    let results = Self.byCluster(replies).flatMap { cluster, answers in
      answers.worst?.map { $0.between(cluster, $0.to) }
        ?? [
          ProbeResult("peer", .failed, "the peer did not answer").between(examiner.cluster, cluster)
        ]
    }
    // A firewall fails both `forwarding` and `export`: scripts read either.
    return await results + broken
  }

  /// Returns `doctor`'s findings about exported ports, which probes between gateways do not pass.
  private func brokenConnections() async -> [ProbeResult] {
    guard await examiner.view().clusters.values.contains(where: { $0.namespaces == nil }) else {
      return []
    }
    return await allReports.run { await self.doctor() }.findings.filter {
      FindingCode(rawValue: $0.code)?.breaksConnections == true
    }.map {
      ProbeResult("export", .failed, "\($0.object): \($0.message)").between($0.cluster, $0.cluster)
    }
  }

  private func access() async -> [AccessReport] {
    let replies = await ask(.access, for: AccessReport.self, timeout: .seconds(4))
    let members = await examiner.view().slices(of: examiner.cluster).flatMap(\.members).map(
      \.cluster)
    return Set(members).sorted().map { cluster in
      replies.first { $0.peer.cluster == cluster && $0.value?.cluster == cluster }?.value
        ?? AccessReport(silent: cluster)
    }
  }

  /// Only a member's peer may read a slice, and the other members check that too.
  private func flows(
    of slice: String, from cluster: String?, after cursor: String?, _ filter: FlowFilter
  ) async throws
    -> FlowPage
  {
    for (key, value) in filter.parameters
    where !value.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).allSatisfy({
      NameRules.isLabel(String($0))
    }) {
      throw APIProblem.badRequest("\(key) is not a valid name.")
    }
    guard let known = await examiner.view().slices[slice] else {
      throw APIProblem.notFound(
        "No slice is named \(slice.printable(limit: 63)).", fix: "See `starling get slices`.")
    }
    guard known.member(examiner.cluster) != nil else {
      throw APIProblem(
        code: "notAMember", status: 403, title: "Not a member of the slice",
        detail: "Cluster \(examiner.cluster) may not read the flows of slice \(slice).",
        fix: "Ask a peer of one of its members.")
    }
    let members = Set(known.members.map(\.cluster).filter { cluster ?? $0 == $0 })
    guard !members.isEmpty else {
      throw APIProblem.notFound(
        "Slice \(slice) has no member \((cluster ?? "").printable(limit: 63)).")
    }
    let nodes = try await engine.read {
      Set($0.admitted.values.filter { members.contains($0.cluster) }.map(\.id.short))
    }
    guard nodes.count <= FlowPage.peerLimit else {
      throw APIProblem.badRequest(
        "Slice \(slice) has more than \(FlowPage.peerLimit) peers.",
        fix: "Name one member with --cluster.")
    }
    let positions = FlowPage.positions(in: cursor ?? "")
    let replies = await ask(.flows, for: FlowBuffer.Part.self, timeout: .seconds(2), only: nodes) {
      [slice] + (positions[$0].map { ["after=\($0)"] } ?? [])
        + filter.parameters.map { "\($0.key)=\($0.value)" }
    }
    return FlowPage(
      replies.map { ($0.peer.cluster, $0.peer.id.short, $0.value) }, slice: slice, after: cursor)
  }

  private func activity() async -> [Activity] {
    var out: [Activity] = []
    let replies = await ask(.activity, for: Activity.self, timeout: .seconds(1))
    let known = Set(replies.map(\.peer.cluster))
    for (cluster, answers) in Self.byCluster(replies) {
      guard var activity = Activity(siblings: answers) else { continue }
      activity.cluster = cluster
      activity.down = known.intersection(activity.down).sorted()
      activity.deadTunnels = activity.deadTunnels?.filter { known.contains($0.key) }
      activity.calls = activity.calls.map {
        $0.prefix(RecentCalls.limit).filter { known.contains($0.to) }
      }
      activity.open = activity.open.map {
        $0.prefix(OpenCalls.limit).filter { known.contains($0.to) }
      }
      out.append(activity)
    }
    return out
  }
}
