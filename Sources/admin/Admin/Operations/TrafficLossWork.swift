internal import API
internal import Planning
internal import Slices

extension PeerClient {
  /// Returns the plan with the services whose traffic it can end.
  public func assess(_ plan: ChangePlan, on snapshot: RegisterSnapshot) async -> ChangePlan {
    var plan = plan
    plan.trafficLoss = await trafficLoss(
      in: plan.slices.filter { !$0.isEmpty }.map(\.slice), by: plan.writes, on: snapshot)
    return plan
  }

  /// The services come from the snapshot. A peer that cannot add counters to them does not stop the change.
  func trafficLoss(
    in slices: [String], by writes: [RegisterWrite], on snapshot: RegisterSnapshot
  ) async -> [TrafficLossReport] {
    let losses = TrafficLoss.of(slices, by: writes, in: snapshot.table)
    var cluster: String?
    if losses.contains(where: \.services.isEmpty) {
      cluster = try? await get("/v1/status", as: APIStatus.self).cluster
    }
    var bytes: [String: UInt64] = [:]
    if !losses.allSatisfy(\.services.isEmpty) { bytes = await serviceBytes() }
    return losses.map { loss in
      let isKnown = !loss.services.isEmpty || cluster.map(loss.members.contains) == true
      return TrafficLossReport(loss, known: isKnown, bytes: bytes)
    }
  }

  /// The counters of an element of `GET /v1/activity`, which release 0.1.0 does not have.
  private struct Counters: Decodable, Sendable {
    var received: [String: UInt64]
    var sent: [String: UInt64]
  }

  private func serviceBytes() async -> [String: UInt64] {
    var sums: [String: UInt64] = [:]
    for counters in (try? await get("/v1/activity", as: [Counters].self)) ?? [] {
      for part in [counters.received, counters.sent] {
        sums.merge(part) { sum, bytes in sum > .max - bytes ? .max : sum + bytes }
      }
    }
    return sums
  }
}
