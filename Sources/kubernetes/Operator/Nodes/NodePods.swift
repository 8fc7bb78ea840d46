internal import Base
internal import Kubernetes

/// The Pods of each node, updated incrementally.
struct NodePods: Sendable {
  struct Pod: Hashable, Sendable {
    var node: String
    var addresses: [IPAddress]
    /// True if the Pod shares the addresses of its node.
    var usesHostNetwork: Bool
    var isOptedOut: Bool
    /// The Pod's role as a gateway; `nil` for other Pods.
    var gateway: Gateway?
    /// See `K8s.Pod.namingService`.
    var namingService: String?
    /// `nil` unless the Pod is a node agent.
    var agent: Agent?
    /// True for a node agent that cannot install the CNI plugin.
    var lacksPlugin = false
    var account = ""
    /// In milliseconds since 1970.
    var createdAt: UInt64 = 0
  }

  typealias Entry = (key: ObjectKey, pod: Pod)

  /// Whether the feed of a node agent reads NodeTables, by the label of its Pod.
  enum Agent: Hashable, Sendable { case current, older }

  struct Gateway: Hashable, Sendable {
    var replica: Int
    /// The slice that the gateway serves; empty for all slices.
    var slice: String
  }

  /// The fields of Pods that are read.
  static let keeps = [
    ["metadata", "labels", ObjectNames.optOut], ["metadata", "labels", ObjectNames.gatewayReplica],
    ["metadata", "labels", ObjectNames.podIndex], ["metadata", "labels", ObjectNames.slice],
    ["metadata", "labels", ObjectNames.component], ["spec", "nodeName"], ["spec", "hostNetwork"],
    ["status", "phase"], ["status", "podIP"], ["status", "podIPs"], ["spec", "hostname"],
    ["spec", "subdomain"], ["metadata", "labels", ObjectNames.program],
    ["metadata", "labels", ObjectNames.readsTables], ["spec", "serviceAccountName"],
    ["metadata", "creationTimestamp"], ["metadata", "labels", ObjectNames.cniPlugin],
  ]

  /// The namespace in which gateways run.
  let namespace: String
  private var pods: [ObjectKey: Pod] = [:]
  private var byNode: [String: Set<ObjectKey>] = [:]
  /// The Pods that are gateways.
  private(set) var gateways: [ObjectKey: Pod] = [:]
  private(set) var olderAgents: Set<ObjectKey> = []
  private(set) var agentsWithoutPlugin: Set<ObjectKey> = []
  private(set) var inHostNetwork: [ObjectKey: Pod] = [:]
  /// The Pod of each address. Pods in a node's network are left out.
  private var places: [IPAddress: ObjectKey] = [:]

  /// The last Pods that have given up their addresses, in two generations of a minute and `departedLimit` each.
  private var departed: (new: [IPAddress: Entry], old: [IPAddress: Entry]) = ([:], [:])
  private var agedAt = Instant.zero
  private static let departedLimit = 2_048

  init(namespace: String) {
    self.namespace = namespace
  }

  subscript(key: ObjectKey) -> Pod? { pods[key] }

  /// Returns the Pods of a node, ascending by key.
  func pods(on node: String) -> [Entry] {
    (byNode[node] ?? []).sorted().compactMap { key in pods[key].map { (key, $0) } }
  }

  /// Returns the Pod that owns an address, and the Pod's node.
  func place(of address: IPAddress) -> (pod: ObjectKey, node: String)? {
    places[address].flatMap { key in pods[key].map { (key, $0.node) } }
  }

  /// Returns the Pod that had an address at a recent time, in milliseconds since 1970. It may have ended since.
  func owner(of address: IPAddress, at time: UInt64) -> Entry? {
    let present = places[address].flatMap { key in pods[key].map { Entry(key, $0) } }
    if let present, present.pod.createdAt <= time { return present }
    return departed.new[address] ?? departed.old[address] ?? present
  }

  /// Forgets the Pods that ended too long ago for their connections to be reported still.
  mutating func age(now: Instant) {
    guard agedAt + .seconds(60) <= now else { return }
    departed = ([:], agedAt + .seconds(120) <= now ? [:] : departed.new)
    agedAt = now
  }

  func departedPod(_ key: ObjectKey) -> Pod? {
    (departed.new.values.first { $0.key == key } ?? departed.old.values.first { $0.key == key })?
      .pod
  }

  /// Returns the nodes that have a Pod with one of these addresses.
  func nodes(with addresses: Set<IPAddress>) -> Set<String> {
    guard !addresses.isEmpty else { return [] }
    let hosts = inHostNetwork.values.filter { !addresses.isDisjoint(with: $0.addresses) }
    return Set(addresses.compactMap { place(of: $0)?.node } + hosts.map(\.node))
  }

  /// Updates or removes a Pod, and returns the nodes that the change affects.
  mutating func update(_ key: ObjectKey, _ object: K8s.Pod?) -> Set<String> {
    let old = pods[key]
    let new = object.flatMap { read($0) }
    guard old != new else { return [] }
    if let old {
      byNode[old.node]?.remove(key)
      if byNode[old.node]?.isEmpty == true { byNode[old.node] = nil }
      for address in old.addresses where places[address] == key {
        places[address] = nil
        guard new?.addresses.contains(address) != true else { continue }
        if departed.new.count >= Self.departedLimit { departed = ([:], departed.new) }
        departed.new[address] = (key, old)
      }
    }
    pods[key] = new
    if let new {
      byNode[new.node, default: []].insert(key)
      for address in new.addresses where !new.usesHostNetwork { places[address] = key }
    }
    inHostNetwork[key] = new?.usesHostNetwork == true ? new : nil
    if new?.agent == .older { olderAgents.insert(key) } else { olderAgents.remove(key) }
    if new?.lacksPlugin == true {
      agentsWithoutPlugin.insert(key)
    } else {
      agentsWithoutPlugin.remove(key)
    }
    gateways[key] = new?.gateway == nil ? nil : new
    return Set([old?.node, new?.node].compactMap { $0 })
  }

  /// Returns `nil` for a Pod without a node, and for a finished Pod, whose addresses another Pod may have now.
  private func read(_ object: K8s.Pod) -> Pod? {
    guard let node = object.nodeName, !object.isFinished else { return nil }
    return Pod(
      node: node, addresses: object.addresses, usesHostNetwork: object.usesHostNetwork,
      isOptedOut: object.isOptedOut, gateway: gateway(object),
      namingService: object.namingService, agent: agent(object),
      lacksPlugin: agent(object) != nil && object.labels[ObjectNames.cniPlugin] == "false",
      account: object.serviceAccount, createdAt: object.object.createdMilliseconds)
  }

  private func agent(_ object: K8s.Pod) -> Agent? {
    guard object.namespace == namespace,
      object.labels[ObjectNames.program] == ObjectNames.agentProgram
    else { return nil }
    return object.labels[ObjectNames.readsTables] == nil ? .older : .current
  }

  /// Only a client that may create Pods in the peers' namespace can create gateways.
  private func gateway(_ object: K8s.Pod) -> Gateway? {
    guard object.namespace == namespace, !object.isTerminating, object.belongsToGateway
    else { return nil }
    let index =
      object.labels[ObjectNames.gatewayReplica] ?? object.labels[ObjectNames.podIndex] ?? "0"
    guard let replica = Int(index), replica >= 0 else { return nil }
    return Gateway(replica: replica, slice: object.labels[ObjectNames.slice] ?? "")
  }
}
