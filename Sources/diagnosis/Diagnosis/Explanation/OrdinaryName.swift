internal import Base
internal import Kubernetes
internal import Operator
internal import Slices

/// The name that Kubernetes gives a Service or one of its Pods: `web.shop.svc.cluster.local`, `web.shop.svc` or `web.shop`.
struct OrdinaryName {
  let service: ServiceName
  /// The hostname before the Service's name, if there is one.
  let member: String?

  /// The name of the same service in the ClusterSet.
  var standardName: String { service.clustersetName }

  /// - Parameter domain: the cluster's domain, if it is known. `cluster.local` always counts.
  init?(_ text: String, domain: String?) {
    let name = text.lowercased().split(separator: ".").joined(separator: ".")
    let suffixes = [domain, "cluster.local"].compactMap { $0.map { ".svc.\($0)" } } + [".svc"]
    let suffix = suffixes.first(where: name.hasSuffix)
    let labels = name.dropLast(suffix?.count ?? 0).split(separator: ".").map(String.init)
    guard labels.count == 2 || (labels.count == 3 && suffix != nil) else { return nil }
    service = ServiceName(namespace: labels[labels.count - 1], name: labels[labels.count - 2])
    member = labels.count == 3 ? labels[0] : nil
  }
}

extension Finding {
  /// Whether it is the operator's warning that a Service lacks endpoints of other clusters.
  var isNotSpanning: Bool { code == "NotSpanning" }
}

extension Explanation {
  private static let ordinaryTitle = "the cluster.local name leads to the slice"

  /// Whether the question is about an ordinary name whose Service does not get all endpoints of the slice.
  var endsAtLocalService: Bool {
    steps.contains { $0.title == Self.ordinaryTitle && $0.outcome != .passed }
  }

  /// Adds the step from an ordinary name to the service of a slice.
  mutating func explain(_ name: OrdinaryName, of known: ResolvedService, _ local: ClusterCondition)
  {
    let (service, slice) = (name.service, known.slice)
    let title = Self.ordinaryTitle
    let other = "Or use \(name.standardName)."
    guard let services = local.services else {
      return add(
        .failed, title, "only Kubernetes clusters have cluster.local names",
        fix: "Use \(name.standardName).")
    }
    let turnOn = "Set dns.ordinaryNames: starling edit slice \(slice.name). \(other)"
    let entry = services.entry(service)
    let annotate = Self.lasting(
      "kubectl -n \(service.namespace) annotate --overwrite service \(service.name) \(ClusterServices.spanKey)=true",
      under: entry.tool)
    let isLocal = "the Service \(service) has only this cluster's endpoints"
    switch entry.holder {
    case .alias: add(.passed, title, "it is an alias of \(name.standardName)")
    case .standIn: add(.passed, title, "the Service \(service) is a stand-in for the import")
    case .missing where !entry.isImported:
      add(
        .failed, title, "the namespace \(service.namespace) does not take part in this cluster",
        fix: "\(Self.joinAdvice(service.namespace, slice)) \(other)")
    case _ where entry.isExcluded && slice.dns.ordinaryNames:
      add(
        entry.holder == .missing ? .failed : .warning, title,
        "the namespace has the label \(ClusterServices.spanKey)=false",
        fix: Self.lasting(
          "kubectl label namespace \(service.namespace) \(ClusterServices.spanKey)-",
          under: services.tool(service.namespace)))
    case .missing where entry.isOptedOut:
      add(
        .failed, title,
        "the namespace has the label \(ObjectNames.standInWish)\(service.name)=false",
        fix: "Create your own Service, or remove the label. \(other)")
    case .missing where slice.dns.ordinaryNames || slice.dns.clusterLocal:
      add(
        .failed, title, "the peer has not created the Service \(service)",
        fix:
          "It may leave the name to its owner, or spare a quota: see docs/reference/kubernetes.md#stand-in-services, and "
          + "kubectl -n \(service.namespace) describe serviceimport \(service.name)")
    case .missing: add(.failed, title, "this cluster has no Service \(service)", fix: turnOn)
    case .own where !slice.dns.ordinaryNames:
      add(.warning, title, "\(isLocal), because the slice does not span Services", fix: turnOn)
    case .own where !entry.isImported:
      add(
        .warning, title, "\(isLocal), because its namespace does not take part",
        fix: Self.joinAdvice(service.namespace, slice))
    case .own(isExported: true, span: nil), .own(_, span: "true"):
      let routes = services.routes(service)?.ordinary
      if let found = local.warnings(about: service).first(where: \.isNotSpanning) {
        add(.warning, title, found.message, fix: "Correct that. \(other)")
      } else if routes?.isNodeLocal == true {
        add(
          .warning, title, "\(isLocal), because it has internalTrafficPolicy: Local",
          fix: "Set it to Cluster. \(other)")
      } else if routes == nil {
        add(.warning, title, "\(isLocal), by the peer's last plan", fix: "")
      } else if routes?.selection == nil {
        add(
          .passed, title, "the Service \(service) gets the endpoints of any cluster that exports it"
        )
      } else {
        add(.passed, title, "the Service \(service) also gets the endpoints of other clusters")
      }
      if routes?.hasOpenDoor == true {
        add(.passed, "clients outside of the slice reach other clusters", "its front door is open")
      }
    case .own(_, let span?):
      add(.warning, title, "\(isLocal), because its annotation says \"\(span)\"", fix: annotate)
    case .own: add(.warning, title, "\(isLocal), because it is not exported", fix: annotate)
    }
    guard let member = name.member else { return }
    let clusters = known.service.exports.filter { export in
      export.endpoints.contains { $0.hostname == member && $0.ready }
    }.map(\.cluster).sorted()
    check(
      !clusters.isEmpty, "a ready endpoint has the hostname \(member)",
      clusters.isEmpty ? "no cluster exports one" : "in \(clusters.joined(separator: ", "))",
      fix: "Look at the Pod \(member) in its cluster.")
  }

  static func joinAdvice(_ namespace: String, _ slice: SliceView) -> String {
    "Create the namespace, let slice \(slice.name) list it for this cluster, and run: "
      + "\(NamespaceLabels.command(namespace, in: slice.name))."
  }
}
