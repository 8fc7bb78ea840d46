import Base
import Foundation
internal import POSIX
import Tunnel
import TunnelIO

/// Keeps a gateway at what its plan says, and says beside the plan how it is.
final class PlanKeeper {
  private let path: String
  private let gateway: Gateway
  private let who: Who
  private var mark: FileStamp?
  private var servicesMark: FileStamp?
  private var complaint = ""
  private var nextCheck = Instant.zero
  /// Until then each turn writes the status: `apply --wait` waits for the new tunnels.
  private var eagerUntil = Instant.zero
  /// Until then no turn writes it: the status of thousands of tunnels takes a while.
  private var restsUntil = Instant.zero
  private var isStatusDue = false
  private var plan = GatewayPlan()
  private var digest = ""
  /// What the cluster exports, where the plan does not say it.
  private var services: [TunnelServiceConfig] = []
  /// By slice, why it is not served.
  private(set) var failures: [String: String] = [:]

  /// How often the plan is looked at (one `stat`), and how often the status is written.
  static let interval: TimeInterval = 0.1
  private static let statusInterval: Duration = .seconds(1)
  private static let eagerTime: Duration = .seconds(5)

  private struct Who: Equatable {
    var cluster: String
    var replica: String
    var listen: IPEndpoint
    var staticKey: [UInt8]

    init(_ file: GatewayPlanFile) {
      (cluster, replica) = (file.cluster, file.replica)
      (listen, staticKey) = (file.listen, file.staticKey)
    }
  }

  /// - Parameter mark: of the plan, from before `file` was read: what replaces it meanwhile is a change.
  init(path: String, mark: FileStamp?, file: GatewayPlanFile, gateway: Gateway) {
    self.path = path
    self.gateway = gateway
    who = Who(file)
    self.mark = mark
  }

  func apply(_ file: GatewayPlanFile, digest: String) {
    self.digest = digest
    if file.plan.peers != plan.peers { eagerUntil = SystemClock.now.instant + Self.eagerTime }
    plan = file.plan
    lookAtServices()
    apply()
    writeStatus()
  }

  private func apply() {
    var plan = plan
    plan.services += services
    failures = gateway.apply(plan)
  }

  /// A turn without a signal.
  ///
  /// - Parameter isUrgent: true if a cluster has become reachable or unreachable. Failover waits for the status.
  func look(isUrgent: Bool) {
    isStatusDue = isStatusDue || isUrgent
    let now = FileStamp(path)
    if now != mark {
      mark = now
      if now != nil { reload() }
    }
    let time = SystemClock.now.instant
    guard time >= restsUntil else { return }
    guard time >= nextCheck else {
      if time < eagerUntil || isStatusDue { writeStatus() }
      return
    }
    nextCheck = time + Self.statusInterval
    // What failed for a reason of this machine may work by now.
    if lookAtServices() || !failures.isEmpty { apply() }
    gateway.look()
    writeStatus()
  }

  /// - Returns: whether the plan changed. A deleted file changes nothing.
  @discardableResult
  private func lookAtServices() -> Bool {
    let path = GatewayServicesFile.path(forPlan: path)
    guard let now = FileStamp(path), now != servicesMark else { return false }
    servicesMark = now
    do {
      services = try GatewayServicesFile.read(
        try PlanReader.bytes(path, limit: GatewayServicesFile.limit), cluster: who.cluster)
      return true
    } catch {
      // The counted services stay.
      StarlingGateway.complain("\(path): \(error)")
      return false
    }
  }

  func reload() {
    do {
      let (file, digest) = try PlanReader.read(path)
      guard Who(file) == who else {
        throw GatewayError.refused(
          "\(path): the plan now has another gateway, port or key; restart this process")
      }
      complaint = ""
      apply(file, digest: digest)
    } catch {
      // The current plan stays in force.
      if "\(error)" != complaint { StarlingGateway.complain("\(error)") }
      complaint = "\(error)"
    }
  }

  private func writeStatus() {
    let start = SystemClock.instant
    defer { restsUntil = start + min((SystemClock.instant - start) * 10, Self.statusInterval * 2) }
    isStatusDue = false
    var status = gateway.status()
    status.plan = digest
    let text = GatewayStatusFile.json(status, failures: failures)
    // Replaced whole: a reader sees all of one or of the other.
    try? Data(text).write(
      to: URL(fileURLWithPath: GatewayStatusFile.path(forPlan: path)), options: .atomic)
  }

  func removeStatus() {
    try? FileManager.default.removeItem(atPath: GatewayStatusFile.path(forPlan: path))
  }
}
