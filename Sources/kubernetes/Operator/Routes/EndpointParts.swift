internal import Base
internal import Kubernetes
internal import Slices

/// How a service's endpoints are divided among its written EndpointSlices. An endpoint stays in its object and a new endpoint
/// goes into the first with room, so a change writes few objects.
extension ServiceReader {
  /// The default of the built-in EndpointSlice controller.
  private static let endpointsPerSlice = 100

  /// Returns the objects' keys with their endpoints, ascending by address. No endpoints give one empty object.
  ///
  /// - Parameter prefix: the objects' names without their numbers.
  func divide<Endpoint>(
    _ endpoints: [Endpoint], prefix: String, address: (Endpoint) -> IPAddress
  ) -> [(key: ObjectKey, endpoints: [Endpoint])] {
    let placed = partNumbers(ofObjectsNamed: prefix)
    var parts: [Int: [Endpoint]] = [:]
    var unplaced: [Endpoint] = []
    for endpoint in endpoints {
      if let number = placed[address(endpoint)] {
        parts[number, default: []].append(endpoint)
      } else {
        unplaced.append(endpoint)
      }
    }
    var number = 0
    for endpoint in unplaced {
      while parts[number]?.count ?? 0 >= Self.endpointsPerSlice { number += 1 }
      parts[number, default: []].append(endpoint)
    }
    if parts.isEmpty { parts[0] = [] }
    return parts.sorted { $0.key < $1.key }.map { number, endpoints in
      (
        ObjectKey(namespace: service.namespace, name: "\(prefix)\(number)"),
        endpoints.sorted { address($0) < address($1) }
      )
    }
  }

  /// The addresses that kube-proxy has as ready from our EndpointSlices. It keeps a client's affinity only to those
  /// (kubernetes/kubernetes, `writeServiceToEndpointRules` in `pkg/proxy/iptables/proxier.go`).
  var listedAsReady: Set<IPAddress> {
    let written = writtenEndpointSlices.filter { $0.labels[ObjectNames.serviceName] != nil }
    return Set(written.flatMap(\.endpoints).filter(\.isReady).compactMap(\.address))
  }

  /// True if kube-proxy has a ready borrowed endpoint under the service's ordinary name.
  var hasFailedOver: Bool {
    writtenEndpointSlices.contains { part in
      part.labels[ObjectNames.serviceName] == service.name && !part.isHiddenFromProxy
        && part.endpoints.contains(where: \.isReady)
    }
  }

  /// Returns the number of the existing EndpointSlice that lists each address.
  private func partNumbers(ofObjectsNamed prefix: String) -> [IPAddress: Int] {
    var out: [IPAddress: Int] = [:]
    for object in writtenEndpointSlices where object.name.hasPrefix(prefix) {
      guard let number = Int(object.name.dropFirst(prefix.count)) else { continue }
      for address in object.endpoints.compactMap(\.address) { out[address] = number }
    }
    return out
  }
}
