public import Base
internal import Replication
public import Slices

extension PlanRules {
  /// A member that ignores a primary would go on taking writes. An entry that is in force blocks no other change.
  func checkPrimaries() {
    let signed = CurrentSlice.primaries(of: manifest.name, in: source)
    let (before, members) = (Set(signed.map(\.service)), manifest.members.map(\.cluster))
    for old in signed where current.members[old.cluster] != nil && !members.contains(old.cluster) {
      errors.add(
        "spec.members",
        "\(old.cluster) is the primary of \(old.service); run starling switch \(old.service) first")
    }
    var slice = SliceView(name: manifest.name, network: manifest.network)
    slice.dns = manifest.dns
    for (index, primary) in manifest.traffic.primaries.enumerated() {
      let (path, isNew) = ("spec.traffic.primaries[\(index)]", !before.contains(primary.service))
      // `switch` moves the names of a removed cluster one at a time.
      let isSigned = signed.contains {
        ($0.service, $0.cluster) == (primary.service, primary.cluster)
      }
      if !members.contains(primary.cluster), !isSigned {
        errors.add(
          "\(path).cluster", "\(primary.cluster) is not a member; switch \(primary.service) to one",
          allowed: members.prefix(16).joined(separator: ", "))
      }
      // The records name the holder only by its name, so a new cluster would open the service with whatever data it has.
      if isSigned, members.contains(primary.cluster), current.members[primary.cluster] == nil {
        errors.add(
          "spec.members",
          "\(primary.cluster) was removed as the primary of \(primary.service); first run starling switch \(primary.service) --to CLUSTER --force, or starling export \(primary.service) --active-active"
        )
      }
      if manifest.network.overlay == .none {
        errors.add(path, "a slice with overlay none cannot close a service")
      }
      for cluster in members {
        if isNew || current.members[cluster] == nil, let lack = lackOfPrimaries(in: cluster) {
          errors.add(path, "\(cluster) \(lack)")
        }
        let export = SlicePath.export(
          slice: manifest.name, cluster: cluster, service: primary.service)
        guard isNew, manifest.network.overlay != .none,
          let value = source.value(export.text, in: .slice(manifest.name)),
          let obstacle = (try? ServiceExport.read(value)).flatMap(slice.obstacleToClosing)
        else { continue }
        errors.add(
          path,
          "\(cluster) cannot keep its own clients from \(primary.service), because \(obstacle)")
      }
    }
  }

  private func lackOfPrimaries(in cluster: String) -> String? {
    let lack = "ignores traffic.primaries"
    guard
      let abilities = ClusterAbilities(record: source.value(SlicePath.clusterInfo(cluster).text))
    else { return "has not joined, and may run a release that \(lack); let it join first" }
    if let warning = abilities.warning(without: .primaries, lack) {
      return "\(warning); upgrade it first"
    }
    return ClusterNodes(of: cluster, in: source).lacksResets
      ? "has node agents or CRDs of an earlier release, which \(lack); upgrade them first" : nil
  }
}

extension CurrentSlice {
  static func primaries(of slice: String, in source: some RegisterSource) -> [SlicePrimary] {
    source.value(SlicePath.section(slice, .traffic).text).flatMap { try? SliceTraffic.read($0) }?
      .primaries ?? []
  }
}

extension SliceManifest {
  /// Adds the signed primaries that the manifest leaves out. Without its entry, a member that joins later would serve
  /// the name too.
  func keepingPrimaries(in source: some RegisterSource) -> SliceManifest {
    var out = self
    out.traffic.primaries += CurrentSlice.primaries(of: name, in: source).filter { old in
      !traffic.primaries.contains { $0.service == old.service }
    }
    return out
  }
}

extension PlanBuilder {
  /// Says what a manifest does to the primaries, which its changed fields do not show.
  ///
  /// - Parameter manifest: without the entries that it keeps.
  mutating func notePrimaries(of manifest: SliceManifest) {
    for old in CurrentSlice.primaries(of: manifest.name, in: source) {
      guard let new = manifest.traffic.primaries.first(where: { $0.service == old.service }) else {
        notes.append(SlicePlan.keepsPrimary(old.service))
        continue
      }
      if new.isPaused, !old.isPaused {
        notes.append("no cluster serves \(old.service) until the switch to \(new.cluster) ends")
      }
      guard new.cluster != old.cluster, !new.isPaused else { continue }
      notes.append(
        "\(old.service) switches from \(old.cluster) to \(new.cluster) without a pause for the promotion of a database"
      )
    }
  }
}

extension SlicePlan {
  fileprivate static func keepsPrimary(_ service: ServiceName) -> String {
    "\(service) keeps its primary; to let all clusters serve it: starling export \(service) --active-active"
  }

  /// Creates a plan without changes, for `setOrder`.
  public init(slice: String) { self.init(slice: slice, writes: [], changes: [], notes: []) }

  /// Adds the write of a register that is not part of the manifest; `nil` deletes it.
  public mutating func setOrder(_ value: Value?, at path: SlicePath, in source: some RegisterSource)
  {
    guard let change = PlanChange(path: path.text, old: source.value(path.text), new: value) else {
      return
    }
    changes.append(change)
    writes.append(RegisterWrite(path: path.text, value: value))
  }

  /// Adds a `Takeover`.
  ///
  /// - Parameters:
  ///   - cluster: `nil` lets all clusters serve, and removes the entry.
  ///   - now: in milliseconds since 1970. It is above the epochs that this peer has not heard of.
  public mutating func takeOver(
    _ service: ServiceName, for cluster: String?, after state: PrimaryState, now: UInt64,
    in source: some RegisterSource
  ) {
    let epoch = max(Int64(clamping: now), state.plausible(at: now).epoch + 1)
    setOrder(
      Takeover(epoch: epoch, cluster: cluster).value(),
      at: .takeover(slice: slice, service: service), in: source)
    guard cluster == nil else { return }
    let path = SlicePath.section(slice, .traffic)
    let planned = writes.first { $0.path == path.text }.map(\.value) ?? source.value(path.text)
    guard var traffic = planned.flatMap({ try? SliceTraffic.read($0) }) else { return }
    traffic.primaries.removeAll { $0.service == service }
    var builder = PlanBuilder(source: source)
    builder.put(traffic, at: path)
    writes = writes.filter { $0.path != path.text } + builder.writes
    changes = changes.filter { $0.path != path.text } + builder.changes
    notes.removeAll { $0 == Self.keepsPrimary(service) }
  }
}
