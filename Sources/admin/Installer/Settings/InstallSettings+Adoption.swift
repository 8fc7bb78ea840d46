internal import Base
internal import Kubernetes

extension InstallSettings {
  /// Reads the settings of a cluster. An object that exists decides, because an admin or an older installer may have changed
  /// it. The stored settings stand in for the others.
  public init(adopting facts: ClusterFacts) {
    self = InstallSettings(storedOn: facts.binding) ?? InstallSettings()
    options = facts.options.filter { ClusterSurvey.managedOptions.contains($0.key) }
    adoptWorkloads(facts)
    adoptServices(facts)
    for policy in facts.policies where policy.hasAllowedKeys {
      allowedKeys[policy.name] = policy.allowedKeys
    }
    if images == nil,
      let policy = facts.policies.first(where: { $0.name == Release.gatewayPolicy }),
      let peer = policy.literal("image"), let node = policy.literal("nodeImage")
    {
      images = ImageNames(peer: peer, node: node)
    }
    let versions = [
      facts.object(Self.optionsMap)?.object.metadata,
      facts.statefulSet?.spec.at("template", "metadata"),
    ].map { $0?.at("annotations", Self.optionsVersionKey)?.string.flatMap { UInt32($0) } ?? 0 }
    optionsVersion = Int(versions.max() ?? 0)
  }

  private mutating func adoptWorkloads(_ facts: ClusterFacts) {
    if let path = facts.option(ClusterSurvey.dataPathOption).flatMap(DataPath.init) {
      dataPath = path
    } else if facts.agents != nil || facts.statefulSet != nil {
      dataPath = .nodes
    }
    cni = facts.agents?.cniFolders ?? cni
    if let agents = facts.agents {
      allowsPlugin =
        agents.spec.at("template", "metadata", "labels", ObjectNames.cniPlugin) != "false"
      allowsGROForwarding =
        agents.containers.first?["env"]?.array?.contains(Release.groForwarding) == true
    }
    guard let peers = facts.statefulSet else { return }
    // A changed image is an edit, and does not become that of the gateways.
    let rendered = InstallObject(.statefulSets, peers).base?.object ?? peers
    images = ImageNames(peers: rendered, agents: facts.agents) ?? images
    let volumes = peers.spec.at("template", "spec", "volumes")?.array ?? []
    storage =
      peers.claimTemplates.first.map(Storage.claim)
      ?? .volume(volumes.first { $0["name"] == "data" } ?? Release.emptyVolume)
  }

  private mutating func adoptServices(_ facts: ClusterFacts) {
    if let service = facts.peerService {
      peerService = ServiceSettings(adopting: service)
      if PeerSet(facts).hasOwnAddresses { peerService?.selector = service.spec["selector"] }
    } else if let ports = peerService?.nodePorts {
      let taken = Set(facts.services.flatMap(\.ports).compactMap { $0["nodePort"]?.integer })
      peerService?.nodePorts = ports.filter { !taken.contains($0.value) }
    }
    if let service = facts.services.first(where: { $0.key == Exposure.gateways }) {
      gatewayService = ServiceSettings(adopting: service)
    }
  }
}

extension KubernetesObject {
  static let allowedKeysPath = "spec.variables.[name=allowedKeys].expression"

  fileprivate var hasAllowedKeys: Bool { FieldPath(Self.allowedKeysPath)?.value(in: json) != nil }

  /// The keys that a policy lets webhooks add. The expression is a list in CEL and in JSON.
  var allowedKeys: [String] {
    let text = FieldPath(Self.allowedKeysPath)?.value(in: json)?.string
    return text.flatMap { try? JSON(parsing: $0) }?.array?.compactMap(\.string) ?? []
  }

  /// Returns the text of a policy's variable that is a string in CEL.
  fileprivate func literal(_ name: String) -> String? {
    let text = FieldPath("spec.variables.[name=\(name)].expression")?.value(in: json)?.string
    let parts = text?.split(separator: "'", omittingEmptySubsequences: false) ?? []
    return parts.count == 3 ? String(parts[1]) : nil
  }

  /// The folders in the command of the node agents' DaemonSet.
  var cniFolders: CNIFolders? {
    let command = containers.first?["command"]?.array?.compactMap(\.string) ?? []
    func folder(_ flag: String) -> String? { command.drop { $0 != flag }.dropFirst().first }
    guard let conf = folder("--cni-conf"), let bin = folder("--cni-bin") else { return nil }
    return CNIFolders(conf: conf, bin: bin)
  }
}
