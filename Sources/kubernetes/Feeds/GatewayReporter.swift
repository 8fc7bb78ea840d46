internal import Base
internal import Foundation
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Nodes
internal import Operator
internal import POSIX
internal import Tunnel
internal import TunnelIO

/// Says in the SliceGateways of one gateway how its tunnels are: at once what changed of their state,
/// and every 15 s the figures.
actor GatewayReporter {
  private let transport: APITransport
  private let pod: String
  private let plan: String
  private let document: String
  private let logger: Logger
  private var told: [String: Told] = [:]
  private var known: [String: SliceGatewayReport] = [:]
  private var statusDate: Date?
  private var planDate: Date?
  private var subject: GatewayPlanFile?
  private var counts: [String: Counts] = [:]
  private var complaint = ""
  private var agentStamp: FileStamp?
  private var lostNodes: [String: [IPAddress]] = [:]
  /// The content of the agent's file, and the time of its writing.
  private var answering: (ranges: [String: Set<IPPrefix>], at: Instant)?

  private struct Told {
    var urgent: [String] = []
    /// When it was reported, or refused.
    var tried = Instant.zero
    var isTaken = false
  }

  /// Bytes of a tunnel at the last report, for rates.
  private struct Counts {
    var sent: Int64
    var received: Int64
    var at: Instant
    var rates: (sent: Int64, received: Int64) = (0, 0)
  }

  /// Between two reports of one slice, however much happens.
  static let pause: Duration = .milliseconds(250)
  static let retry: Duration = .seconds(2)

  init(_ transport: APITransport, _ subject: GatewayFeed.Subject, logger: Logger) {
    self.transport = transport
    pod = subject.pod
    plan = subject.plan
    document = subject.document
    self.logger = logger
  }

  func look() {
    readPlan()
    guard subject != nil else { return }
    let isNew = readStatus()
    readLostNodes()
    tellAgent(isNew: isNew)
  }

  /// The Pod ends: its tunnels do as well.
  func end() async {
    for slice in known.keys {
      known[slice]?.isSilent = true
      silence(slice)
      told[slice]?.tried = .zero
    }
    await tell(SystemClock.now)
  }

  // MARK: What the process says

  private static func date(_ path: String) -> Date? {
    (try? FileManager.default.attributesOfItem(atPath: path))?[.modificationDate] as? Date
  }

  private func readPlan() {
    let date = Self.date(plan)
    guard date != planDate else { return }
    planDate = date
    guard let content = try? Files.read(plan, limit: GatewayPlanFile.limit),
      let file = try? GatewayPlanFile(json: content.bytes)
    else { return }
    subject = file
    let slices = Set(file.plan.slices.map(\.slice))
    known = known.filter { slices.contains($0.key) }
    told = told.filter { slices.contains($0.key) }
    for slice in slices where known[slice] == nil {
      known[slice] = SliceGatewayReport(
        slice: slice, gateway: file.replica, pod: pod, isSilent: true)
    }
  }

  /// Returns true if the tunnels may have changed.
  private func readStatus() -> Bool {
    let path = GatewayStatusFile.path(forPlan: plan)
    guard let date = Self.date(path), abs(date.timeIntervalSinceNow) < PlannedGateway.silence else {
      for slice in known.keys {
        known[slice]?.isSilent = true
        silence(slice)
      }
      return statusDate.take() != nil
    }
    guard date != statusDate else { return false }
    statusDate = date
    guard let content = try? Files.read(path, limit: GatewayStatusFile.limit),
      let (status, failures) = try? GatewayStatusFile.read(content.bytes)
    else { return false }
    let now = SystemClock.now.instant
    // Tunnels that no node can use are useless.
    let agent = NodeStatus.read(forDocument: document) ?? NodeStatus()
    let services = status.exported(by: subject?.cluster ?? "")
    let isNewPlanInForce = known.values.contains { $0.plan != status.plan } && isCurrent(agent)
    let present = Set(status.tunnels.map(Self.key))
    counts = counts.filter { present.contains($0.key) }
    let tunnels = Dictionary(grouping: status.tunnels, by: \.slice)
    for slice in known.keys {
      known[slice]?.isSilent = false
      if known[slice]?.plan == nil || isNewPlanInForce { known[slice]?.plan = status.plan }
      known[slice]?.services = services.filter { $0.slice == slice }
      known[slice]?.failure =
        failures[slice] ?? (agent.problem.isEmpty ? agent.unserved[slice] ?? "" : agent.problem)
      known[slice]?.listen = status.listen.description
      known[slice]?.tunnels = (tunnels[slice] ?? []).map { measured($0, now) }
        .sorted { ($0.remote, $0.replica) < ($1.remote, $1.replica) }
    }
    return true
  }

  private func readLostNodes() {
    let stamp = FileStamp(NodeStatus.path(forDocument: document))
    if exchange(&agentStamp, with: stamp) != stamp || !lostNodes.isEmpty {
      lostNodes = NodeStatus.read(forDocument: document)?.lostNodes ?? [:]
    }
    for slice in known.keys { known[slice]?.lostNodes = lostNodes[slice] ?? [] }
  }

  /// Writes the `AnsweringFile`.
  private func tellAgent(isNew: Bool) {
    let now = SystemClock.instant
    let isDue = answering.map { now - $0.at >= AnsweringFile.interval } ?? true
    guard isNew || isDue else { return }
    let reachable = known.mapValues(\.reachable)
    var ranges = known.mapValues { _ in Set<IPPrefix>() }
    for peer in subject?.plan.peers ?? []
    where reachable[peer.slice]?.contains(peer.cluster) == true {
      ranges[peer.slice]?.formUnion(peer.remoteBlocks)
    }
    guard isDue || ranges != answering?.ranges else { return }
    // Without the file, nodes leave failover to the peers.
    try? Files.replace(
      AnsweringFile.path(forDocument: document), with: AnsweringFile.json(ranges).bytes)
    answering = (ranges, now)
  }

  /// Whether the agent beside the gateway has applied its document, if it has any.
  private func isCurrent(_ agent: NodeStatus) -> Bool {
    guard !agent.document.isEmpty,
      let content = try? Files.read(document, limit: NodeFeed.limit)
    else { return true }
    return agent.document == NodeStatus.digest(ofDocument: content.bytes)
  }

  /// A process that says nothing is not known to carry anything.
  private func silence(_ slice: String) {
    for index in known[slice]?.tunnels.indices ?? 0..<0
    where known[slice]?.tunnels[index].state == .established {
      known[slice]?.tunnels[index].state = .unreachable
    }
  }

  private static func key(_ tunnel: TunnelStatus) -> String {
    "\(tunnel.slice)/\(tunnel.cluster)/\(tunnel.replica)"
  }

  private func measured(_ tunnel: TunnelStatus, _ now: Instant) -> TunnelReport {
    var report = TunnelReport(tunnel)
    let key = Self.key(tunnel)
    let (sent, received) = (
      report.figures[.sentBytes] ?? 0, report.figures[.receivedBytes] ?? 0
    )
    var own = counts[key] ?? Counts(sent: sent, received: received, at: now)
    let milliseconds = (now - own.at).nanoseconds / 1_000_000
    if milliseconds >= 5000 {
      func rate(_ new: Int64, _ old: Int64) -> Int64 {
        Int64(Double(max(0, new - old)) * 8000 / Double(milliseconds))
      }
      own = Counts(
        sent: sent, received: received, at: now,
        rates: (rate(sent, own.sent), rate(received, own.received)))
    }
    counts[key] = own
    report.figures[.transmitBitsPerSecond] = own.rates.sent
    report.figures[.receiveBitsPerSecond] = own.rates.received
    return report
  }

  // MARK: Telling

  func tell(_ now: Now) async {
    for slice in known.keys.sorted() {
      guard var report = known[slice] else { continue }
      let last = told[slice] ?? Told()
      let isNew = !last.isTaken || last.urgent != report.urgent
      let wait =
        last.tried == .zero
        ? .zero : !isNew ? TunnelReports.interval : last.isTaken ? Self.pause : Self.retry
      guard now.instant - last.tried >= wait else { continue }
      report.reported = CivilDate.rfc3339(now.wallMilliseconds)
      var problem = await write(report, now)
      if problem != nil, !report.lostNodes.isEmpty {
        // An earlier CRD refuses that field, and the tunnels still have to be reported.
        var plain = report
        plain.lostNodes = []
        if await write(plain, now) == nil { problem = nil }
      }
      told[slice] = Told(
        urgent: problem == nil ? report.urgent : last.urgent, tried: SystemClock.now.instant,
        isTaken: problem == nil)
      if let problem, problem != complaint {
        logger.warning(
          "cannot report tunnel status", metadata: ["slice": "\(slice)", "error": "\(problem)"])
      }
      complaint = problem ?? ""
    }
  }

  private var conditions: [String: JSON] = [:]

  private func write(_ report: SliceGatewayReport, _ now: Now) async -> String? {
    let name = GatewayWorkloads.reportName(report.slice, Int(report.gateway) ?? 0)
    let status = report.status(over: conditions[report.slice], now: now.wallMilliseconds)
    let object = KubernetesObject(.sliceGateways, ObjectKey(name: name), ["status": status])
    do throws(TransportFailure) {
      let answer = try await transport.send(
        .apply(
          object, .sliceGateways, subresource: "status", manager: SliceGatewayReport.manager),
        timeout: .seconds(5))
      guard answer.isSuccess else { return "\(answer.failure)" }
      conditions[report.slice] = status["conditions"]
      return nil
    } catch {
      return "\(error)"
    }
  }
}
