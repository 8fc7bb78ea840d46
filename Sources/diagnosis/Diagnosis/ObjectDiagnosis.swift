internal import Base
public import Kubernetes
public import Operator
public import Slices

/// Findings about single objects of a Kubernetes cluster. Only members of an object's slice see their details.
public struct ObjectDiagnosis: Sendable {
  /// The warnings of the operator that still hold. Each becomes a finding whose code is its reason.
  public var warnings: [EventRecorder.Statement] = []
  /// The API server's reasons for refusing objects of the peer.
  public var refusals: [ObjectID: String] = [:]

  private let objects: ClusterObjects?
  private let view: ClustersetView
  private let cluster: String

  /// The reasons of warnings whose causes have other findings.
  private static let covered: Set<String> = [
    "Pending", "Failed", "NoService", "InvalidServiceType", "GatewaySilent", "TunnelUnreachable",
    "AddressesLow",
  ]

  /// Takes the watched objects, if they are known.
  public init(_ objects: ClusterObjects?, view: ClustersetView, cluster: String) {
    (self.objects, self.view, self.cluster) = (objects, view, cluster)
  }

  public var findings: [Finding] {
    let refused = refusals.sorted { $0.key < $1.key }.map {
      Finding(.objectRefused, "\($0.key)", $0.value, slice: slice(of: $0.key))
    }
    let stated = warnings.filter { !Self.isCovered($0.reason) }.map {
      Finding(reason: $0.reason, Self.name(of: $0.about), $0.note, slice: slice(of: $0.about))
    }
    return refused + stated + stalledSlices + ignoredAnnotations + ignoredObjects
  }

  private static func isCovered(_ reason: String) -> Bool {
    covered.contains(reason) || FindingCode(rawValue: reason) != nil
      || ViewProblem.Reason(rawValue: reason) != nil
      || ExportConflict.Reason(rawValue: String(reason.prefix { $0 != "," })) != nil
  }

  private var stalledSlices: [Finding] {
    (objects?.all(.slices) ?? []).compactMap { object in
      let id = ObjectID(.slices, object.key)
      return K8s.StatusCondition.all(in: object.status).first { $0.type == "Stalled" && $0.isTrue }
        .map {
          Finding(
            .sliceStalled, Self.name(of: id), "\($0.reason): \($0.message)", slice: slice(of: id),
            facts: Facts(slice: object.name))
        }
    }
  }

  private var ignoredObjects: [Finding] {
    (objects?.gaps ?? [:]).values.joined().sorted().compactMap { id in
      let namespace = id.key.namespace
      if let reason = objects?[id.type]?.unreadable[namespace]?[id.key.name] {
        return Finding(
          .objectIgnored, Self.name(of: id), "the peer cannot read it: \(reason)",
          slice: slice(of: id))
      }
      // QuotaFull reports a full store of cluster-scoped objects.
      guard !namespace.isEmpty else { return nil }
      return Finding(
        .objectIgnored, "namespace/\(namespace)",
        "the peer has no room for all its \(id.type.plural), or cannot read many of them",
        slice: slice(of: id))
    }
  }

  private var ignoredAnnotations: [Finding] {
    let exports = MCS.versions.lazy.compactMap {
      objects?.all(ResourceType.serviceExports.version($0))
    }.first { !$0.isEmpty }
    return (exports ?? []).flatMap { export in
      let id = ObjectID(.serviceExports, export.key)
      return Self.mistakes(in: export.annotations).map {
        Finding(.annotationIgnored, Self.name(of: id), $0, slice: slice(of: id))
      }
    }
  }

  /// Returns the parts of a ServiceExport's annotations that the export goes without.
  private static func mistakes(in annotations: [String: String]) -> [String] {
    var out: [String] = []
    if let value = annotations[ObjectNames.affinity], EndpointAffinity(rawValue: value) == nil {
      out.append(
        "\(ObjectNames.affinity) is \"\(value.printable(limit: 64))\"; expected local, remote or none"
      )
    }
    if annotations[ObjectNames.frontDoor] != nil {
      out.append("\(ObjectNames.frontDoor) belongs on the Service, not on its ServiceExport")
    }
    let aliases = (annotations[ObjectNames.aliases] ?? "").split(separator: ",").map(String.init)
    if let wrong = aliases.first(where: { !NameRules.isDomain($0) }) {
      out.append("the alias \"\(wrong.printable(limit: 64))\" is not a DNS name")
    } else if aliases.count > ServiceExport.aliasLimit {
      out.append("it has \(aliases.count) aliases; the limit is \(ServiceExport.aliasLimit)")
    }
    return out
  }

  private static func name(of id: ObjectID) -> String { "\(id.type.kind.lowercased())/\(id.key)" }

  /// A label decides before a slice of all namespaces, whose members need not be those of the labelled slice.
  private func slice(of id: ObjectID) -> String? {
    if id.type == .slices {
      return view.slices[id.key.name]?.member(cluster) == nil ? nil : id.key.name
    }
    let namespace = id.type == .namespaces ? id.key.name : id.key.namespace
    guard !namespace.isEmpty else { return nil }
    if let labels = view.clusters[cluster]?.namespaces?.slices { return labels[namespace] }
    return view.slices(of: cluster).first {
      $0.member(cluster)?.includes(namespace: namespace) == true
    }?.name
  }
}
