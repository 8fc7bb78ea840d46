internal import Base
internal import Controller
internal import Kubernetes
internal import Slices

/// What the cluster's objects have of other clusters, and a state in doubt lacks.
///
/// The peer's volume may be an old copy, or new. So the exports that the objects show take the place of the state's, and all
/// planners work as usual: local Pods, tunnels and policies take effect beside them. Each ends when its exporter has agreed
/// on the state, or the export changes.
///
/// If the objects show a newer *definition* of a slice, the slice is `outdated`. It cannot be planned, and stays as it is
/// except for this cluster's own Pods.
struct Inheritance: Sendable {
  /// The namespaces that only the objects have, keyed by each slice whose definition they show to be an old one.
  private(set) var outdated: [String: Set<String>] = [:]
  /// The clusters whose tunnels stay as they are written.
  private(set) var tunnels: Set<SliceTrace.Link> = []

  private let cluster: String
  /// The view of the first pass; `nil` before it and after the doubt. What has changed since then is not old.
  private var first: ClustersetView?
  private var exports: [WrittenExport] = []
  private var traces: Set<SliceTrace> = []
  /// The other members of each slice, as the objects show them.
  private var members: [String: Set<String>] = [:]
  /// The number of exports that the last `complete` put into each slice.
  private var applied: [String: Int] = [:]
  private var hasRead = false

  init(cluster: String) { self.cluster = cluster }

  /// The slices that the last `complete` has changed, and the outdated ones.
  var slices: Set<String> { Set(applied.keys).union(outdated.keys) }

  /// Call it in each pass, also before the objects are known.
  mutating func follow(_ observation: Observation) {
    first = observation.doubt.isEmpty ? nil : first ?? observation.view
  }

  /// Reads the objects. Call it in the first pass that knows them, and when this peer takes over from another.
  mutating func read(_ objects: ClusterObjects, imports: ResourceType, links: Set<SliceTrace.Link>)
  {
    guard let first else { return }
    let all = WrittenExport.all(in: objects, imports: imports, first)
    exports = all.filter { written in
      let known = signed(written, in: first)
      // The endpoints of this cluster come from its Pods.
      return written.cluster == cluster ? known == nil : written.replacing(known) != nil
    }
    traces = SliceTrace.all(in: objects, imports: imports, exports: all, tunnels: links)
    members = [:]
    for trace in traces {
      guard case .member(let other) = trace.part, other != cluster else { continue }
      members[trace.slice, default: []].insert(other)
    }
    traces = traces.filter { !$0.isIn(first, cluster: cluster) }
    (tunnels, hasRead) = (links, true)
    for slice in first.slices(of: cluster) {
      tunnels.formUnion(
        slice.members.filter { $0.cluster != cluster }.map {
          SliceTrace.Link(slice: slice.name, cluster: $0.cluster)
        })
    }
  }

  private func signed(_ written: WrittenExport, in view: ClustersetView) -> ServiceExport? {
    view.slices[written.slice]?.service(written.service)?.export(of: written.cluster)
  }

  /// Returns the observation with the kept exports, and with the changes that follow from them.
  ///
  /// - Parameter exportType: the type of ServiceExports, in the version that is served.
  mutating func complete(
    _ observation: Observation, _ objects: ClusterObjects, exportType: ResourceType
  ) -> Observation {
    let before = (exchange(&applied, with: [:]), outdated)
    var out = observation
    if let first {
      release(since: first, observation, objects, exportType)
    } else {
      (exports, traces, members, tunnels, outdated) = ([], [], [:], [], [:])
    }
    for written in exports {
      guard let slice = observation.view.slices[written.slice], slice.isActive(cluster),
        slice.isActive(written.cluster),
        let export = written.replacing(signed(written, in: observation.view))
      else { continue }
      out.view.insert(export, into: written.slice)
      applied[written.slice, default: 0] += 1
    }
    if (exchange(&hasRead, with: false) && !slices.isEmpty) || before != (applied, outdated) {
      out.change = nil
    }
    return out
  }

  /// Forgets what is confirmed, and what a change since the first view has ended.
  private mutating func release(
    since first: ClustersetView, _ observation: Observation, _ objects: ClusterObjects,
    _ exportType: ResourceType
  ) {
    let (view, doubt, cluster) = (observation.view, observation.doubt, cluster)
    func hasLeft(_ member: String) -> Bool {
      doubt.revoked.contains(member)
        || (first.clusters[member] != nil && view.clusters[member] == nil)
    }
    // An admin's removal takes effect at once, so the slice has to be planned from the state.
    let reduced = Set(traces.map(\.slice)).filter { name in
      (first.slices[name]?.members ?? []).contains { old in
        guard let new = view.slices[name]?.member(old.cluster) else { return true }
        return old.cluster == cluster && new.namespaces != old.namespaces
          && !old.namespaces.allSatisfy(new.includes(namespace:))
      }
    }
    traces = traces.filter { [members] trace in
      if case .member(let other) = trace.part, hasLeft(other) { return false }
      let others = (members[trace.slice] ?? [])
        .union(view.slices[trace.slice]?.members.map(\.cluster) ?? [])
        .filter { $0 != cluster && !hasLeft($0) }
      return !trace.isIn(view, cluster: cluster) && !reduced.contains(trace.slice)
        && doubt.coversDefinition(among: others)
    }
    var found: [String: Set<String>] = [:]
    for trace in traces {
      var namespaces = found[trace.slice] ?? []
      if case .namespace(let name) = trace.part { namespaces.insert(name) }
      found[trace.slice] = namespaces
    }
    outdated = found
    let unexplained = traces
    func isKept(_ member: String, _ slice: String) -> Bool {
      guard view.slices[slice]?.member(member) != nil, view.slices[slice]?.member(cluster) != nil
      else { return unexplained.contains(SliceTrace(slice: slice, part: .member(member))) }
      return member == cluster ? doubt.covers(slice) : doubt.covers(member, in: slice)
    }
    tunnels = tunnels.filter { isKept($0.cluster, $0.slice) }
    exports = exports.filter { written in
      let key = ObjectKey(namespace: written.service.namespace, name: written.service.name)
      return isKept(written.cluster, written.slice)
        && signed(written, in: view) == signed(written, in: first)
        && view.slices[written.slice]?.allowsExport(of: written.service, by: written.cluster)
          != false
        && (written.cluster != cluster || objects[ObjectID(exportType, key)] != nil)
    }
  }
}
