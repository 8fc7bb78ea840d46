public import Base
public import Kubernetes
public import Slices

/// Plans the objects that show this peer's view in `kubectl get`. Only the peer writes them, and no decision depends on
/// them. Of a Slice with a spec the peer writes only the status.
public enum MirrorPlanner {
  /// The facts that membership knows of one cluster.
  public struct PeerFacts: Hashable, Sendable {
    public var cluster: String
    /// The phase of the cluster's best peer: `Unknown`, `Alive`, `Degraded`, `Suspect`, `Dead`, `Left`.
    public var phase: String
    /// The round-trip time with its unit; empty if it was not measured. It is rounded, so that it rarely changes.
    public var roundTrip: String
    public var version: String
    public var addresses: [String]
    /// Node IDs in hexadecimal digits with their phases.
    public var nodes: [(node: String, phase: String, acts: Bool)]
    /// Whether a peer answers that has not lost its API server.
    public var hasAPIServer: Bool

    var isHeard: Bool {
      phase == PeerReason.alive.rawValue || phase == PeerReason.degraded.rawValue
    }

    public init(
      cluster: String, phase: String, roundTrip: String = "", version: String = "",
      addresses: [String] = [], nodes: [(node: String, phase: String, acts: Bool)] = [],
      hasAPIServer: Bool = false
    ) {
      self.hasAPIServer = hasAPIServer
      self.cluster = cluster
      self.phase = phase
      self.roundTrip = roundTrip
      self.version = version
      self.addresses = addresses
      self.nodes = nodes
    }

    public static func == (a: Self, b: Self) -> Bool {
      a.json == b.json && a.hasAPIServer == b.hasAPIServer
    }
    public func hash(into hasher: inout Hasher) { hasher.combine(json) }

    fileprivate var json: JSON {
      .object([
        "phase": .string(phase), "roundTrip": roundTrip.isEmpty ? nil : .string(roundTrip),
        "version": version.isEmpty ? nil : .string(version),
        "addresses": .array(addresses.map { .string($0) }),
        "peers": .array(
          nodes.map {
            ["node": .string($0.node), "phase": .string($0.phase), "acting": .bool($0.acts)]
          }),
      ])
    }
  }

  public static let managed: [ResourceType] = [.slices, .clusterPeers, .clusterProfiles]
  static let problemLimit = 256

  /// Returns the objects that mirror this cluster's slices and the admitted clusters.
  ///
  /// - Parameters:
  ///   - peers: the facts of all admitted clusters, each once.
  ///   - conditions: those that only some slices have, keyed by slice.
  public static func desired(
    _ view: ClustersetView, peers: [PeerFacts], cluster: String, _ objects: ClusterObjects,
    outcomes: [String: SliceOutcome] = [:], conditions: [String: [Condition]] = [:], now: WallTime
  ) -> [DesiredObject] {
    let own = Dictionary(view.slices(of: cluster).map { ($0.name, $0) }) { $1 }
    let applied = objects.all(.slices).compactMap { SliceObject($0)?.object }
    var slices = applied.map { object in
      let slice = own[object.name]
      let wanted = outcomes[object.name]?.status(
        of: object, mirror: slice.map { status($0, cluster, [], object, now) },
        member: slice.map { ready($0, cluster) }, others: conditions[object.name] ?? [], now: now)
      return DesiredObject(.slices, object.key, status: wanted, extent: .status)
    }
    let names = Set(applied.map(\.name))
    slices += view.slices(of: cluster).filter { !names.contains($0.name) }.map { slice in
      DesiredObject(
        .slices, ObjectKey(name: slice.name),
        status: status(
          slice, cluster, conditions[slice.name] ?? [],
          objects[ObjectID(.slices, ObjectKey(name: slice.name))], now))
    }
    let members = peers.sorted { $0.cluster < $1.cluster }.map { facts -> DesiredObject in
      let key = ObjectKey(name: facts.cluster)
      let observed = objects[ObjectID(.clusterPeers, key)]
      let isHeard = facts.isHeard
      var status = facts.json
      status["conditions"] = [
        Condition(
          "Ready", isHeard, reason: facts.phase,
          message: isHeard ? "a peer of the cluster answers" : "no peer of the cluster answers")
      ].json(over: observed?.status["conditions"], generation: 1, now: now.milliseconds)
      return DesiredObject(.clusterPeers, key, status: status)
    }
    return slices + members
  }

  /// Returns the requests that take the peer's label off mirrors to which a user has added a spec. Earlier releases delete
  /// only objects with that label.
  public static func releases(_ objects: ClusterObjects) -> [ObjectDiffer.Action] {
    objects.all(.slices).filter { SliceObject($0) != nil && ObjectDiffer.isOurs($0) }.map {
      object in
      let id = ObjectID(.slices, object.key)
      let metadata: JSON = [
        "uid": .string(object.uid), "labels": [ObjectNames.managedBy: .null],
        "annotations": [ObjectNames.applied: .null],
      ]
      return ObjectDiffer.Action(
        id: id, kind: .update, request: .mergePatch(id, ["metadata": metadata]),
        resourceVersion: object.resourceVersion)
    }
  }

  private static func ready(_ slice: SliceView, _ cluster: String) -> Condition {
    if slice.isActive(cluster) {
      return Condition(
        "Ready", true, reason: SliceReason.active.rawValue,
        message: "this cluster is an active member")
    }
    let problem = slice.problems.first
    return Condition(
      "Ready", false, reason: problem?.reason.rawValue ?? SliceReason.notActive.rawValue,
      message: problem?.message ?? "this cluster is not an active member")
  }

  private static func status(
    _ slice: SliceView, _ cluster: String, _ others: [Condition], _ observed: KubernetesObject?,
    _ now: WallTime
  ) -> JSON {
    let members = slice.members.map { member -> JSON in
      .object([
        "cluster": .string(member.cluster),
        "namespaces": .array(member.namespaces.map { .string($0) }),
        "block": member.block.map { .string("\($0)") }, "active": .bool(member.isActive),
        "furtherBlocks": member.furtherBlocks.isEmpty
          ? nil : .array(member.furtherBlocks.map { .string("\($0)") }),
      ])
    }
    let problems = slice.problems.prefix(problemLimit).map { problem -> JSON in
      [
        "path": .string(problem.path), "reason": .string(problem.reason.rawValue),
        "message": .string(String(problem.message.prefix(1024))),
      ]
    }
    return .object([
      "cidr": slice.network?.cidr.map { .string("\($0)") },
      "overlay": slice.network.map { .string($0.overlay.rawValue) },
      "topology": slice.network.map { .string($0.topology.mode) },
      "maxClusters": slice.network.map { .integer(Int64($0.maxClusters)) },
      "memberCount": .integer(Int64(slice.members.count)),
      "serviceCount": .integer(Int64(slice.services.count)), "members": .array(members),
      "problems": .array(problems),
      // The CRD of an earlier release refuses the field. The present one gives it a default.
      "observedGeneration": observed.flatMap {
        $0.status["observedGeneration"] == nil ? nil : .integer($0.generation)
      },
      "conditions": ([ready(slice, cluster)] + others).json(for: observed, now: now),
    ])
  }
}
