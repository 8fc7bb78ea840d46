internal import Base
public import Kubernetes

/// Everything in which the objects of one cluster differ from those of their release. A field that is `nil` or empty leaves
/// the manifests as they are.
///
/// They are stored as an annotation of the ClusterRoleBinding `starling`. No Pod of Starling can write that, it outlasts the
/// peers' namespace, and the apply of an older installer removes it.
public struct InstallSettings: Hashable, Sendable {
  /// The place of the peers' data.
  enum Storage: Hashable, Sendable {
    /// The manifest's claim, with this class or the default one.
    case newClaim(className: String?)
    /// The claim template of the StatefulSet, which cannot change.
    case claim(JSON)
    case volume(JSON)
  }

  /// The version of the manifests; empty if it is not known.
  public var release = ""
  public var images: ImageNames?
  var storage: Storage?
  var dataPath: DataPath?
  var cni: CNIFolders?
  /// Whether node agents mount the CNI folders.
  var allowsPlugin = true
  /// Whether node agents may change `rx-udp-gro-forwarding`.
  var allowsGROForwarding = false
  /// The ConfigMaps in `kube-system` that a peer may edit besides those that it knows.
  var dnsConfigMaps: [String] = []
  /// The keys that webhooks may add, by the name of the policy.
  var allowedKeys: [String: [String]] = [:]
  var peerService: ServiceSettings?
  /// `nil` if the gateways share no load balancer.
  var gatewayService: ServiceSettings?
  /// Those of the peers' options that the installer sets.
  public internal(set) var options: [String: String] = [:]
  /// Rises with each change of `options` that needs a restart. The peers' template has it too, so Kubernetes restarts them.
  var optionsVersion = 0
  public internal(set) var edits: [Edit] = []

  public init() {}

  static let key = "starling.dev/settings"
  static let optionsVersionKey = "starling.dev/options-version"
  static let binding = ObjectID(.clusterRoleBindings, ObjectKey(name: "starling"))
  public static let optionsMap = ObjectID(
    .configMaps, ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-peer"))
  private static let format: JSON = "starling-settings-v1"

  /// The cluster's name in the ClusterSet.
  public var cluster: String? { options[ClusterSurvey.clusterOption] }

  /// Reads the settings that are stored on the binding; `nil` if it has none, or they are unreadable.
  public init?(storedOn binding: KubernetesObject?) {
    guard let json = binding?.annotations[Self.key].flatMap({ try? JSON(parsing: $0) }),
      json["format"] == Self.format
    else { return nil }
    release = json["release"]?.string ?? ""
    if let peer = json["image"]?.string, let node = json["nodeImage"]?.string {
      images = ImageNames(peer: peer, node: node)
    }
    storage =
      json["claim"].map(Storage.claim) ?? json["volume"].map(Storage.volume)
      ?? json["storageClass"].map { .newClaim(className: $0.string) }
    dataPath = json["dataPath"]?.string.flatMap(DataPath.init)
    if let conf = json["cniConf"]?.string, let bin = json["cniBin"]?.string {
      cni = CNIFolders(conf: conf, bin: bin)
    }
    allowsPlugin = json["cniPlugin"] != false
    allowsGROForwarding = json["udpGROForwarding"] == true
    dnsConfigMaps = json["dnsConfigMaps"]?.array?.compactMap(\.string) ?? []
    for policy in json["allowedKeys"]?.members ?? [] {
      allowedKeys[policy.name] = policy.value.array?.compactMap(\.string)
    }
    peerService = ServiceSettings(json: json["peerService"])
    gatewayService = ServiceSettings(json: json["gatewayService"])
    options = json["options"]?.texts ?? [:]
    edits = json["edits"]?.array?.compactMap { Edit(json: $0) } ?? []
  }

  /// The text of the annotation.
  var stored: String {
    var json = JSON.object([
      "format": Self.format, "release": .string(release),
      "image": images.map { .string($0.peer) }, "nodeImage": images.map { .string($0.node) },
      "dataPath": dataPath.map { .string($0.rawValue) },
      "cniConf": cni.map { .string($0.conf) }, "cniBin": cni.map { .string($0.bin) },
    ])
    if !allowsPlugin { json["cniPlugin"] = false }
    if allowsGROForwarding { json["udpGROForwarding"] = true }
    json["dnsConfigMaps"] = .array(dnsConfigMaps.map(JSON.string))
    json["allowedKeys"] = .object(allowedKeys.mapValues { JSON.array($0.map(JSON.string)) })
    json["peerService"] = peerService?.json
    json["gatewayService"] = gatewayService?.json
    json["options"] = .texts(options)
    json["edits"] = .array(edits.map(\.json))
    switch storage {
    case .newClaim(let name)?: json["storageClass"] = name.map(JSON.string) ?? JSON.null
    case .claim(let claim)?: json["claim"] = claim
    case .volume(let volume)?: json["volume"] = volume
    case nil: break
    }
    return json.description
  }
}
