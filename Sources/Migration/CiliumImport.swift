public import Base
internal import Slices

extension Conversion {
  /// Converts the global Services of one Cilium cluster into exports. Other Services need no change.
  public init(cilium documents: [Value]) {
    for object in Self.objects(documents) {
      let subject = Self.subject(object)
      let service = ServiceName(
        namespace: object["metadata"]?["namespace"]?.string ?? "default", name: Self.name(object))
      guard object["kind"] == "Service", NameRules.isLabel(service.name),
        NameRules.isLabel(service.namespace)
      else {
        note(
          .refused, subject,
          "this is not a valid Service; write policies as the slice's access.rules")
        continue
      }
      var left = object["metadata"]?["annotations"]?.fields ?? []
      // Cilium 1.13 renamed its annotations and still reads the old ones.
      func take(_ new: String, _ old: String) -> String? {
        let names = ["service.cilium.io/\(new)", "io.cilium/\(old)"]
        defer { left.removeAll { names.contains($0.name) } }
        return names.compactMap { name in left.first { $0.name == name }?.value.string }.first?
          .lowercased()
      }
      guard take("global", "global-service") == "true" else { continue }
      note(
        .changed, subject,
        "clients have to call \(service.name).\(service.namespace).svc.\(NameRules.clustersetZone)")
      if take("shared", "shared-service") ?? "true" == "true" {
        // Without an affinity Cilium uses all clusters, and Starling the local one.
        let affinity =
          EndpointAffinity(rawValue: take("affinity", "service-affinity") ?? "")
          ?? EndpointAffinity.none
        exports.append(Export(cluster: "", service: service, slice: "", affinity: affinity))
      } else {
        note(
          .changed, subject,
          "it is not shared, so it gets no export, and that name leads to other clusters only")
      }
      for field in left
      where field.name.hasPrefix("service.cilium.io/") || field.name.hasPrefix("io.cilium/") {
        note(.dropped, "\(subject) \(field.name)", "an export has no such setting")
      }
    }
  }
}
