public import Base
public import Kubernetes
public import Operator

/// The conclusions that `starling install` draws from a cluster's facts.
public struct ClusterSurvey: Hashable, Sendable {
  public let facts: ClusterFacts
  /// The settings of an earlier install; empty if there was none.
  public let installed: InstallSettings

  public static let namespace = "starling-system"
  /// The policies that bound a peer's rights are of this release.
  static let oldest = (major: 1, minor: 30)

  public init(_ facts: ClusterFacts) {
    self.facts = facts
    installed = InstallSettings(adopting: facts)
  }

  // MARK: - What has to be put right

  /// Returns the problems that prevent `starling install`.
  ///
  /// - Parameter storageClass: that the user named.
  public func problems(
    storageClass: String?, dns: ClusterDNSPlanner.Adapter?, choices: PlatformChoices = .init()
  ) -> [InstallProblem] {
    // Nothing else is known without rights.
    guard facts.missingRights.isEmpty else { return versionProblems + rightsProblems }
    // Exempting the namespace from a policy helps no cluster whose nodes cannot run gateways.
    let ofPods = nodeProblems.isEmpty ? admissionProblems(choices) : nodeProblems
    return versionProblems + ownerProblems + storageProblems(storageClass) + serviceTypeProblems
      + dnsProblems(dns, choices) + dataPathProblems(choices) + ofPods
  }

  /// The problems that prevent `starling upgrade`.
  public var upgradeProblems: [InstallProblem] {
    guard facts.missingRights.isEmpty else { return rightsProblems }
    guard facts.statefulSet != nil else {
      return [
        elsewhereProblem ?? .init("Starling is not installed there", fix: "Run `starling install`.")
      ]
    }
    return versionProblems + ownerProblems
  }

  /// The problems that prevent the test request of `starling install`.
  public var checkProblems: [InstallProblem] {
    guard let space = facts.checkNamespace, !Ownership.isApplied(space) else { return [] }
    return [
      .init(
        "it has a namespace \(space.name) of someone else, and the test request would delete it",
        fix: "Give --no-check.")
    ]
  }

  /// The problem of a cluster whose peers are in another namespace. They depend on the same cluster-wide objects.
  public var elsewhereProblem: InstallProblem? {
    guard let home = facts.binding?.json["subjects"]?.array?.first?["namespace"]?.string,
      home != Self.namespace
    else { return nil }
    return .init(
      "the ClusterRoleBinding starling belongs to an installation in the namespace \(home.printable())",
      fix: "Manage that one with the tool that installed it, such as Helm.")
  }

  private var versionProblems: [InstallProblem] {
    let version = facts.version["gitVersion"]?.string ?? "unknown"
    let numbers = ["major", "minor"].map { name in
      // Some vendors write 34+.
      facts.version[name]?.string.flatMap { Int($0.prefix { "0"..."9" ~= $0 }) } ?? 0
    }
    guard (numbers[0], numbers[1]) < Self.oldest else { return [] }
    return [
      .init(
        "it runs Kubernetes \(version.printable())",
        fix:
          "Upgrade it to \(Self.oldest.major).\(Self.oldest.minor) or later: older ones lack the "
          + "admission policies that bound what Starling may do.")
    ]
  }

  public var rightsProblems: [InstallProblem] {
    guard !facts.missingRights.isEmpty else { return [] }
    return [
      .init(
        "your user may not \(facts.missingRights.joined(separator: ", "))",
        fix: "Use a context whose user has the ClusterRole cluster-admin.")
    ]
  }

  var ownerProblems: [InstallProblem] {
    if facts.namespace?.isTerminating == true {
      return [
        .init(
          "the namespace \(Self.namespace) is being deleted",
          fix: "Wait until it is gone: kubectl wait --for=delete namespace/\(Self.namespace)")
      ]
    }
    if facts.statefulSet?.labels[ObjectNames.managedBy] == "Helm"
      || facts.statefulSet?.annotations["meta.helm.sh/release-name"] != nil
    {
      return [
        .init(
          "Helm installed Starling there",
          fix: "Go on with `helm upgrade`, or remove the release first: helm uninstall starling -n "
            + Self.namespace)
      ]
    }
    return elsewhereProblem.map { [$0] } ?? []
  }

  private var serviceTypeProblems: [InstallProblem] {
    // Two implementations would write the same ServiceImports.
    var out: [InstallProblem] = []
    if facts.customResources.contains(where: { $0.name == "servicediscoveries.submariner.io" }) {
      out.append(
        .init(
          "Submariner serves the Multi-Cluster Services API there",
          fix: "Remove it first (subctl uninstall): both would write the same objects."))
    }
    let cilium = facts.configMaps.first { $0.name == "cilium-config" }?.json["data"]?.texts ?? [:]
    if cilium["clustermesh-enable-mcs-api"] == "true" {
      out.append(
        .init(
          "Cilium serves the Multi-Cluster Services API there",
          fix: "Set clustermesh.enableMCSAPISupport=false in Cilium's Helm values."))
    }
    let upgrade = "Upgrade the types: kubectl apply --server-side -f deploy/mcs-api"
    return out + (serviceTypeFault.map { [.init($0, fix: upgrade)] } ?? [])
  }

  /// The reason why a peer cannot work with the cluster's CRDs of the MCS API. It does without the fields that older ones lack.
  private var serviceTypeFault: String? {
    let (types, versions) = (serviceTypes, MCS.versions.joined(separator: ", "))
    guard !needsServiceTypes else { return nil }
    if let type = types.first(where: { !MCS.versions.contains(where: $0.serves) }) {
      return "its \(type.name) serves none of the versions \(versions)"
    }
    guard types.count == 2 else {
      return "of the two types of the Multi-Cluster Services API it has only \(types[0].name)"
    }
    let isShared = MCS.versions.contains { version in types.allSatisfy { $0.serves(version) } }
    return isShared
      ? nil : "its ServiceExports and ServiceImports share none of the versions \(versions)"
  }

  // MARK: - What is there

  /// The cluster's distribution of Kubernetes.
  public var platform: Platform { Platform(facts) }

  /// Whether the cluster has a part of an installation, which may have been cut off.
  public var hasStarling: Bool {
    facts.statefulSet != nil || facts.binding != nil
      || facts.namespace?.labels[Ownership.partOf] == ObjectNames.manager
  }

  /// Whether two contexts lead to one cluster. Copies of one etcd have one UID, and differ once Starling is in one of them.
  public func isSameCluster(as other: ClusterSurvey) -> Bool {
    !facts.uid.isEmpty && facts.uid == other.facts.uid
      && facts.namespace?.uid == other.facts.namespace?.uid
  }

  /// The CRDs of the MCS API, found by name because ClusterProfiles and other types share the API group.
  public var serviceTypes: [KubernetesObject] {
    facts.customResources.filter {
      ["\(ResourceType.serviceExports)", "\(ResourceType.serviceImports)"].contains($0.name)
    }
  }

  /// Whether OpenShift's operator manages the cluster's DNS.
  public var isOpenShift: Bool {
    facts.customResources.contains { $0.name == OpenShiftDNS.typeName }
  }

  /// Whether the types of the Multi-Cluster Services API have to be made. A run that was cut off may have made one.
  public var needsServiceTypes: Bool {
    serviceTypes.count < 2 && serviceTypes.allSatisfy { Ownership.isCreated(definition: $0) }
  }

  // MARK: - Ranges

  private func addresses(_ type: String) -> [IPAddress] {
    facts.nodes.flatMap { $0.addresses(type) }
  }

  public var nodeRanges: [IPPrefix] {
    ClusterNetworks.widened(
      addresses("InternalIP").compactMap { IPPrefix($0, length: $0.family.bits) }, to: (24, 64))
  }

  public var serviceRanges: [IPPrefix] {
    Set(facts.serviceRanges.compactMap { IPPrefix($0) }).sorted()
  }

  /// The nodes' address ranges for Pods. If a program other than Kubernetes assigns the addresses, the ranges come from
  /// the Pods' addresses.
  public var podRanges: [IPPrefix] {
    var known = facts.nodes.flatMap { node in
      (node.spec["podCIDRs"]?.array ?? []).compactMap { $0.string.flatMap { IPPrefix($0) } }
    }
    if known.isEmpty {
      known = facts.pods.filter { $0.spec["hostNetwork"] != true }.flatMap { pod in
        (pod.status["podIPs"]?.array ?? []).compactMap { entry in
          entry["ip"]?.string.flatMap { IPAddress($0) }.flatMap {
            IPPrefix($0, length: $0.family.bits)
          }
        }
      }
    }
    // A new node's range is beside the others.
    let wide = ClusterNetworks.widened(known, to: (16, 56))
    let taken = nodeRanges + serviceRanges
    return wide.flatMap { range in
      taken.contains(where: range.overlaps)
        ? ClusterNetworks.widened(known.filter(range.contains), to: (24, 64)) : [range]
    }.sorted()
  }
}

extension KubernetesObject {
  /// Of a Node.
  func addresses(_ type: String) -> [IPAddress] {
    (status["addresses"]?.array ?? []).filter { $0["type"] == .string(type) }
      .compactMap { $0["address"]?.string.flatMap { IPAddress($0) } }
  }

  /// Addresses and names that a load balancer gave a Service.
  var loadBalancerAddresses: [String] {
    (status.at("loadBalancer", "ingress")?.array ?? []).compactMap {
      $0["ip"]?.string ?? $0["hostname"]?.string
    }
  }

  /// Of a CustomResourceDefinition.
  func serves(_ version: String) -> Bool {
    (spec["versions"]?.array ?? []).contains {
      $0["name"] == .string(version) && $0["served"] == true
    }
  }
}
