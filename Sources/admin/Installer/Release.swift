internal import Base
public import Kubernetes
internal import Nodes
internal import Operator

/// The manifests of one release. `render` is the only way from them to the objects of a cluster.
public struct Release: Hashable, Sendable {
  /// Empty if it is not known.
  public var version: String
  public var objects: [InstallObject]
  /// The CRDs of the Multi-Cluster Services API, for a cluster that has none.
  public var serviceTypes: [InstallObject]
  /// The registry of a new install without a flag.
  public var registry: String?

  static let servicePolicy = "starling-peer-services"
  static let gatewayPolicy = "starling-peer-gateways"
  static let emptyVolume: JSON = ["name": "data", "emptyDir": .empty]
  static let peers = ObjectID(.statefulSets, PeerSet.key)
  static let names = ObjectID(.deployments, PeerSet.names)
  static let agents = ObjectID(
    .daemonSets, ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-node"))
  static let peerService = ObjectID(.services, PeerSet.key)
  static let gatewayService = ObjectID(.services, Exposure.gateways)
  private static let dnsRole = ObjectID(
    .roles, ObjectKey(namespace: ClusterDNSPlanner.namespace, name: "starling-dns"))
  /// The default of the option `kubernetes.gateway.replicas`.
  private static let gatewayLimit = 8
  private static let firstGatewayPort = 7900

  public init(
    version: String, objects: [InstallObject], serviceTypes: [InstallObject] = [],
    registry: String? = nil
  ) {
    self.version = version
    self.objects = objects
    self.serviceTypes = serviceTypes
    self.registry = registry
  }

  /// The release that an upgrade has replaced.
  ///
  /// Of the peers' Service it takes only the selector, because the rest holds the settings of that time.
  init(_ saved: Revision, beside current: Release) {
    let binding = saved.objects.first { $0.id == InstallSettings.binding }?.object
    let objects = saved.objects.map { item -> InstallObject in
      guard item.id == Self.peerService, var service = current[item.id] else {
        return item.base ?? item.annotated(InstallObject.baseKey, nil)
      }
      service.object.json["spec"]?["selector"] = (item.base ?? item).object.spec["selector"]
      return service
    }
    self.init(version: InstallSettings(storedOn: binding)?.release ?? "", objects: objects)
  }

  subscript(id: ObjectID) -> InstallObject? { objects.first { $0.id == id } }

  /// The images of the manifests.
  public var images: ImageNames? {
    ImageNames(peers: self[Self.peers]?.object, agents: self[Self.agents]?.object)
  }

  /// All objects that `render` can give, but for `serviceTypes`.
  public var ids: [ObjectID] {
    objects.map(\.id) + [Self.gatewayService, InstallSettings.optionsMap]
  }

  /// Returns the manifests with other images, also where a policy or an option names them.
  public func with(_ names: ImageNames?) -> Release {
    guard let names, let images, names != images else { return self }
    var out = self
    let map = [images.node: names.node].merging([images.peer: names.peer]) { $1 }
    for index in objects.indices where objects[index].type != .customResources {
      out.objects[index].object.json = objects[index].object.json.renaming(map)
    }
    return out
  }

  /// Returns the objects of a cluster, without its admin's edits, in the order in which they are made.
  public func render(_ settings: InstallSettings) -> [InstallObject] {
    var out = with(settings.images)
    if settings.dataPath == .gateways { out.objects.removeAll { $0.id == Self.agents } }
    if let folders = settings.cni { out.set(folders) }
    if !settings.allowsPlugin { out.removeCNIFolders() }
    if settings.allowsGROForwarding {
      out.change(Self.agents, "spec.template.spec.containers.[name=agent]") {
        $0["env"] = .array(($0["env"]?.array ?? []) + [Self.groForwarding])
      }
    }
    if let storage = settings.storage { out.set(storage) }
    if let service = settings.peerService { out.set(service) }
    out.grant(configMaps: settings.dnsConfigMaps)
    for (policy, keys) in settings.allowedKeys { out.allow(keys, in: policy) }
    if let service = settings.gatewayService { out.objects.append(Self.gateways(service)) }
    out.set(settings.options, version: settings.optionsVersion)
    return out.objects
  }

  private mutating func change(_ id: ObjectID, _ body: (inout KubernetesObject) -> Void) {
    if let index = objects.firstIndex(where: { $0.id == id }) { body(&objects[index].object) }
  }

  private mutating func change(_ id: ObjectID, _ path: String, _ body: (inout JSON) -> Void) {
    change(id) { FieldPath(path)?.change(&$0.json, body) }
  }

  /// The entry of the agent's environment for `InstallSettings.allowsGROForwarding`.
  static let groForwarding: JSON = ["name": .string(GRODevices.variable), "value": "true"]

  /// The agent sees a folder under the node's path, so that its messages name the right one.
  private mutating func set(_ folders: CNIFolders) {
    guard let own = self[Self.agents]?.object.cniFolders, own != folders else { return }
    let pod = "spec.template.spec"
    let agent = "\(pod).containers.[name=agent]"
    change(Self.agents, "\(agent).command") { command in
      let words = command.array ?? []
      let values: [JSON: JSON] = [
        "--cni-conf": .string(folders.conf), "--cni-bin": .string(folders.bin),
      ]
      command = .array(zip([JSON.null] + words, words).map { values[$0] ?? $1 })
    }
    for (name, path) in [("conf", folders.conf), ("bin", folders.binMount)] {
      change(Self.agents, "\(agent).volumeMounts.[name=\(name)].mountPath") { $0 = .string(path) }
      change(Self.agents, "\(pod).volumes.[name=\(name)].hostPath.path") { $0 = .string(path) }
    }
  }

  private mutating func removeCNIFolders() {
    let pod = "spec.template.spec"
    let agent = "\(pod).containers.[name=agent]"
    change(Self.agents, "\(agent).command") { command in
      let (words, flags): ([JSON], [JSON]) = (command.array ?? [], ["--cni-conf", "--cni-bin"])
      command = .array(
        zip([JSON.null] + words, words).filter { !flags.contains($0) && !flags.contains($1) }.map(
          \.1))
    }
    for list in ["\(agent).volumeMounts", "\(pod).volumes"] {
      change(Self.agents, list) {
        $0 = .array(($0.array ?? []).filter { $0["name"] != "conf" && $0["name"] != "bin" })
      }
    }
    change(Self.agents, "spec.template.metadata.labels") { $0[ObjectNames.cniPlugin] = "false" }
  }

  private mutating func set(_ storage: InstallSettings.Storage) {
    change(Self.peers) { peers in
      guard var claim = peers.claimTemplates.first else { return }
      switch storage {
      case .volume(let volume): return peers.replaceClaimTemplates(by: [volume])
      case .claim(let installed): claim = installed
      case .newClaim(let name): claim["spec"]?["storageClassName"] = name.map(JSON.string)
      }
      peers.json["spec"]?["volumeClaimTemplates"] = [claim]
    }
  }

  private mutating func set(_ settings: ServiceSettings) {
    change(Self.peerService) { service in
      var spec = service.spec
      spec["ports"] = .array(
        service.ports.filter { !settings.isTCPOnly || $0["protocol"] == "TCP" }.map { port in
          // Others know one node port for both protocols, and the server would give an added port another one.
          let number =
            settings.nodePorts[port["protocol"]?.string ?? ""] ?? settings.nodePorts.values.min()
          var port = port
          port["nodePort"] = number.map(JSON.integer)
          return port
        })
      spec["type"] = .string(settings.type)
      spec["loadBalancerClass"] = settings.balancerClass.map(JSON.string)
      if settings.trafficPolicy != nil || settings.type == "ClusterIP" {
        spec["externalTrafficPolicy"] = settings.trafficPolicy.map(JSON.string)
      }
      spec["selector"] = settings.selector ?? spec["selector"]
      service.json["spec"] = spec
      service.setAnnotations(service.annotations.merging(settings.annotations) { $1 })
    }
  }

  /// The Service that leads to each gateway by a port of its own.
  ///
  /// Its traffic policy is `Cluster`, because a load balancer probes a node for all ports at once.
  private static func gateways(_ settings: ServiceSettings) -> InstallObject {
    let ports = (0..<gatewayLimit).map { replica -> JSON in
      let name = JSON.string("tunnel-\(replica)")
      return [
        "name": name, "protocol": "UDP", "port": .integer(Int64(firstGatewayPort + replica)),
        "targetPort": name,
      ]
    }
    let selector = [
      "app.kubernetes.io/name": "starling-gateway",
      ObjectNames.component: ObjectNames.gatewayComponent,
    ]
    let spec = JSON.object([
      "type": .string(settings.type), "externalTrafficPolicy": "Cluster",
      "selector": .texts(selector), "loadBalancerClass": settings.balancerClass.map(JSON.string),
      "ports": .array(ports),
    ])
    var service = KubernetesObject(.services, Exposure.gateways, ["spec": spec])
    service.json["metadata"]?["labels"] = .texts([Ownership.partOf: ObjectNames.manager])
    service.setAnnotations(settings.annotations)
    return InstallObject(.services, service)
  }

  private mutating func set(_ options: [String: String], version: Int) {
    let (key, text) = (InstallSettings.optionsVersionKey, version == 0 ? nil : String(version))
    change(Self.peers) {
      FieldPath(members: "spec", "template", "metadata", "annotations", key)
        .set(text.map(JSON.string), in: &$0.json)
    }
    guard !options.isEmpty else { return }
    let map = KubernetesObject(
      .configMaps, InstallSettings.optionsMap.key, ["data": .texts(options)])
    objects.append(InstallObject(.configMaps, map).annotated(key, text))
  }

  private mutating func grant(configMaps names: [String]) {
    change(Self.dnsRole, "rules") { rules in
      rules = .array(
        (rules.array ?? []).map { rule in
          guard let known = rule["resourceNames"]?.array else { return rule }
          var rule = rule
          rule["resourceNames"] = .array(
            known + names.map(JSON.string).filter { !known.contains($0) })
          return rule
        })
    }
  }

  private mutating func allow(_ keys: [String], in policy: String) {
    let id = ObjectID(.admissionPolicies, ObjectKey(name: policy))
    let known = self[id]?.object.allowedKeys ?? []
    let all = JSON.array((known + keys.filter { !known.contains($0) }).map(JSON.string))
    change(id, KubernetesObject.allowedKeysPath) { $0 = .string(all.description) }
  }
}

extension KubernetesObject {
  /// The claim templates of a StatefulSet.
  var claimTemplates: [JSON] { spec["volumeClaimTemplates"]?.array ?? [] }

  /// Replaces each claim template by a volume of its name: the one in `volumes`, or else an emptyDir.
  mutating func replaceClaimTemplates(by volumes: [JSON] = []) {
    let names = claimTemplates.compactMap { $0.at("metadata", "name") }
    guard !names.isEmpty else { return }
    let added = names.map { name -> JSON in
      volumes.first { $0["name"] == name } ?? ["name": name, "emptyDir": .empty]
    }
    let present = spec.at("template", "spec", "volumes")?.array ?? []
    json["spec"]?["template"]?["spec"]?["volumes"] = .array(present + added)
    json["spec"]?["volumeClaimTemplates"] = nil
  }
}

extension JSON {
  /// Returns the value with each string replaced that is one of `names`, also as a literal of CEL.
  fileprivate func renaming(_ names: [String: String]) -> JSON {
    switch self {
    case .string(let text):
      .string(names[text] ?? names.first { "'\($0.key)'" == text }.map { "'\($0.value)'" } ?? text)
    case .array(let items): .array(items.map { $0.renaming(names) })
    case .object(let members): .object(members.map { Member($0.name, $0.value.renaming(names)) })
    default: self
    }
  }
}
