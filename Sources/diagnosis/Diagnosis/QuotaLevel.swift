internal import Base
public import Kubernetes
public import Slices

/// How much of one quota is in use: the source of its gauges and of its finding.
public struct QuotaLevel: Hashable, Sendable {
  /// The names are labels of metrics, and stable across releases.
  public enum Kind: String, Sendable {
    case memory, registers, floors, slices
    case exports, endpoints, namespaces, stateSecret
    case addresses, podRanges, podAddresses
    case peerMemory, objects, gatewayObject

    /// Whether a further block adds room.
    var growsWithBlocks: Bool { self == .addresses || self == .podRanges }

    fileprivate var unit: String {
      switch self {
      case .memory: "KiB of replicated state"
      case .registers, .slices, .exports, .addresses, .podRanges, .podAddresses: rawValue
      case .floors: "floors on one grant"
      case .endpoints: "endpoints in one export"
      case .namespaces: "labelled namespaces"
      case .stateSecret: "KiB for the copy of the state"
      case .peerMemory: "MiB of the peer's memory"
      case .objects: "objects of one type that a peer can watch"
      case .gatewayObject: "KiB for a gateway's NodeNetwork"
      }
    }

    /// The bits between a level and its `unit`.
    fileprivate var shift: Int {
      self == .peerMemory ? 20 : [.memory, .stateSecret, .gatewayObject].contains(self) ? 10 : 0
    }

    func advice(isOfGrant: Bool) -> String {
      switch self {
      case .memory where !isOfGrant, .registers where !isOfGrant, .floors where !isOfGrant:
        "Delete exports that are not needed, or remove unused clusters. The peers free the room of deleted exports by themselves."
      case .memory, .registers, .floors, .slices:
        "Let the root grant the same rights to a new key, and sign further changes with that."
      case .exports:
        "Delete exports that are not needed, or raise the slice's `exports.servicesPerCluster`."
      case .endpoints: "Divide the largest exported service."
      case .namespaces: "Remove the slice label from namespaces that do not need it."
      case .addresses, .podRanges: "Give the cluster a further block."
      case .podAddresses: "Spread the slice's Pods over more nodes."
      case .stateSecret:
        "Delete unused slices, or give the peers volumes and set `kubernetes.stateSecret` to \"\"."
      case .peerMemory: "Raise the memory limit of the peers."
      case .objects: "Delete objects of that type, such as finished Pods."
      case .gatewayObject:
        "Keep fewer Pods and endpoints in the slices, or install the cluster with node agents."
      }
    }
  }

  public var kind: Kind
  /// The owner of the quota, as `kind/name`.
  public var holder: String
  public var used: Int
  public var limit: Int
  /// Whether it refuses changes, and no other finding says so.
  public var isFull: Bool
  private var pool: AddressUse?
  /// The type whose objects are counted.
  private var type: ResourceType?

  public init(_ kind: Kind, of holder: String, used: Int, limit: Int, isFull: Bool = false) {
    (self.kind, self.holder) = (kind, holder)
    (self.used, self.limit, self.isFull) = (used, limit, isFull)
  }

  /// Creates the level of a pool of addresses. `used` exceeds `limit` by what has found no room.
  public init(_ use: AddressUse) {
    let kind: Kind =
      switch use.pool {
      case .addresses: .addresses
      case .podRanges: .podRanges
      case .podAddresses: .podAddresses
      }
    self.init(
      kind, of: "slice/\(use.slice)", used: use.needed, limit: use.limit, isFull: use.isExhausted)
    pool = use
  }

  /// Returns the levels of the quotas that the slices and the view have for a cluster.
  public static func all(of cluster: String, in view: ClustersetView) -> [QuotaLevel] {
    let labelled = (view.clusters[cluster]?.namespaces).map {
      QuotaLevel(
        .namespaces, of: "cluster/\(cluster)", used: $0.slices.count, limit: NamespaceLabels.limit)
    }
    return [labelled].compactMap { $0 }
      + view.slices(of: cluster).flatMap { slice -> [QuotaLevel] in
        let sizes = slice.services.compactMap { $0.export(of: cluster)?.endpoints.count }
        let holder = "slice/\(slice.name)"
        return [
          QuotaLevel(
            .exports, of: holder, used: sizes.count, limit: slice.exportRules.servicesPerCluster),
          QuotaLevel(
            .endpoints, of: holder, used: sizes.max() ?? 0, limit: LocalServices.endpointLimit),
        ]
      }
  }

  /// Returns the levels that the objects of a Kubernetes cluster fill.
  ///
  /// - Parameter memory: the peer's resident memory and its container's limit, in bytes.
  public static func all(
    of cluster: String, in objects: ClusterObjects, memory: (used: Int, limit: Int)?
  ) -> [QuotaLevel] {
    let holder = "cluster/\(cluster)"
    let peer = memory.map { QuotaLevel(.peerMemory, of: holder, used: $0.used, limit: $0.limit) }
    let counts = objects.types.compactMap { type -> QuotaLevel? in
      guard let store = objects[type] else { return nil }
      var level = QuotaLevel(
        .objects, of: holder, used: store.count, limit: store.limits.objects,
        isFull: store.isTruncated
          || (!store.overflowed.isEmpty && store.count > store.limits.objects / 10 * 9))
      level.type = type
      return level
    }
    let fullest = counts.first(where: \.isFull) ?? counts.max { $0.used < $1.used }
    let sizes = objects.all(.nodeNetworks).filter { $0.spec["gateway"] != nil }
      .map(\.json.bytes.count)
    // etcd takes 1.5 MiB in one request, unless `--max-request-bytes` is set ("System limits" at etcd.io).
    let gateway = sizes.max().map {
      QuotaLevel(.gatewayObject, of: holder, used: $0, limit: 3 << 19)
    }
    return [peer, fullest, gateway].compactMap { $0 }
  }

  /// The finding; `nil` below 80 %.
  public var finding: Finding? {
    if let pool { return pool.isLow ? finding(of: pool) : nil }
    guard isFull || Double(used) * 5 >= Double(limit) * 4 else { return nil }
    let shift = kind.shift
    var facts = Facts()
    facts.quota = kind
    facts.grant = holder.hasPrefix("grant/") ? String(holder.dropFirst("grant/".count)) : nil
    let unit = type.map { "\(kind.unit) (\($0.plural))" } ?? kind.unit
    let effect = type == nil ? "changes that need more are refused" : "it misses further ones"
    return Finding(
      isFull ? .quotaFull : .quotaNearlyFull, "\(holder)/\(kind.rawValue)",
      "it uses \(used >> shift) of \(limit >> shift) \(unit)" + (isFull ? ", and \(effect)" : ""),
      facts: facts)
  }

  private func finding(of pool: AddressUse) -> Finding {
    var facts = Facts()
    facts.quota = pool.growsWithBlocks || kind == .podAddresses ? kind : nil
    facts.slice = pool.growsWithBlocks ? pool.slice : nil
    let cure = facts.quota == nil ? "; \(pool.cure(in: ""))" : ""
    return Finding(
      isFull ? .quotaFull : .quotaNearlyFull, "\(holder)/\(kind.rawValue)",
      "it needs \(used) of \(limit) \(pool.unit)" + (isFull ? ", so \(pool.effect)" : "") + cure,
      facts: facts)
  }
}
