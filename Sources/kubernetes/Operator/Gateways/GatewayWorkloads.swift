public import Base
public import Kubernetes

/// Plans the objects that run a cluster's gateways: a Secret with the plan, a Deployment of one Pod and a Service for
/// each gateway, and one PodDisruptionBudget for all.
///
/// A StatefulSet would not do: each gateway has its own Secret, port and node, an upgrade waits for the previous
/// gateway, and a Pod on a dead node has to be replaced without a manual deletion. The strategy is `Recreate`, because
/// two Pods with one key would contend for its tunnels.
public struct GatewayWorkloads: Sendable {
  public struct Configuration: Hashable, Sendable {
    /// The peers' namespace.
    public var namespace: String
    /// The image with starling-gateway and starling-node-feed. `nodeImage` has starling-node.
    public var image: String
    public var nodeImage: String
    public var port: Int
    /// The port for TLS streams, for gateways whose UDP is blocked; `nil` if no streams are accepted.
    public var streamPort: Int?
    public var metricsPort: Int
    public var metricsHost: String
    /// True if the gateways do the work of node agents too.
    public var translates = false

    public init(
      namespace: String, image: String = "starling", nodeImage: String = "starling-node",
      port: Int = 7900, streamPort: Int? = nil, metricsPort: Int = 7490,
      metricsHost: String = "0.0.0.0"
    ) {
      self.namespace = namespace
      self.image = image
      self.nodeImage = nodeImage
      self.port = port
      self.streamPort = streamPort
      self.metricsPort = metricsPort
      self.metricsHost = metricsHost
    }
  }

  /// How gateways are reached.
  public enum Exposure: Hashable, Sendable {
    case nodePort
    case loadBalancer
    /// Opens a port of the Pod's node. The Pod does not join the node's network, because the agent's devices are there.
    case hostPort
    /// Opens no port, so only this gateway can start a tunnel.
    case hidden
  }

  /// The desired gateways.
  public struct Wanted: Hashable, Sendable {
    /// The plan of each replica's process; `nil` leaves its Secret alone.
    public var plans: [Int: [UInt8]?]
    public var exposure: Exposure
    /// The slices that have a SliceGateway for each replica.
    public var slices: [String]
    /// The labels of the nodes that may run gateways.
    public var nodeLabels: [String: String]
    /// The replicas that lose only their Deployment for now, and keep their Secret and their Service.
    public var retiring: Set<Int>

    public init(
      plans: [Int: [UInt8]?], exposure: Exposure = .nodePort, slices: [String] = [],
      nodeLabels: [String: String] = [:], retiring: Set<Int> = []
    ) {
      self.nodeLabels = nodeLabels
      self.retiring = retiring
      self.plans = plans
      self.exposure = exposure
      self.slices = slices
    }
  }

  public static let serviceAccount = "starling-gateway"
  /// The key of the plan in the Secret.
  public static let planKey = "plan.json"
  /// The fields that watchers of the type read.
  public static let secretKeeps = [
    ["metadata", "labels"], ["metadata", "annotations"], ["type"], ["data", planKey],
  ]
  /// The size limit of a plan, in bytes, which is the capacity of a Secret.
  public static let planLimit = 1 << 20
  public static let budgetName = "starling-gateway"
  /// The types that are watched in the peers' namespace, besides Services, Pods and Nodes. Secrets are watched one by
  /// one.
  public static let watched: [ResourceType] = [.deployments, .podDisruptionBudgets]
  static let made: [ResourceType] = [
    .deployments, .services, .secrets, .podDisruptionBudgets,
  ]

  public static func name(_ replica: Int) -> String { "starling-gateway-\(replica)" }

  /// Returns the name of a SliceGateway. It is unambiguous, because a slice's name has no dots.
  public static func reportName(_ slice: String, _ replica: Int) -> String { "\(slice).\(replica)" }

  /// The names of the ports of a gateway's Service.
  static let (tunnelName, streamName) = ("tunnel", "streams")

  static let commonLabels = [
    "app.kubernetes.io/name": "starling-gateway",
    ObjectNames.component: ObjectNames.gatewayComponent,
  ]

  static func labels(_ replica: Int) -> [String: String] {
    commonLabels.merging([
      "app.kubernetes.io/part-of": "starling", ObjectNames.gatewayReplica: "\(replica)",
    ]) { $1 }
  }

  static func selector(_ replica: Int) -> [String: String] {
    commonLabels.merging([ObjectNames.gatewayReplica: "\(replica)"]) { $1 }
  }

  /// Returns the Pod template of the first gateway with the default settings, for a dry run of its admission.
  public static func podTemplate(image: String, nodeImage: String) -> JSON {
    let configuration = Configuration(namespace: "", image: image, nodeImage: nodeImage)
    return GatewayPodTemplate(configuration: configuration, replica: 0, usesHostPort: false).json
  }

  public let configuration: Configuration

  public init(_ configuration: Configuration) {
    self.configuration = configuration
  }

  /// Returns the key that a replica's Deployment, Service and Secret share.
  func key(_ replica: Int) -> ObjectKey {
    ObjectKey(namespace: configuration.namespace, name: Self.name(replica))
  }

  public func id(_ type: ResourceType, _ replica: Int) -> ObjectID { ObjectID(type, key(replica)) }

  // MARK: Requests

  /// Returns the outstanding requests. `objects` has to include the Secrets of all possible replicas.
  public func actions(_ wanted: Wanted, _ objects: ClusterObjects) -> [ObjectDiffer.Action] {
    guard
      Self.made.allSatisfy({
        objects.isServed($0) && objects.isComplete($0, in: configuration.namespace)
      })
    else {
      return []
    }
    let made = Self.made.flatMap { type in
      objects.all(type).filter {
        $0.namespace == configuration.namespace
          && $0.labels[ObjectNames.component] == ObjectNames.gatewayComponent
      }.map { ObjectID(type, $0.key) }
    }
    let kept =
      wanted.plans.filter { $0.value == nil }.map { id(.secrets, $0.key) }
      + wanted.retiring.flatMap { [id(.secrets, $0), id(.services, $0)] }
    var actions = ObjectDiffer.actions(
      desired(wanted, objects), observed: objects, made: made.filter { !kept.contains($0) },
      mayDelete: true)
    if objects.isServed(.sliceGateways), objects.isComplete(.sliceGateways) {
      actions += ObjectDiffer.actions(
        reports(wanted), observed: objects, managed: [.sliceGateways])
    }
    return limitedToOneUpdate(actions, objects)
  }

  func desired(_ wanted: Wanted, _ objects: ClusterObjects) -> [DesiredObject] {
    guard !wanted.plans.isEmpty else { return [] }
    return wanted.plans.sorted { $0.key < $1.key }.flatMap { replica, plan in
      let isShared = sharedPort(replica, wanted.exposure, in: objects) != nil
      return [
        plan.map { secret(replica, $0) }, deployment(replica, wanted, isShared: isShared),
        service(replica, ownExposure(replica, wanted.exposure, in: objects)),
      ].compactMap { $0 }
    } + [budget]
  }

  /// Returns a gateway's port at the `SharedBalancer`; `nil` if the gateway is not behind it.
  func sharedPort(_ replica: Int, _ exposure: Exposure, in objects: ClusterObjects) -> UInt16? {
    guard exposure != .hidden else { return nil }
    return SharedBalancer(in: objects, namespace: configuration.namespace)?.port(replica)
  }

  /// Returns how a gateway is reached besides the `SharedBalancer`. A gateway behind that needs a load balancer of its
  /// own only for TLS streams.
  func ownExposure(_ replica: Int, _ exposure: Exposure, in objects: ClusterObjects) -> Exposure {
    let isServed =
      configuration.streamPort == nil && sharedPort(replica, exposure, in: objects) != nil
    return exposure == .loadBalancer && isServed ? .nodePort : exposure
  }

  private func reports(_ wanted: Wanted) -> [DesiredObject] {
    wanted.slices.flatMap { slice in
      wanted.plans.keys.sorted().map { replica in
        DesiredObject(
          .sliceGateways, ObjectKey(name: Self.reportName(slice, replica)),
          labels: [ObjectNames.slice: slice],
          ["spec": ["slice": .string(slice), "gateway": .string("\(replica)")]])
      }
    }
  }

  private func secret(_ replica: Int, _ plan: [UInt8]) -> DesiredObject {
    DesiredObject(
      .secrets, key(replica), labels: Self.labels(replica),
      ["type": "Opaque", "data": [Self.planKey: .string(Base64.encode(plan))]])
  }

  private func deployment(_ replica: Int, _ wanted: Wanted, isShared: Bool) -> DesiredObject {
    let template = GatewayPodTemplate(
      configuration: configuration, replica: replica, usesHostPort: wanted.exposure == .hostPort,
      nodeLabels: wanted.nodeLabels, usesSharedBalancer: isShared)
    return DesiredObject(
      .deployments, key(replica), labels: Self.labels(replica),
      [
        "spec": [
          "replicas": 1, "strategy": ["type": "Recreate"],
          // A ready Pod still has to open and report its tunnels before the next gateway can stop.
          "minReadySeconds": 5,
          "selector": ["matchLabels": .texts(Self.selector(replica))], "template": template.json,
        ]
      ], exact: "strategy")
  }

  /// Returns a gateway's Service. Its policy `Local` keeps the source address of arriving packets.
  private func service(_ replica: Int, _ exposure: Exposure) -> DesiredObject? {
    guard exposure == .nodePort || exposure == .loadBalancer else { return nil }
    func port(_ name: String, _ transport: String, _ number: Int) -> JSON {
      let number = JSON.integer(Int64(number))
      return [
        "name": .string(name), "protocol": .string(transport), "port": number, "targetPort": number,
      ]
    }
    let streams = configuration.streamPort.map { port(Self.streamName, "TCP", $0) }
    return DesiredObject(
      .services, key(replica), labels: Self.labels(replica),
      [
        "spec": [
          "type": exposure == .nodePort ? "NodePort" : "LoadBalancer",
          "externalTrafficPolicy": "Local", "ipFamilyPolicy": "PreferDualStack",
          "selector": .texts(Self.selector(replica)),
          "ports": .array(
            [port(Self.tunnelName, "UDP", configuration.port)] + [streams].compactMap { $0 }),
        ]
      ])
  }

  private var budget: DesiredObject {
    DesiredObject(
      .podDisruptionBudgets,
      ObjectKey(namespace: configuration.namespace, name: Self.budgetName),
      labels: Self.commonLabels,
      ["spec": ["maxUnavailable": 1, "selector": ["matchLabels": .texts(Self.commonLabels)]]])
  }

  // MARK: Upgrades

  /// Allows the update of one available Deployment at a time, and only while all others are available. An unavailable
  /// Deployment carries no traffic, so it may change at any time.
  private func limitedToOneUpdate(
    _ actions: [ObjectDiffer.Action], _ objects: ClusterObjects
  ) -> [ObjectDiffer.Action] {
    var isUpdating = false
    return actions.filter { action in
      guard action.id.type == .deployments, action.kind == .update || action.kind == .revert,
        let own = objects.get(K8s.Deployment.self, action.id.key), Self.isAvailable(own)
      else { return true }
      let others = objects.list(K8s.Deployment.self).filter {
        $0.namespace == configuration.namespace && $0.key != own.key && $0.belongsToGateway
      }
      guard !isUpdating, others.allSatisfy(Self.isAvailable) else { return false }
      isUpdating = true
      return true
    }
  }

  /// Returns true if the Deployment has an available Pod of its current spec.
  static func isAvailable(_ deployment: K8s.Deployment) -> Bool {
    deployment.availableReplicas > 0 && deployment.updatedReplicas > 0 && deployment.isStatusCurrent
  }
}
