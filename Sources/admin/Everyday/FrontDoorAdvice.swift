internal import Base
internal import InstallerIO
internal import Kubernetes

/// Tells the user of `starling export` about the clients of a Service that do not fail over without a front door.
struct FrontDoorAdvice {
  let service: K8s.Service
  let site: ContextCluster

  private static let ingresses: ResourceType = ResourceType(
    group: "networking.k8s.io", plural: "ingresses", kind: "Ingress")
  private static let routes: [ResourceType] = ["HTTPRoute", "GRPCRoute"].map {
    ResourceType(group: "gateway.networking.k8s.io", plural: $0.lowercased() + "s", kind: $0)
  }

  /// Returns `nil` if the Service has a front door, or no sign of such clients.
  func text() async -> String? {
    guard !service.wantsFrontDoor, !service.isHeadless, let entry = await entry() else {
      return nil
    }
    let context = site.client.context.isEmpty ? "" : " --context \(site.client.context.shellWord)"
    let fix =
      service.needsOwnPods.map { "\($0), so a front door does not help" }
      ?? "To let them, open the front door: kubectl\(context) -n \(service.namespace) annotate service \(service.name) \(ObjectNames.frontDoor)=true"
    return
      "\(site.title): clients outside of the slice that come through \(entry) do not fail over to other clusters. \(fix)"
  }

  /// A user who may not list these objects gets no advice.
  private func entry() async -> String? {
    if service.isReachedFromOutside { return "the load balancer or node ports of \(service.name)" }
    for type in [Self.ingresses] + Self.routes {
      let all = try? await site.client.list(type, namespace: service.namespace, most: 1_000)
      if let found = all?.first(where: { backends(of: $0).contains(service.name) }) {
        return "\(type.kind) \(found.name)"
      }
    }
    return nil
  }

  /// Returns the names of the Services to which an Ingress or a route of the Gateway API leads, in its own namespace.
  private func backends(of object: KubernetesObject) -> [String] {
    let rules = object.spec["rules"]?.array ?? []
    let paths = rules.flatMap { $0.at("http", "paths")?.array ?? [] }
    let ofIngress = (paths.map { $0["backend"] } + [object.spec["defaultBackend"]]).map {
      $0?["service"]
    }
    let ofRoute = rules.flatMap { $0["backendRefs"]?.array ?? [] }.filter {
      $0["kind"]?.string ?? "Service" == "Service"
        && $0["namespace"]?.string ?? service.namespace == service.namespace
    }
    return (ofIngress.compactMap { $0 } + ofRoute).compactMap { $0["name"]?.string }
  }
}
