internal import Base
public import Replication
public import Slices

/// The smallest set of register writes that makes the converged state what a manifest says.
///
/// Pure: nothing is sent. Errors are those that only the state can tell (`SliceManifest.init` finds
/// the others), with the same field paths.
public struct SlicePlan: Hashable, Sendable {
  public var slice: String
  /// The planned writes, in the order of sending; each register once.
  public var writes: [RegisterWrite]
  /// The changes that the writes make, in the same order.
  public var changes: [PlanChange]
  /// Facts worth knowing before the plan is signed, for example a member that has not joined yet.
  public var notes: [String]

  public var isEmpty: Bool { writes.isEmpty }

  /// The lines that `starling plan` and `starling diff` print.
  public var lines: [String] {
    changes.flatMap(\.lines) + notes.map { "! \($0)" }
  }

  /// `1 created, 2 changed, 0 deleted`.
  public var summary: String {
    func count(_ kind: PlanChange.Kind) -> Int { changes.count { $0.kind == kind } }
    return
      "\(count(.created)) created, \(count(.changed)) changed, \(count(.deleted)) deleted"
  }

  /// The writes in portions that fit a changeset each. Nearly always one.
  public func batches(limit: Int = Changeset.maximumWrites) -> [[RegisterWrite]] {
    stride(from: 0, to: writes.count, by: max(1, limit)).map {
      Array(writes[$0..<min(writes.count, $0 + max(1, limit))])
    }
  }

  /// Makes the state what the manifest says: members and sections that it leaves out go.
  public init(
    applying manifest: SliceManifest, to source: some RegisterSource
  ) throws(ManifestError) {
    try self.init(applying: manifest, to: source, claims: PlanClaims(source))
  }

  init(
    applying written: SliceManifest, to source: some RegisterSource, claims: PlanClaims
  ) throws(ManifestError) {
    let manifest = written.keepingPrimaries(in: source)
    let current = CurrentSlice(manifest.name, in: source)
    let errors = FieldErrors()
    PlanRules(manifest: manifest, current: current, source: source, claims: claims, errors: errors)
      .check()
    var builder = PlanBuilder(source: source)
    let members = PlanBlocks(manifest: manifest, current: current, errors: errors)
      .assign(notes: &builder.notes)
    guard errors.isEmpty else { throw errors.result }

    let name = manifest.name
    builder.put(manifest.network, at: .slice(name), evenIfDefault: true)
    builder.put(manifest.isolation, at: .section(name, .isolation))
    builder.putRotation(of: manifest)
    builder.put(manifest.qos, at: .section(name, .qos))
    builder.put(manifest.dns, at: .section(name, .dns))
    builder.put(manifest.placement, at: .section(name, .placement))
    builder.put(manifest.exportRules, at: .section(name, .exports))
    builder.put(manifest.traffic, at: .section(name, .traffic))
    builder.putAccess(of: manifest)
    builder.noteAbilities(for: manifest)
    builder.notePrimaries(of: written)
    builder.putSpreads(of: manifest)
    let named =
      manifest.traffic.policies.flatMap(\.clusters)
      + manifest.access.rules.compactMap(\.source.cluster)
    builder.notes += Set(named).subtracting(members.map(\.cluster)).sorted().map {
      "traffic or access names \($0), which is not a member"
    }
    var placed = manifest
    placed.members = members
    builder.notes += placed.roomWarnings(in: source) + manifest.outsideWarnings(in: source)
    builder.notes +=
      manifest.deliveryWarnings(in: source) + RuleNames(manifest, in: source).warnings
    for member in members {
      builder.put(
        member, at: .member(slice: name, cluster: member.cluster), evenIfDefault: true)
      builder.noteMember(member, of: name)
    }
    for cluster in current.members.keys.sorted()
    where !members.contains(where: { $0.cluster == cluster }) {
      builder.delete(.member(slice: name, cluster: cluster))
    }
    self = builder.plan(for: name)
  }

  /// Deletes the slice. Refused while namespaces take part or services are exported, unless `force`.
  public init(
    deleting name: String, from source: some RegisterSource, force: Bool = false
  ) throws(ManifestError) {
    let current = CurrentSlice(name, in: source)
    let errors = FieldErrors()
    if current.network == nil, current.members.isEmpty {
      errors.add("", "slice \(FieldReader.quoted(name)) not found")
    }
    for member in current.validMembers where !member.namespaces.isEmpty && !force {
      errors.add(
        SlicePath.member(slice: name, cluster: member.cluster).text,
        "namespaces still take part: \(member.namespaces.joined(separator: ", "))")
    }
    for other in SlicePath.sliceNames(in: source)
    where !force && source.value(SlicePath.section(other, .qos).text)?["profile"]?.string == name {
      errors.add(SlicePath.section(other, .qos).text, "uses this slice as its QoS profile")
    }
    if current.exportCount > 0, !force {
      let exports = source.paths(withPrefix: "slice/\(name)/export/", in: .slice(name))
        .compactMap { path -> String? in
          guard case .export(_, let cluster, let service) = SlicePath(path) else { return nil }
          return "\(service) in \(cluster)"
        }
      let shown = exports.prefix(10).joined(separator: ", ")
      errors.add(
        "slice/\(name)/export",
        "\(exports.count) exports still exist: \(shown)\(exports.count > 10 ? ", ..." : "")")
    }
    guard errors.isEmpty else { throw errors.result }
    var builder = PlanBuilder(source: source)
    let own = source.paths(withPrefix: "slice/\(name)/", in: .clusterset)
    for path in [SlicePath.slice(name).text] + own {
      if let path = SlicePath(path) { builder.delete(path) }
    }
    self = builder.plan(for: name)
    setAdminDeclaration(nil, in: source)
  }

  init(
    slice: String, writes: [RegisterWrite], changes: [PlanChange], notes: [String]
  ) {
    self.slice = slice
    self.writes = writes
    self.changes = changes
    self.notes = notes
  }
}

/// Compares desired sections with registers and keeps what differs.
struct PlanBuilder<Source: RegisterSource> {
  let source: Source
  var writes: [RegisterWrite] = []
  var changes: [PlanChange] = []
  var notes: [String] = []

  mutating func put<S: SliceSection>(
    _ section: S, at path: SlicePath, evenIfDefault: Bool = false
  ) {
    let old = source.value(path.text)
    var fields = section.value().fields ?? []
    if let old {
      // What a newer release wrote into this section stays in it.
      let errors = FieldErrors()
      var reader = FieldReader(old, at: "", errors: errors)
      let before = S(reading: &reader)
      fields += reader.unknownFields
      if errors.isEmpty, before.value() == section.value(),
        evenIfDefault || !fields.isEmpty
      {
        return
      }
    }
    let new: Value? =
      fields.isEmpty && !evenIfDefault
      ? nil
      : .map(
        fields: Dictionary(fields.map { ($0.name, $0.value) }, uniquingKeysWith: { a, _ in a }))
    record(path, old: old, new: new)
  }

  /// Another interval ends the default grace, which the changed fields do not show.
  mutating func putRotation(of manifest: SliceManifest) {
    let path = SlicePath.section(manifest.name, .rotation)
    let old = source.value(path.text).flatMap { try? SliceRotation.read($0) } ?? SliceRotation()
    let new = manifest.rotation
    put(new, at: path)
    guard new.interval != old.interval, old.grace.milliseconds > 0, new.grace.milliseconds == 0
    else { return }
    notes.append(
      "with the interval \(new.interval), rotation.grace is 0s: a cluster without its peer or API server "
        + "may form no new tunnel after \(new.overlap). Set rotation.grace to give it longer")
  }

  /// Each rule has its own register. Rules only allow, so no mixture of old and new ones allows what neither does.
  mutating func putAccess(of manifest: SliceManifest) {
    put(manifest.access.settings, at: .section(manifest.name, .access))
    var stale = Set(source.paths(withPrefix: "slice/\(manifest.name)/access/", in: .clusterset))
    for rule in manifest.access.rules {
      let path = SlicePath.accessRule(slice: manifest.name, name: rule.name)
      put(rule, at: path)
      stale.remove(path.text)
    }
    for path in stale.compactMap(SlicePath.init) { delete(path) }
  }

  mutating func delete(_ path: SlicePath) {
    record(path, old: source.value(path.text), new: nil)
  }

  mutating func record(_ path: SlicePath, old: Value?, new: Value?) {
    guard let change = PlanChange(path: path.text, old: old, new: new) else { return }
    changes.append(change)
    writes.append(RegisterWrite(path: path.text, value: new))
  }

  mutating func noteMember(_ member: SliceMember, of slice: String) {
    if source.value(SlicePath.clusterInfo(member.cluster).text) == nil {
      notes.append("\(member.cluster) is admitted and has not joined yet")
    }
    let labels = source.value(SlicePath.clusterNamespaces(member.cluster).text)
      .flatMap { try? NamespaceLabels($0) }
    notes += (labels?.missing(member.namespaces, in: slice) ?? []).map {
      NamespaceLabels.problem($0, in: slice, of: member.cluster)
    }
    guard let value = source.value(SlicePath.cluster(member.cluster).text),
      let consent = (try? ClusterAdmission(value))?.consent
    else { return }
    for namespace in member.namespaces
    where namespace != SliceMember.everyNamespace && !consent.contains(namespace) {
      notes.append("\(member.cluster) has not consented to namespace \(namespace)")
    }
  }

  func plan(for slice: String) -> SlicePlan {
    let sorted = zip(writes, changes).map { (phase: Self.phase($0), write: $0, change: $1) }
      .sorted { ($0.phase, $0.write.path) < ($1.phase, $1.write.path) }
    return SlicePlan(
      slice: slice, writes: sorted.map(\.write), changes: sorted.map(\.change), notes: notes)
  }

  /// A large plan takes several changesets. New rules come before their enforcement, and that before new members; the
  /// way back is the reverse.
  private static func phase(_ write: RegisterWrite) -> Int {
    switch SlicePath(write.path) {
    case .accessRule: write.value == nil ? 4 : 0
    case .section(_, .access):
      write.value?["mode"]?.string == SliceAccess.Mode.enforce.rawValue ? 1 : 3
    default: 2
    }
  }
}
