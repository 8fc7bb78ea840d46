internal import Admin
internal import Base
internal import Installer
internal import InstallerIO
internal import Kubernetes
internal import Slices

/// Lets one cluster's peer scale a Deployment: binds its role, and labels the Deployment and its HPAs with the cap.
struct SpreadConsent: Sendable {
  private let site: ContextCluster
  private var objects: [(object: KubernetesObject, type: ResourceType)] = []

  private static let role = "starling-spread"
  private static let policy = ObjectKey(name: "starling-peer-spread")

  /// Looks at the cluster, and changes nothing.
  init(to name: DeploymentName, in site: ContextCluster) async throws {
    self.site = site
    let key = ObjectKey(namespace: name.namespace, name: name.name)
    guard let deployment = try await site.client.get(.deployments, key) else {
      throw AdminError(
        .failed, "\(site.title): Deployment \(name) not found; nothing was changed",
        fix: "A spread sets only the counts. Put the Deployment into each cluster first.")
    }
    for type in [ResourceType.admissionPolicies, .admissionBindings] {
      guard try await site.client.get(type, Self.policy) == nil else { continue }
      throw AdminError(
        .failed, "\(site.title): \(type.kind) \(Self.policy) not found; nothing was changed",
        fix:
          "Without it, the peer could change all Deployments. Run `starling repair`, or `starling upgrade`."
      )
    }
    // The HPAs come first, so that the peer never sees a Deployment that consents beside an HPA that does not.
    for autoscaler in try await site.client.list(.autoscalers, namespace: name.namespace).map(
      K8s.Autoscaler.init)
    where autoscaler.deployment == key && !autoscaler.hasController {
      objects.append((autoscaler.object, .autoscalers))
    }
    objects.append((deployment, .deployments))
  }

  /// - Parameter cap: `nil` keeps a cap that is there, and otherwise lets the cluster run the `total`.
  func give(cap: Int?, total: Int) async throws {
    for (object, type) in objects {
      guard cap == nil,
        let present = object.labels[Spread.consent] ?? object.annotations[Spread.consent]
      else {
        try await site.label(object, type, Spread.consent, "\(cap ?? total)")
        continue
      }
      guard Int(present) ?? 0 < total else { continue }
      site.session.note(
        "\(site.title): \(type.kind) \(object.key) keeps its cap of \(present); --cap raises it")
    }
    let subject: JSON = [
      "kind": "ServiceAccount", "name": "starling", "namespace": .string(ClusterSurvey.namespace),
    ]
    let role: JSON = [
      "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": .string(Self.role),
    ]
    try await site.create(
      KubernetesObject(
        .clusterRoleBindings, ObjectKey(name: Self.role), ["roleRef": role, "subjects": [subject]]),
      .clusterRoleBindings)
  }
}
