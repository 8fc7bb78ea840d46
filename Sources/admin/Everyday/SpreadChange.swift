package import Admin
internal import Base
internal import Planning
internal import Replication
package import Slices

/// `starling spread` and `starling delete spread`. Settings that are `nil` or empty keep their value.
package struct SpreadChange: Sendable {
  package let deployment: DeploymentName
  /// `nil`: the one that has the spread, or else the namespace.
  package var slice: String?
  package var replicas: Int?
  /// The clusters that fill up first, in this order.
  package var preferred: [String] = []
  package var weights: [String: Int] = [:]
  /// The least number of replicas in each cluster.
  package var minimum: Int?
  package var lostAfter: TimeSpan?
  package var pendingAfter: TimeSpan?
  package var shrinkAfter: TimeSpan?
  private let session: AdminSession

  package init(_ deployment: DeploymentName, _ session: AdminSession) {
    (self.deployment, self.session) = (deployment, session)
  }

  /// Prints the slice's manifest with the spread.
  package func print() async throws {
    let (slice, snapshot) = try await changedSlice()
    _ = try SliceWork.plan(slice, snapshot)
    session.print(
      "\(lines: ManifestFile.text(slice, base: snapshot.base(ofSlice: slice.name).hex))")
  }

  /// Gives the consent of these clusters, and sends the spread. In the other order, the cluster that consents first would
  /// start all replicas.
  ///
  /// - Parameter cap: see `SpreadConsent.give`.
  package func run(_ request: ChangeRequest, contexts: [String], cap: Int?) async throws {
    var consents: [SpreadConsent] = []
    for site in try ContextCluster.all(contexts, session) {
      consents.append(try await SpreadConsent(to: deployment, in: site))
    }
    let slice = try await changedSlice().slice
    let total = slice.spreads.first { $0.deployment == deployment }?.replicas ?? 0
    for context in contexts where session.options.preview != nil {
      session.note("it would also let the peer of \(context) scale \(deployment)")
    }
    try await session.change(
      request,
      prepare: { [consents] in
        for consent in consents { try await consent.give(cap: cap, total: total) }
      },
      plan: { snapshot throws(AdminError) in
        try SliceWork.plan(try changed(try SliceWork.manifest(slice.name, snapshot)), snapshot)
      })
    session.note("`starling describe spread \(deployment)` shows the share of each cluster")
  }

  /// Deletes the spread. The Deployments keep their counts.
  package func delete(_ request: ChangeRequest, ignoresAbsent: Bool) async throws {
    try await session.change(request) { snapshot throws(AdminError) in
      guard let name = try holder(in: snapshot) else {
        if ignoresAbsent {
          return ChangePlan(gone: snapshot.slicePaths(endingIn: "/spread/\(deployment)"))
        }
        throw AdminError(
          .failed, "spread \(deployment) not found", fix: "See `starling get spreads`.")
      }
      var manifest = try SliceWork.manifest(name, snapshot)
      manifest.spreads.removeAll { $0.deployment == deployment }
      return try SliceWork.plan(manifest, snapshot)
    }
  }

  /// Returns the slice that has the spread now.
  private func holder(in snapshot: RegisterSnapshot) throws(AdminError) -> String? {
    let names = SlicePath.sliceNames(in: snapshot.table).filter {
      slice ?? $0 == $0 && snapshot.table.value("slice/\($0)/spread/\(deployment)") != nil
    }
    guard names.count < 2 else {
      throw .usage(
        "the slices \(names.joined(separator: " and ")) each have a spread \(deployment)",
        fix: "Change one with `starling edit slice NAME`.")
    }
    return names.first
  }

  private func changedSlice() async throws -> (slice: SliceManifest, snapshot: RegisterSnapshot) {
    try await session.withPeer { client in
      let snapshot = try await session.signingState(client).snapshot
      var name = try slice ?? holder(in: snapshot)
      if name == nil {
        name = try await SliceChoice.slice(of: deployment.namespace, wanted: nil, client)
      }
      return (try changed(try SliceWork.manifest(name ?? "", snapshot)), snapshot)
    }
  }

  private func changed(_ manifest: SliceManifest) throws(AdminError) -> SliceManifest {
    let members = manifest.members.map(\.cluster)
    if let stranger = (preferred + weights.keys.sorted()).first(where: { !members.contains($0) }) {
      throw .usage(
        "\"\(stranger)\" is not a member of slice \(manifest.name)",
        fix: "Members: \(members.joined(separator: ", ")).")
    }
    let present = manifest.spreads.first { $0.deployment == deployment }
    guard var spread = present ?? replicas.map({ Spread(deployment, replicas: $0) }) else {
      throw .usage("a new spread needs --replicas")
    }
    spread.replicas = replicas ?? spread.replicas
    if !preferred.isEmpty {
      (spread.order, spread.weights) = (preferred.map { .cluster($0) } + [.rest], [:])
    }
    if !weights.isEmpty { (spread.order, spread.weights) = ([.rest], weights) }
    if let minimum {
      guard (0...spread.perCluster.upperBound).contains(minimum) else {
        throw .usage("--min has to be 0 to \(spread.perCluster.upperBound)")
      }
      spread.perCluster = minimum...spread.perCluster.upperBound
    }
    spread.lostAfter = lostAfter ?? spread.lostAfter
    spread.pendingAfter = pendingAfter ?? spread.pendingAfter
    spread.shrinkAfter = shrinkAfter ?? spread.shrinkAfter
    var out = manifest
    out.spreads = (out.spreads.filter { $0.deployment != deployment } + [spread]).sorted {
      $0.deployment < $1.deployment
    }
    return out
  }
}
