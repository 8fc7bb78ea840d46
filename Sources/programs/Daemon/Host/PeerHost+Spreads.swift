public import API
internal import Slices

extension PeerHost {
  public func spreads() async throws -> [APISpread] {
    _ = try joinedEngine()
    return (current?.platform?.spreads ?? []).map { status in
      let clusters = status.shares.members.map { member in
        var out = APISpread.Cluster(
          name: member.cluster, state: status.state(of: member),
          share: status.share(of: member))
        if let report = member.report, ![.noRole, .notInSlice].contains(report.state) {
          (out.replicas, out.ready) = (report.replicas, report.ready)
        }
        out.cap = member.report.flatMap { $0.state == .scaling ? $0.cap : nil }
        out.ceiling = member.report?.ceiling
        return out
      }
      return APISpread(
        slice: status.slice, deployment: "\(status.spread.deployment)",
        replicas: status.spread.replicas, ready: status.ready, state: status.reason.rawValue,
        detail: status.message, clusters: clusters)
    }
  }
}
