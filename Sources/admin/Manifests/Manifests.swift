/// The files of `deploy/kubernetes` and `deploy/mcs-api`: `starling install` makes what kubectl and Helm make, from the
/// same text.
public enum Manifests {
  /// Names as the kustomization lists them.
  public static let files: [String: [UInt8]] = [
    "namespace.yaml": PackageResources.namespace_yaml,
    "quota.yaml": PackageResources.quota_yaml,
    "network.yaml": PackageResources.network_yaml,
    "crds/clusterpeers.yaml": PackageResources.clusterpeers_yaml,
    "crds/nodenetworks.yaml": PackageResources.nodenetworks_yaml,
    "crds/nodetables.yaml": PackageResources.nodetables_yaml,
    "crds/signedchangesets.yaml": PackageResources.signedchangesets_yaml,
    "crds/slicegateways.yaml": PackageResources.slicegateways_yaml,
    "crds/slices.yaml": PackageResources.slices_yaml,
    "rbac.yaml": PackageResources.rbac_yaml,
    "policies.yaml": PackageResources.policies_yaml,
    "dns.yaml": PackageResources.dns_yaml,
    "names.yaml": PackageResources.names_yaml,
    "peer.yaml": PackageResources.peer_yaml,
    "node-agent.yaml": PackageResources.node_agent_yaml,
  ]

  public static let kustomization = PackageResources.kustomization_yaml

  /// The registry of `deploy/release.ini`; `nil` until a maintainer replaces the example.
  public static var registry: String? {
    let lines = String(decoding: PackageResources.release_ini, as: UTF8.self).split(separator: "\n")
    let value = lines.first { $0.hasPrefix("registry") }?.split(whereSeparator: " =".contains).last
    return value == "registry.example.org" ? nil : value.map(String.init)
  }

  /// The types of the Multi-Cluster Services API.
  public static let serviceTypes = [
    PackageResources.serviceexports_yaml, PackageResources.serviceimports_yaml,
  ]
}
