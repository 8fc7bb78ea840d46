internal import Base

/// The section `slice/<s>/placement`: what the slice's namespaces carry in every cluster.
public struct SlicePlacement: Hashable, Sendable {
  /// The Kubernetes labels for each namespace; not in domains that decide on permissions.
  public var labels: [String: String]
  /// The resources that the Pods of one namespace may use together in one cluster, by Kubernetes resource name.
  public var quotas: [String: ResourceQuantity]
  /// The resources that all namespaces of all members may use together.
  public var totalQuotas: [String: ResourceQuantity] = [:]
  /// A LimitRange for containers: resources keyed by `default`, `defaultRequest`, `min` or `max`.
  public var limits: [String: [String: ResourceQuantity]] = [:]

  public init(labels: [String: String] = [:], quotas: [String: ResourceQuantity] = [:]) {
    self.labels = labels
    self.quotas = quotas
  }
}

extension SlicePlacement: SliceSection {
  public static let entryLimit = 64
  static let labelRule =
    "a Kubernetes label key, not of kubernetes.io, k8s.io, x-k8s.io or starling.dev"

  package init(reading reader: inout FieldReader) {
    labels = reader.textMap("labels", limit: Self.entryLimit)
    for (key, value) in labels.sorted(by: { $0.key < $1.key }) {
      let path = "labels.\(FieldReader.bare(key))"
      if !LabelRules.isKey(key) || Self.isReserved(key) {
        reader.report(
          path, "\(FieldReader.quoted(key)) cannot be set", allowed: Self.labelRule)
      } else if !LabelRules.isValue(value) {
        reader.report(
          path, "\(FieldReader.quoted(value)) is not a label value",
          allowed: "at most 63 of letters, digits, '-', '_' and '.'")
      }
    }
    quotas = Self.resources("quotas", &reader)
    totalQuotas = Self.resources("totalQuotas", &reader)
    guard var range = reader.map("limits") else { return }
    for name in ["default", "defaultRequest", "min", "max"] {
      limits[name] = Self.resources(name, &range)
    }
    limits = limits.filter { !$0.value.isEmpty }
    range.refuseUnknownFields()
  }

  private static func resources(_ field: String, _ reader: inout FieldReader) -> [String:
    ResourceQuantity]
  {
    var quotas: [String: ResourceQuantity] = [:]
    for (name, text) in reader.textMap(field, limit: Self.entryLimit)
      .sorted(by: { $0.key < $1.key })
    {
      let path = "\(field).\(FieldReader.bare(name))"
      if !LabelRules.isKey(name) {
        reader.report(
          path, "\(FieldReader.quoted(name)) is not a resource name",
          allowed: "a Kubernetes resource name such as cpu, limits.memory or pods")
      } else if let quantity = ResourceQuantity(text) {
        quotas[name] = quantity
      } else {
        reader.report(
          path, "\(FieldReader.quoted(text)) is not a quantity",
          allowed: "a Kubernetes quantity such as 8, 500m or 16Gi")
      }
    }
    return quotas
  }

  /// Labels by which clusters decide what may run in a namespace (Pod security, injection) and who
  /// takes part in a slice are local matters, which no manifest can set.
  private static func isReserved(_ key: String) -> Bool {
    let parts = key.split(separator: "/")
    guard parts.count == 2 else { return false }
    return ["kubernetes.io", "k8s.io", "x-k8s.io", "starling.dev"].contains {
      parts[0] == $0 || parts[0].hasSuffix("." + $0)
    }
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("labels", labels)
    writer.put("quotas", quotas.mapValues(\.description))
    writer.put("totalQuotas", totalQuotas.mapValues(\.description))
    writer.put("limits", limits, default: [:]) {
      .map(fields: $0.mapValues { .map(fields: $0.mapValues { .string("\($0)") }) })
    }
  }
}
