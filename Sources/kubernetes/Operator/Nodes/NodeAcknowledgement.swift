public import Base
public import Kubernetes
public import NodeObjects

/// The part of a NodeNetwork's status that decides whether a change is in force on the node.
public struct NodeAcknowledgement: Hashable, Sendable {
  /// The generation that the agent has applied. 0: it runs and has applied none; `nil`: the node has no agent.
  public var generation: Int64?
  /// True if the status has a generation that the object has not reached; `generation` is then 0. Such a value belongs to
  /// an earlier object of this name, or to the time before a restore of etcd: the feed wrote it before its watch showed that.
  public var isAhead = false
  /// The slices that the agent has left out, with the reason.
  public var unserved: [String: String]
  /// Whether the feed that confirmed `generation` reads NodeTables.
  public var readsTables: Bool
  /// The agent's `ProbeResults`; `nil` if it probes nothing.
  public var probes: JSON?
  /// Whether kube-proxy translates the calls of the node's Pods. It outlasts the agent, whose restart must change no Service.
  public var hasKubeProxy = false
  /// It outlasts the agent too. `nil` if the agent or the CRD is of a release without this field.
  public var translation: ClusterIPTranslation?
  /// The Pod addresses that the agent does not use until the spec has a copy of their entries.
  public var reusedAddresses: [String] = []

  public init(generation: Int64?, unserved: [String: String] = [:], readsTables: Bool = true) {
    self.readsTables = readsTables && generation != nil
    self.generation = generation
    self.unserved = unserved
  }

  public init(_ network: KubernetesObject) {
    // An older feed advances only the first of the two.
    let generation = network.status["observedGeneration"]?.integer
    self.init(
      generation: generation, readsTables: network.status["tableGeneration"]?.integer == generation)
    if generation ?? 0 > network.generation { (self.generation, isAhead) = (0, true) }
    if readsTables, network.status["probes"]?.members != nil { probes = network.status["probes"] }
    hasKubeProxy = network.status["kubeProxy"] == true
    translation = network.status["translation"]?.string.map { .init(rawValue: $0) ?? .unknown }
    reusedAddresses = network.status["reusedAddresses"]?.array?.compactMap(\.string) ?? []
    for entry in network.status["unserved"]?.array ?? [] {
      if let slice = entry["slice"]?.string { unserved[slice] = entry["reason"]?.string ?? "" }
    }
  }

  /// A merge patch (RFC 7386) for the status. `unserved` is a list there, because a patch replaces a list as a whole.
  public var patch: JSON {
    let entries = unserved.sorted { $0.key < $1.key }.map { slice, reason -> JSON in
      ["slice": .string(slice), "reason": .string(reason)]
    }
    return [
      "observedGeneration": generation.map(JSON.integer) ?? .null,
      "tableGeneration": generation.flatMap { readsTables ? .integer($0) : nil } ?? .null,
      "unserved": entries.isEmpty ? .null : .array(entries), "probes": probes ?? .null,
      "kubeProxy": hasKubeProxy ? true : .null,
      "translation": translation.map { .string($0.rawValue) } ?? .null,
      "reusedAddresses": reusedAddresses.isEmpty ? .null : .array(reusedAddresses.map(JSON.string)),
    ]
  }

  /// The slices that a node does not serve, with the first such node and its reason. Nodes that are down do not count.
  static func unserved(among names: Set<String>, in objects: ClusterObjects) -> [String: String] {
    let failing = names.sorted().compactMap {
      objects[ObjectID(.nodeNetworks, ObjectKey(name: $0))]
    }
    return failing.reduce(into: [:]) { out, network in
      let view = K8s.NodeNetwork(network)
      guard view.isAwaited(in: objects) else { return }
      for (slice, reason) in Self(network).unserved where out[slice] == nil {
        out[slice] = "\(view.gateway == nil ? "node" : "gateway") \(network.name): \(reason)"
      }
    }
  }
}
