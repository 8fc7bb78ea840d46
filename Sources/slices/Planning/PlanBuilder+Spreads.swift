internal import Base
internal import Replication
internal import Slices

extension PlanBuilder {
  /// Each entry has its own register, so that edits of different Deployments merge.
  mutating func putSpreads(of manifest: SliceManifest) {
    var stale = Set(source.paths(withPrefix: "slice/\(manifest.name)/spread/", in: .clusterset))
    for spread in manifest.spreads {
      let path = SlicePath.spread(slice: manifest.name, deployment: spread.deployment)
      put(spread, at: path)
      var found = warnings(for: spread, in: manifest)
      if stale.remove(path.text) == nil, found.isEmpty {
        found = [
          "clusters check the Deployment and their consent once this is applied. "
            + "Then see: starling explain spread/\(spread.deployment)"
        ]
      }
      notes += found.map { "spread \(spread.deployment): \($0)" }
    }
    for path in stale.sorted().compactMap(SlicePath.init) { delete(path) }
  }

  /// Clusters report only after they have seen the entry, so a new entry has few warnings.
  private func warnings(for spread: Spread, in manifest: SliceManifest) -> [String] {
    let members = manifest.members.map(\.cluster).sorted().map {
      SpreadShares.Member($0, source.report(of: $0, on: spread.deployment, in: manifest.name))
    }
    let shares = SpreadShares(spread, members: members)
    let status = SpreadStatus(slice: manifest.name, shares, hold: shares.hold)
    var out = warnings(
      on: shares.placed.sorted(), without: .spreads, "cannot scale, so that all counts stay")
    out += status.nonMembers.map { "it names \($0), which is not a member" }
    let namespace = spread.deployment.namespace
    let homes = manifest.members.count {
      shares.placed.contains($0.cluster)
        && ($0.namespaces.contains(namespace) || $0.namespaces == [SliceMember.everyNamespace])
    }
    let most = homes * spread.perCluster.upperBound
    if shares.placed.isEmpty {
      out.append(status.message)
    } else if homes == 0 {
      out.append("none of its clusters lists the namespace \(namespace)")
    } else if most < spread.replicas {
      out.append("counts stay: perCluster.max allows \(most) of \(spread.replicas) replicas")
    } else if case .capsTooLow = shares.hold {
      out.append(status.message)
    } else {
      for member in members where member.report.map({ $0.state != .scaling }) == true {
        if let obstacle = status.obstacle(of: member) {
          out.append("\(member.cluster): \(obstacle.text)")
        }
      }
    }
    let least = shares.placed.count * spread.perCluster.lowerBound
    if least > spread.replicas {
      out.append("perCluster.min adds up to \(least), more than \(spread.replicas) replicas")
    }
    return out
  }
}
