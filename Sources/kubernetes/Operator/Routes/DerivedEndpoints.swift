internal import Base
internal import Kubernetes
internal import Slices

/// Makes the EndpointSlices that belong to an import's derived Service, and not to the import.
///
/// Some readers of Services cannot use the import's EndpointSlices:
/// - Istio skips an EndpointSlice that has the label `multicluster.kubernetes.io/service-name`
///   (istio/istio, `pilot/pkg/serviceregistry/kube/controller/endpointslice.go`).
/// - ingress-nginx skips one whose name does not begin with the name of its Service
///   (kubernetes/ingress-nginx, `internal/ingress/controller/store/endpointslice.go`).
///
/// kube-proxy reads both kinds, and uses an address and port once (kubernetes/kubernetes,
/// `pkg/proxy/endpointslicecache.go`). So the import's objects keep their names and labels, and neither an upgrade nor a
/// rollback leaves the Service without endpoints. An earlier release deletes these objects, because they are labelled as ours.
struct DerivedEndpoints {
  /// The label that names the import.
  static let importLabel = "starling.dev/import"

  var service: ServiceName
  var slice: String
  var owner: ObjectID

  /// Returns one EndpointSlice.
  ///
  /// - Parameters:
  ///   - suffix: the part of its name that follows the name of the derived Service and a hyphen.
  ///   - members: `addressType`, `ports` and `endpoints`.
  func object(_ suffix: String, _ members: [String: JSON?]) -> DesiredObject {
    let derived = ImportPlanner.derivedName(service)
    return DesiredObject(
      .endpointSlices, ObjectKey(namespace: service.namespace, name: "\(derived)-\(suffix)"),
      labels: [
        ObjectNames.slice: slice, Self.importLabel: service.name, ObjectNames.serviceName: derived,
        ObjectNames.endpointSliceManager: ObjectNames.endpointSliceManagerName,
      ], members, owner: owner)
  }
}
