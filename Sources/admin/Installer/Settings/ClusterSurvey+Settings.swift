internal import Base
internal import Kubernetes
internal import Operator

extension Release {
  /// Returns the objects that the flags give without a cluster, and so without its options.
  public func commonObjects(_ choices: InstallChoices) -> [InstallObject] {
    var choices = choices
    choices.stage = .forecast
    var settings = ClusterSurvey(ClusterFacts()).settings(choices, of: self)
    settings.options = [:]
    if choices.wantsVolumes { settings.storage = .newClaim(className: choices.storageClass) }
    return render(settings)
  }
}

/// Resolves a cluster's settings. Each comes from a flag, else from what is installed, else from detection.
extension ClusterSurvey {
  static let clusterOption = "STARLING_CLUSTER"
  private static let rangeOptions = (
    pods: "STARLING_RANGES_PODS", services: "STARLING_RANGES_SERVICES",
    nodes: "STARLING_RANGES_NODES"
  )
  /// The options that the installer sets. All others are the admin's.
  static let managedOptions: Set = [
    clusterOption, PeerAddresses.addressOption, PeerAddresses.serviceOption, adapterOption,
    configMapsOption, dataPathOption, rangeOptions.pods, rangeOptions.services, rangeOptions.nodes,
  ]

  /// Returns whether the cluster's objects are those of this release.
  public func runs(_ release: Release) -> Bool {
    if let version = facts.peerRelease { return version == release.version }
    return installed.release.isEmpty
      ? installed.images?.tag == release.images?.tag : installed.release == release.version
  }

  /// Returns the images of an install, before webhooks rename them. A tag stays once the cluster has joined with it.
  public func images(_ choices: InstallChoices, of release: Release) -> ImageNames {
    let keepsTag = (facts.isMember || choices.keepsTag) && runs(release)
    return choices.images.names(of: release, installed: installed.images, keepsTag: keepsTag)
  }

  /// Returns the settings of `starling install`.
  public func settings(_ choices: InstallChoices, of release: Release) -> InstallSettings {
    var out = settings(of: release, images: images(choices, of: release), choices)
    let (exposure, addresses) = (Exposure(facts, choices.exposure), PeerAddresses(facts))
    let fixed = addresses.fixed(given: choices.addresses)
    let service = choices.stage == .exposed ? facts.peerService : nil
    let found = fixed ?? service.map(addresses.found) ?? addresses.earlier ?? []
    out.options = options(choices)
    out.options[PeerAddresses.addressOption] = found.isEmpty ? nil : found.joined(separator: ",")
    out.options[PeerAddresses.serviceOption] = fixed == nil ? PeerSet.key.name : nil
    out.peerService = exposure.peerService(at: found)
    let isBalanced =
      [.start, .waiting].contains(choices.stage)
      ? exposure.chosenForGateways ?? false
      : exposure.balancesGateways(peers: service, isFixed: fixed != nil)
    out.gatewayService = isBalanced ? exposure.gatewayService : nil
    return out
  }

  /// Returns the settings of another release, or of a repair: the options and the Services stay as they are.
  func settings(
    of release: Release, images: ImageNames?, _ choices: InstallChoices = InstallChoices()
  ) -> InstallSettings {
    let admission = facts.admission
    var out = installed
    out.release = release.version
    // The gateways' policy sees a Deployment after the webhooks, and the peer compares what it reads with what it wrote.
    out.images = images.map {
      ImageNames(
        peer: admission.images[$0.peer] ?? $0.peer, node: admission.images[$0.node] ?? $0.node)
    }
    // An edited range stays an edit, so that no later install takes it for one that was detected.
    for (option, text) in ranges where isEdited(option) { out.options[option] = text }
    out.storage = storage(choices)
    out.dataPath = dataPath(choices.platform)
    out.cni = cniFolders(choices.platform)
    out.allowsPlugin = choices.platform.allowsPlugin ?? out.allowsPlugin
    out.allowsGROForwarding = choices.platform.allowsGROForwarding ?? out.allowsGROForwarding
    out.dnsConfigMaps = dnsConfigMaps(choices.platform)
    out.peerService = Exposure(facts, ExposureChoices())
      .peerService(at: PeerAddresses(facts).earlier ?? [])
    for (policy, found) in [
      (Release.servicePolicy, admission.serviceKeys),
      (Release.gatewayPolicy, admission.gatewayKeys),
    ] {
      let known = out.allowedKeys[policy] ?? []
      let new = found.union(choices.platform.allowedAnnotations).subtracting(known)
      out.allowedKeys[policy] = known + new.sorted()
    }
    return out
  }

  private func storage(_ choices: InstallChoices) -> InstallSettings.Storage {
    let isChosen = choices.storageClass != nil || !choices.wantsVolumes
    if let storage = installed.storage, facts.statefulSet != nil || !isChosen { return storage }
    return usesVolumes(storageClass: choices.storageClass, isWanted: choices.wantsVolumes)
      ? .newClaim(className: choices.storageClass) : .volume(Release.emptyVolume)
  }

  private func options(_ choices: InstallChoices) -> [String: String] {
    let maps = dnsConfigMaps(choices.platform)
    var out = [
      Self.clusterOption: choices.cluster,
      Self.adapterOption: (choices.dns ?? adapter ?? .none).rawValue,
    ]
    out[Self.configMapsOption] = maps.isEmpty ? nil : maps.joined(separator: ",")
    let path = dataPath(choices.platform)
    if path != .nodes || installed.options[Self.dataPathOption] != nil {
      out[Self.dataPathOption] = path.rawValue
    }
    return out.merging(ranges) { $1 }
  }

  private var ranges: [String: String] {
    let (nodes, services) = (nodeRanges, serviceRanges)
    var out: [String: String] = [:]
    out[Self.rangeOptions.nodes] = ranges(Self.rangeOptions.nodes, nodes)
    out[Self.rangeOptions.services] = ranges(Self.rangeOptions.services, services)
    out[Self.rangeOptions.pods] = ranges(Self.rangeOptions.pods, podRanges, apart: nodes + services)
    return out
  }

  private func isEdited(_ option: String) -> Bool {
    let (id, path) = (InstallSettings.optionsMap, FieldPath(members: "data", option))
    let owned = facts.object(id).map { FieldOwners($0.object).ofOthers } ?? []
    return owned.contains { $0.path == path }
      || installed.edits.contains { $0.id == id && $0.path == path }
  }

  /// A change restarts the peers, so the installed ranges stay while they hold all that is detected.
  private func ranges(_ option: String, _ detected: [IPPrefix], apart: [IPPrefix] = []) -> String? {
    let text = installed.options[option]
    let known = (text ?? "").split(separator: ",").compactMap { IPPrefix(String($0)) }
    let areRight =
      detected.allSatisfy { range in known.contains { $0.contains(range) } }
      && !known.contains { apart.contains(where: $0.overlaps) }
    return areRight || detected.isEmpty ? text : detected.map(\.description).joined(separator: ",")
  }

  /// Returns a line for each way in which the platform makes the objects depart from the manifests.
  public func adaptations(_ choices: PlatformChoices) -> [String] {
    var out: [String] = []
    let folders = cniFolders(choices)
    if dataPath(choices) == .gateways {
      out.append("data path gateways" + (obstacleOfNodes.map { ", because \($0)" } ?? ""))
    } else if !(choices.allowsPlugin ?? installed.allowsPlugin) {
      out.append("no CNI plugin, so no overlay pod")
    } else if folders != .standard {
      out.append("CNI configurations in \(folders.conf), plugins in \(folders.bin)")
    }
    let maps = dnsConfigMaps(choices)
    if !maps.isEmpty { out.append("its DNS reads \(maps.joined(separator: ", "))") }
    let keys = facts.admission.serviceKeys.union(facts.admission.gatewayKeys).sorted()
    if !keys.isEmpty {
      out.append("allowing the keys that its webhooks add: \(keys.joined(separator: ", "))")
    }
    return out + facts.admission.images.sorted(by: <).map { "a webhook replaces \($0) by \($1)" }
  }
}
