internal import Base
internal import Kubernetes
internal import Slices

/// The EndpointSlices that belong to an import's derived Service, and not to the import.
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
enum DerivedEndpoints {
  /// The label that names the import.
  static let importLabel = "starling.dev/import"

  /// Returns the labels of one.
  static func labels(of service: ServiceName, in slice: String) -> [String: String] {
    let derived = service.derivedName
    return [ObjectNames.slice: slice, importLabel: service.name, ObjectNames.serviceName: derived]
  }
}

extension DesiredObject {
  /// Creates an EndpointSlice that Starling manages.
  init(
    endpointSlice key: ObjectKey, labels: [String: String], _ family: IPAddress.Family,
    ports: [JSON], endpoints: [JSON], owner: ObjectID?
  ) {
    var labels = labels
    labels[ObjectNames.endpointSliceManager] = ObjectNames.endpointSliceManagerName
    let type = ImportPlanner.name(family)
    self.init(
      .endpointSlices, key, labels: labels,
      ["addressType": type, "ports": .array(ports), "endpoints": .array(endpoints)], owner: owner)
  }
}
