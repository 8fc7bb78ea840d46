internal import Admin
internal import Installer
internal import Kubernetes

extension ClusterClient {
  /// Creates the NetworkPolicies among `objects`. One that exists stays as it is, because an admin may have narrowed it.
  ///
  /// - Parameter isUpgrade: creates none beside policies that allow traffic. Starling has run under those, and its own would
  ///   undo their limits.
  func addPolicies(of objects: [InstallObject], isUpgrade: Bool, _ progress: InstallProgress)
    async throws
  {
    for policy in objects where policy.type == .networkPolicies {
      let present = try await list(.networkPolicies, namespace: policy.object.namespace)
      guard !present.contains(where: { $0.key == policy.id.key }) else { continue }
      let names = present.map(\.name).joined(separator: ", ")
      if isUpgrade, present.contains(where: { !K8s.NetworkPolicy($0).rules.isEmpty }) {
        progress.step(
          "\(context): Starling's Pods stay under the NetworkPolicies \(names); `starling install` would exempt them"
        )
        continue
      }
      try await apply(policy)
      guard !present.isEmpty else { continue }
      progress.step(
        "\(context): the NetworkPolicy \(policy.id.key) exempts Starling's Pods from \(names); if you narrow it, upgrades keep that"
      )
    }
  }
}
