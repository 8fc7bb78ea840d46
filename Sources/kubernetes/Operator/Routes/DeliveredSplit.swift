internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Computes the shares that clients get from the EndpointSlices and the diversions that were planned for them. The tools
/// show these, and not the policy's.
struct DeliveredSplit {
  let selection: EndpointSelection
  let cluster: String
  /// The number of this cluster's endpoints among which kube-proxy or DNS chooses.
  var own: Int
  /// Whether it also has the selected endpoints of other clusters.
  var listsRemote: Bool
  /// The number of gateways that it has in their place; `nil` if clients call the endpoints.
  var gateways: Int?
  /// The share that nodes divert to other clusters before that.
  var permille = 0
  /// Whether nodes and gateways have the weights of other clusters.
  var hasWeights: Bool

  var split: TrafficSplit {
    let remote = selection.shares.filter { $0.cluster != cluster }
    let load: (EndpointSelection.Share) -> Double = {
      Double($0.count) * (hasWeights ? $0.weight : 1)
    }
    let (total, count) = (remote.reduce(0) { $0 + load($1) }, remote.reduce(0) { $0 + $1.count })
    let listed = listsRemote && count > 0 ? gateways ?? count : 0
    let diverted = Double(permille) / 1_000
    let each = own + listed == 0 ? 0 : (1 - diverted) / Double(own + listed)
    var parts = selection.wantedSplit.parts.compactMap { wanted -> TrafficSplit.Part? in
      guard let share = remote.first(where: { $0.cluster == wanted.cluster }) else {
        return wanted.cluster == cluster ? localPart(each * Double(own), wanted.reason) : wanted
      }
      let ours = load(share) / total
      let proxied = Double(listed) * (gateways == nil ? Double(share.count) / Double(count) : ours)
      let fraction = diverted * ours + each * proxied
      return fraction > 0
        ? .init(cluster: share.cluster, fraction: fraction, reason: share.reason) : nil
    }
    if !parts.contains(where: { $0.cluster == cluster }),
      let part = localPart(
        each * Double(own), remote.isEmpty ? "local, no other cluster serves" : Self.stays)
    {
      parts.insert(part, at: 0)
    }
    return TrafficSplit(parts)
  }

  private static let stays = "local, against the policy"

  private func localPart(_ fraction: Double, _ reason: String) -> TrafficSplit.Part? {
    fraction > 0 ? .init(cluster: cluster, fraction: fraction, reason: reason) : nil
  }
}

extension ServiceRoutes {
  /// Sets `split`, and that of the ordinary name. Call it when the gateways' imports are known.
  mutating func deliver(_ borrower: Borrower?, _ reader: ServiceReader) {
    guard let overall else { return }
    let gateways = gatewayImports.first.map { item in
      let found = reader[\.gatewayTargets, item.key] ?? []
      return max(found.count { $0.address.family == .v4 }, found.count { $0.address.family == .v6 })
    }
    let hasWeights = reader.translation != nil
    split =
      DeliveredSplit(
        selection: overall, cluster: reader.cluster,
        own: overall.shares.first { $0.cluster == reader.cluster }?.count ?? 0, listsRemote: true,
        gateways: gateways, hasWeights: hasWeights
      ).split
    guard let borrower, var delivered = delivered(to: borrower, hasWeights: hasWeights) else {
      return
    }
    delivered.gateways = gateways
    if borrower.platform.divertsClients, let route = ordinary?.mainRoute {
      let rule = diversions.filter { !$0.isHandover || $0.rule.servesAfterProxy }.map(\.rule).first
      {
        ($0.clusterIP.port, $0.transport) == (route.port.port, route.port.transport)
      }
      delivered.permille = rule?.permille ?? 0
    }
    ordinary?.split = delivered.split
  }

  /// Returns what the clients of the ordinary name get without diversions.
  private func delivered(to borrower: Borrower, hasWeights: Bool) -> DeliveredSplit? {
    let (rules, cluster) = (borrower.delivery.rules, borrower.reader.cluster)
    func count(_ addresses: [IPAddress]) -> Int {
      max(addresses.count { $0.family == .v4 }, addresses.count { $0.family == .v6 })
    }
    switch rules.chooser {
    case .nobody: return nil
    case .dns:
      let own = borrower.endpoints.filter { $0.ready && !$0.isTerminating }.map(\.address)
      return ordinary?.selection.map {
        DeliveredSplit(
          selection: $0, cluster: cluster, own: count(own), listsRemote: true, hasWeights: false)
      }
    case .proxy:
      guard let route = ordinary?.mainRoute, let index = borrower.ports.firstIndex(of: route.port)
      else { return nil }
      let pods = borrower.pods[index]
      let isHidden = rules.readers == .meshes && !borrower.platform.hasMesh
      let listsRemote =
        rules.selected[pods.state] == .ready && !isHidden
        && route.selection.clusters.contains { $0 != cluster }
      // kube-proxy uses terminating Pods only while it has no ready endpoint.
      let own = pods.state == .terminating && listsRemote ? 0 : count(pods.targets.map(\.address))
      return DeliveredSplit(
        selection: route.selection, cluster: cluster, own: own, listsRemote: listsRemote,
        hasWeights: hasWeights)
    }
  }

  /// Returns a warning if clients of the ordinary name stay with ready Pods that the policy takes them from.
  func policyWarnings(_ borrower: Borrower) -> [EventRecorder.Statement] {
    let (cluster, service) = (borrower.reader.cluster, borrower.imported.service)
    guard borrower.endpoints.contains(where: { $0.ready && !$0.isTerminating }),
      let undiverted = delivered(to: borrower, hasWeights: false),
      undiverted.selection.excludesLocal || !undiverted.selection.shares.isEmpty
    else { return [] }
    let note: String
    if let obstacle = borrower.platform.obstacle(for: borrower.service, borrower.reader) {
      // Rounding to whole endpoints does not count.
      let selection = undiverted.selection
      let allowed = max(selection.evenSplit[cluster], selection.wantedSplit[cluster])
      guard undiverted.split[cluster] > allowed + 0.01 else { return [] }
      note = obstacle.warning(about: service, in: cluster)
    } else if undiverted.selection.excludesLocal, !borrower.reader.allAgentsReport {
      note =
        "a node agent or the CRDs are of an earlier release, so clients can reach the local Pods that the order "
        + "leaves out. Finish the upgrade, or let them call \(service.clustersetName)"
    } else {
      return []
    }
    return [
      .init(
        borrower.service.object, .services, isWarning: true, reason: .policyNotApplied, note: note)
    ]
  }
}

extension OrdinaryRoutes {
  /// The route of the first port that another cluster exports, or else of the first port.
  fileprivate var mainRoute: Route? { routes.first { !$0.offers.isEmpty } ?? routes.first }
}
