internal import Admin
internal import Installer
internal import Kubernetes

extension ClusterClient {
  /// Applies objects of the manifests, except a NetworkPolicy that exists: an admin may have narrowed it.
  func apply(manifests objects: [InstallObject], _ progress: InstallProgress) async throws {
    for policy in objects where policy.type == .networkPolicies {
      let present = try await list(.networkPolicies, namespace: policy.object.namespace).map(\.name)
      guard !present.contains(policy.object.name) else { continue }
      try await apply(policy)
      guard !present.isEmpty else { continue }
      progress.step(
        "\(context): the NetworkPolicy \(policy.id.key) exempts Starling's Pods from \(present.joined(separator: ", ")); if you narrow it, upgrades keep that"
      )
    }
    try await apply(objects.filter { $0.type != .networkPolicies })
  }
}
