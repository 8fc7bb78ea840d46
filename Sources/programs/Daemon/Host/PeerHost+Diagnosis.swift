public import API
internal import Base
internal import Connections
internal import Diagnosis
internal import DiagnosisIO
internal import Host
internal import Identity
internal import POSIX
internal import Peer
internal import PeerIO

extension PeerHost {
  public func diagnose(_ request: APIDiagnosisRequest) async throws -> any Encodable & Sendable {
    if request == .doctor, case let status = try await status(), status.phase != .joined {
      if status.phase == .removed, let lost = try? await fleet().examiner.lostState() {
        return PeerDiagnosis.report(of: lost, cluster: status.cluster)
      }
      return PeerDiagnosis.notJoined(
        node: key.nodeID.short, cluster: status.cluster, reason: status.detail)
    }
    return try await fleet().diagnose(request)
  }

  public func takeCounts(_ body: [UInt8]) async throws {
    guard let json = try? JSON(parsing: body) else {
      throw APIProblem.badRequest("The body is not JSON.")
    }
    guard await current?.platform?.take(NodeReport(json)) == true else {
      throw APIProblem(
        code: "unknownNode", status: 403, title: "Not a node of this cluster",
        detail: "No NodeNetwork has the key of this secret.")
    }
  }

  func fleet() throws -> Fleet {
    _ = try joinedEngine()
    guard let fleet = current?.fleet else { throw APIProblem.unavailable("The peer is starting.") }
    return fleet
  }

  func startDiagnosis(_ joined: inout Joined) {
    let examiner = Examiner(
      configuration: configuration, engine: joined.engine, platform: joined.platform,
      startedAt: started.wallMilliseconds,
      stateCopyProblem: { [weak self] in self?.stateCopyProblem.map { "\($0.detail) \($0.fix)" } },
      stateCopyLevel: { [weak self] in self?.current?.stateVault?.level })
    let traces = configuration.tracesURL.map {
      TraceExporter(url: $0, cluster: examiner.cluster, logger: logger)
    }
    (joined.fleet, joined.metrics, joined.traces) = (
      Fleet(examiner), FleetMetrics(examiner, registry), traces
    )
    let delays = registry.histogram(
      "starling_change_in_force_seconds",
      help: "Time from an admin's push until the change has taken effect here.")
    joined.engine.observeInForce { change in
      guard let end = change.inForceAt else { return }
      delays.record(Double(end - change.pushedAt) / 1000)
      traces?.export("replicate", of: change.id, from: change.pushedAt, to: change.receivedAt)
      traces?.export("enforce", of: change.id, from: change.receivedAt, to: end)
    }
  }

  /// The peer that received a push writes the root span of its trace.
  func trace(_ answer: APIPushAnswer, _ engine: PeerEngine) async {
    guard let traces = current?.traces else { return }
    let accepted = Set(answer.results.filter { $0.outcome == .accepted }.compactMap(\.id))
    for change in await engine.recentChanges().list where accepted.contains(change.id) {
      traces.export(
        "apply", of: change.id, isRoot: true, from: change.pushedAt,
        to: SystemClock.now.wallMilliseconds)
    }
  }
}
