internal import Base
internal import Kubernetes
internal import Slices

/// The user's namespace in one cluster: its objects, and the tools and built-in controllers that write them.
final class Application {
  /// Called with the reason if a Service cannot be created although it could without Starling.
  var onRefusal: (String) -> Void = { _ in }

  private let site: Site
  private let workloads: Workloads
  private let server: SimulatedAPIServer
  private let nodes: Int
  private let twins: TrafficPlan.Twins?
  /// The Pods that each of the user's Services selects, keyed by the Service's name.
  private var selectors: [String: TrafficPlan.Service] = [:]
  /// The UIDs of the user's Services that exist, keyed by name.
  private var created: [String: String] = [:]
  private var podObjects: Set<ObjectID> = []
  private var hasNamespace = false
  /// True from a deletion until all is created again.
  private var isReplacing = false
  private var hasExports = true
  private lazy var endpointController = Worker(site) { [unowned self] done in
    site.after(site.delay(upTo: .milliseconds(30))) { [self] in
      writeEndpointSlices()
      done()
    }
  }

  /// The time from the deletion of the namespace until its restore begins.
  static let deletionTime: Duration = .seconds(2)
  private static let namespace = id(.namespaces, TrafficPlan.namespace)

  init(_ site: Site, _ workloads: Workloads, server: SimulatedAPIServer, plan: TrafficPlan) {
    self.site = site
    self.workloads = workloads
    self.server = server
    nodes = plan.clusters[site.index].ruleDelays.count
    twins = plan.twins
    for service in TrafficPlan.Service.allCases
    where twins == nil || plan.clusters[site.index].replicas[service] != nil {
      selectors[service.rawValue] = service
    }
    if let twins { selectors[TrafficPlan.Twins.name] = twins.service }
    server.admission = { [unowned self] in refusal(toCreate: $0) }
  }

  private static func id(_ type: ResourceType, _ name: String) -> ObjectID {
    ObjectID(type, ObjectKey(namespace: type.isNamespaced ? TrafficPlan.namespace : "", name: name))
  }

  private var ports: JSON {
    [["name": "http", "port": 80, "protocol": .string(workloads.transport.rawValue)]]
  }

  // MARK: The user's tools

  func install() {
    createNamespace()
    createServices()
  }

  /// Deletes the Service and its twin, and creates them again, as `kubectl replace --force` or a reinstall does.
  func recreate(after gap: Duration, withExport: Bool) {
    guard !isReplacing, let twins else { return }
    (isReplacing, hasExports) = (true, !withExport)
    writeExports()
    for name in [twins.service.rawValue, TrafficPlan.Twins.name] {
      created[name] = nil
      server.delete(Self.id(.services, name))
      server.delete(Self.id(.endpointSlices, "\(name)-own"))
    }
    site.after(gap) { [self] in finishReplacing() }
  }

  /// Deletes the namespace, and restores it in Velero's order: the namespace, Pods, Services, custom resources.
  func restore(servicesAfter gap: Duration) {
    guard !isReplacing else { return }
    (isReplacing, hasExports, hasNamespace, created) = (true, false, false, [:])
    markDeleted(Self.namespace)
    server.deleteAll(in: TrafficPlan.namespace)
    workloads.isSuspended = true
    site.after(Self.deletionTime / 2) { [self] in server.delete(Self.namespace) }
    site.after(Self.deletionTime) { [self] in
      createNamespace(labels: ["velero.io/backup-name": "daily", "velero.io/restore-name": "last"])
      workloads.isSuspended = false
      site.after(gap) { [self] in finishReplacing() }
    }
  }

  /// Creates the further Service for which the quota has room.
  func addService() {
    selectors["added"] = twins?.service
    if !isReplacing { createServices() }
  }

  private func finishReplacing() {
    createServices()
    site.after(site.delay(upTo: .milliseconds(500))) { [self] in
      (isReplacing, hasExports) = (false, true)
      writeExports()
    }
  }

  private func createNamespace(labels: [String: String] = [:]) {
    hasNamespace = true
    server.apply(
      Self.namespace, labels: labels.merging([ObjectNames.slice: TrafficPlan.slice]) { $1 })
    countQuota()
    for node in 0..<nodes {
      server.apply(
        Self.id(.pods, "client-\(node)"),
        KubernetesCluster.pod(on: node, at: site.clientAddress(node: node)))
    }
  }

  private func createServices() {
    for (name, service) in selectors.sorted(by: { $0.key < $1.key }) where created[name] == nil {
      let id = Self.id(.services, name)
      if let reason = server[id] == nil ? refusal(toCreate: id) : "it exists already" {
        onRefusal("\(site.name) cannot create Service \(name): \(reason)")
        continue
      }
      var spec: JSON = [
        "ports": ports, "ipFamilies": ["IPv4"], "selector": ["app": .string(service.rawValue)],
      ]
      if service.isHeadless { spec["clusterIP"] = "None" }
      let kind = service == twins?.service ? twins?.kind : nil
      if kind == .loadBalancer { spec["type"] = "LoadBalancer" }
      let spans = kind == .spanning && name == service.rawValue
      server.apply(id, annotations: spans ? [ObjectNames.span: "true"] : [:], ["spec": spec])
      created[name] = server[id]?.uid
      site.log("Service \(name) is created")
    }
    endpointController.request()
  }

  /// The name of a Service of the user's that someone else has deleted.
  var lostService: String? {
    created.filter { server[Self.id(.services, $0.key)]?.uid != $0.value }.keys.min()
  }

  // MARK: Admission

  private var serviceCount: Int {
    server.collection(.services).objects.keys.count { $0.namespace == TrafficPlan.namespace }
  }

  /// The plugins NamespaceLifecycle and ResourceQuota. Source: "Admission Control" in the Kubernetes documentation.
  private func refusal(toCreate id: ObjectID) -> String? {
    guard id.key.namespace == TrafficPlan.namespace else { return nil }
    guard hasNamespace else { return "the namespace is being terminated" }
    guard id.type == .services, let quota, serviceCount >= quota else { return nil }
    return "exceeded quota: team"
  }

  private var quota: Int? { site.index == 0 ? twins?.quota : nil }

  /// Brings the status of the ResourceQuota up to date.
  func countQuota() {
    guard hasNamespace, let quota else { return }
    let hard: JSON = ["services": .string("\(quota)")]
    let used: JSON = ["services": .string("\(serviceCount)")]
    server.apply(
      Self.id(.resourceQuotas, "team"),
      ["spec": ["hard": hard], "status": ["hard": hard, "used": used]])
  }

  // MARK: Controllers

  func workloadsChanged() {
    if twins != nil, hasNamespace { writeReplicaSets() }
    var current: Set<ObjectID> = []
    for pod in workloads.pods {
      let id = Self.id(.pods, pod.name)
      current.insert(id)
      if server[id] == nil {
        server.apply(id, KubernetesCluster.pod(on: pod.node, at: pod.address))
      }
      if pod.isTerminating, server[id]?.isTerminating == false { markDeleted(id) }
    }
    for id in exchange(&podObjects, with: current).subtracting(current).sorted() {
      server.delete(id)
    }
    writeExports()
    endpointController.request()
  }

  /// One ReplicaSet stands for all revisions of a Deployment.
  private func writeReplicaSets() {
    let type = ResourceType(group: "apps", plural: "replicasets", kind: "ReplicaSet")
    for service in TrafficPlan.Service.allCases {
      let spec: JSON = [
        "replicas": .integer(Int64(workloads[service].replicas)),
        "template": ["metadata": ["labels": ["app": .string(service.rawValue)]]],
      ]
      server.apply(Self.id(type, service.rawValue), ["spec": spec])
    }
  }

  private func markDeleted(_ id: ObjectID) {
    let time = CivilDate.rfc3339(site.simulation.wallMilliseconds)
    server.patch(id, ["metadata": ["deletionTimestamp": .string(time)]])
  }

  private func writeExports() {
    for service in TrafficPlan.Service.allCases {
      let id = Self.id(.serviceExports, service.rawValue)
      if hasExports, workloads[service].isExported { server.apply(id) } else { server.delete(id) }
    }
  }

  /// A terminating Pod is not ready, and is `serving` while it passes its probe. Source: "EndpointSlices", "Conditions".
  private func writeEndpointSlices() {
    for name in created.keys.sorted() {
      let pods = workloads.pods.filter { $0.service == selectors[name] && $0.isSelected }
      let endpoints = pods.map { pod -> JSON in
        [
          "addresses": [.string("\(pod.address)")], "nodeName": .string("node-\(pod.node)"),
          "targetRef": [
            "kind": "Pod", "namespace": .string(TrafficPlan.namespace), "name": .string(pod.name),
          ],
          "conditions": [
            "ready": .bool(pod.isReady), "serving": .bool(pod.isServing),
            "terminating": .bool(pod.isTerminating),
          ],
        ]
      }
      server.apply(
        Self.id(.endpointSlices, "\(name)-own"), labels: [ObjectNames.serviceName: name],
        ["addressType": "IPv4", "ports": ports, "endpoints": .array(endpoints)])
    }
  }
}
