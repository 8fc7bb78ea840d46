internal import Admin
internal import Base
internal import Host
internal import Installer
internal import Kubernetes
internal import KubernetesIO
internal import Operator

/// Reads the facts of a cluster.
extension ClusterClient {
  func facts() async throws -> ClusterFacts {
    var facts = ClusterFacts()
    let version = try await send(APIRequest(.get, path: "/version"), "read the version")
    guard version.isSuccess, let json = try? JSON(parsing: version.body) else {
      throw failure(version.failure, "read the version")
    }
    facts.version = json
    facts.missingRights = try await missingRights()
    // What follows would fail for the same reason.
    guard facts.missingRights.isEmpty else { return facts }
    async let nodes = list(.nodes)
    async let pods = list(.pods, most: 500)
    async let services = list(.services)
    async let storage = list(.storageClasses)
    async let maps = list(.configMaps, namespace: ClusterDNSPlanner.namespace)
    async let types = list(.customResources)
    async let ranges = serviceRanges()
    async let claims = list(.claims, namespace: ClusterSurvey.namespace)
    facts.nodes = try await nodes
    facts.pods = try await pods
    facts.services = try await services
    facts.storageClasses = try await storage
    facts.configMaps = try await maps
    facts.customResources = try await types
    facts.serviceRanges = try await ranges
    facts.hasVolume = try await claims.contains { Ownership.isPeerClaim($0.name) }
    facts.uid = try await uid()
    facts.checkNamespace = try await get(.namespaces, ObjectKey(name: CheckObjects.namespace))
    try await addPlatform(to: &facts)
    try await addInstallation(to: &facts)
    guard ClusterSurvey(facts).hasStarling, let version = try? await exports().version else {
      return facts
    }
    facts.imports = try await list(.serviceImports.version(version))
    return facts
  }

  /// Returns the survey with Starling's objects as they are now.
  func refreshing(_ survey: ClusterSurvey) async throws -> ClusterSurvey {
    var facts = survey.facts
    if survey.needsServiceTypes { facts.customResources = try await list(.customResources) }
    try await addInstallation(to: &facts)
    return ClusterSurvey(facts)
  }

  private func addInstallation(to facts: inout ClusterFacts) async throws {
    let home = ClusterSurvey.namespace
    let live = try await Release.embedded().ids.concurrentMap { id in
      try await get(id.type, id.key).map { [InstallObject(id.type, $0)] } ?? []
    }
    facts.setObjects(live.flatMap { $0 })
    facts.saved = try await get(.secrets, Revision.secret).flatMap { Revision(saved: $0) }
    facts.gateways = try await list(.deployments, namespace: home, labels: RemovalObjects.label)
    facts.networkPolicies = try await list(.networkPolicies, namespace: home)
    facts.hasStandby = try await get(.pods, StandbyObjects.key) != nil
  }

  /// The cluster's identity.
  func uid() async throws -> String {
    guard let uid = try await get(.namespaces, ObjectKey(name: "kube-system"))?.uid, !uid.isEmpty
    else {
      throw AdminError(
        .failed, "\(context): it has no namespace kube-system, by which a cluster is known",
        fix: "Check the context: kubectl --context \(context.shellWord) get namespaces")
    }
    return uid
  }

  /// Asked one by one, since an admin of Starling alone may have no more than these.
  private func missingRights() async throws -> [String] {
    if try await may("*", "*", in: "*") { return [] }
    var missing: [String] = []
    let needed = [
      ("create", "namespaces", ""), ("create", "customresourcedefinitions", "apiextensions.k8s.io"),
      ("create", "clusterroles", "rbac.authorization.k8s.io"),
      ("escalate", "clusterroles", "rbac.authorization.k8s.io"),
      ("bind", "clusterroles", "rbac.authorization.k8s.io"),
      ("create", "validatingadmissionpolicies", "admissionregistration.k8s.io"),
      ("create", "daemonsets", "apps"), ("create", "statefulsets", "apps"), ("get", "secrets", ""),
      ("create", "pods/exec", ""), ("create", "pods/portforward", ""),
    ]
    for (verb, resource, group) in needed where try await !may(verb, resource, in: group) {
      missing.append("\(verb) \(resource)")
    }
    return missing
  }

  private func may(_ verb: String, _ resource: String, in group: String) async throws -> Bool {
    let what = "ask for your user's rights"
    let response = try await send(
      .accessReview(verb, resource, in: group), what)
    guard response.isSuccess, let json = try? JSON(parsing: response.body) else {
      throw failure(response.failure, what)
    }
    return json.at("status", "allowed") == true
  }

  /// Where they are not listed (before 1.33), the server names them when it refuses an address outside of them. Nothing
  /// is made.
  private func serviceRanges() async throws -> [String] {
    let listed = try await list(.serviceCIDRs).flatMap { item in
      (item.spec["cidrs"]?.array ?? []).compactMap(\.string)
    }
    guard listed.isEmpty else { return listed }
    let key = ObjectKey(namespace: "default", name: "starling-range")
    let service = KubernetesObject(
      .services, key, ["spec": ["clusterIP": "192.0.2.1", "ports": [["port": 80]]]])
    let response = try await send(
      APIRequest(
        .post, path: APIPath.collection(.services, namespace: key.namespace),
        query: [("dryRun", "All")], body: service.json), "find the range of Services")
    return Self.prefixes(in: response.failure.message)
  }

  /// `The range of valid IPs is 10.96.0.0/12`.
  static func prefixes(in message: String) -> [String] {
    message.split { !($0.isHexDigit || [".", ":", "/"].contains($0)) }
      .filter { $0.contains("/") && IPPrefix($0) != nil }.map { String($0) }
  }
}
