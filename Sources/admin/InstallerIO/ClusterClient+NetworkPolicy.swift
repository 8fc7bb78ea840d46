internal import Admin
internal import Installer
internal import Kubernetes

extension ClusterClient {
  /// Creates the NetworkPolicies among `objects`. One that exists stays as it is, because an admin may have narrowed it.
  ///
  /// - Parameter hasRun: creates none beside policies that allow traffic. Starling has run under those, and its own would
  ///   undo their limits.
  func addPolicies(of objects: [InstallObject], hasRun: Bool, _ progress: InstallProgress)
    async throws
  {
    for policy in objects where policy.type == .networkPolicies {
      let present = try await list(.networkPolicies, namespace: policy.object.namespace)
      guard !present.contains(where: { $0.key == policy.id.key }) else { continue }
      let names = present.map(\.name).joined(separator: ", ")
      if hasRun, present.contains(where: { !K8s.NetworkPolicy($0).rules.isEmpty }) {
        progress.step(
          "\(context): Starling's Pods stay under the NetworkPolicies \(names); deploy/kubernetes/network.yaml would exempt them"
        )
        continue
      }
      try await apply(policy)
      guard hasRun || !present.isEmpty else { continue }
      let others = present.isEmpty ? "policies that deny by default" : names
      progress.step(
        "\(context): the NetworkPolicy \(policy.id.key) exempts Starling's Pods from \(others); if you narrow it, upgrades keep that"
      )
    }
  }
}
