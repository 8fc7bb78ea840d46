package import Admin
internal import Base
internal import Foundation
internal import Installer
package import Kubernetes
package import KubernetesIO
internal import Operator

/// One cluster as `starling install` works on it, with the rights of the context's user.
package struct ClusterClient: Sendable {
  /// Of the kubeconfig.
  package let context: String
  package let transport: APITransport
  package let pods: PodConnector

  static let poll: Duration = .milliseconds(200)

  package init(_ context: String, _ access: ClusterAccess) {
    self.context = context
    transport = APITransport(access)
    pods = PodConnector(access)
  }

  // MARK: Requests

  /// - Parameter what: for the error: `create the Namespace starling-system`.
  package func send(_ request: APIRequest, _ what: String) async throws -> APIResponse {
    do throws(TransportFailure) {
      return try await transport.sendPatiently(request)
    } catch {
      throw KubeconfigAdvice.failed("\(context): cannot \(what)", error, context: context)
    }
  }

  package func failure(_ failure: APIFailure, _ what: String) -> AdminError {
    AdminError(
      .failed, "\(context): cannot \(what): \(failure)",
      fix: failure.code == 401
        ? KubeconfigAdvice.unauthorized(context: context)
        : failure.isForbidden
          ? "Use a context whose user has the ClusterRole cluster-admin."
          : "Fix this, then run the same command again.")
  }

  package func get(_ type: ResourceType, _ key: ObjectKey) async throws -> KubernetesObject? {
    let what = "read \(type) \(key)"
    let response = try await send(.get(ObjectID(type, key)), what)
    if response.status == 404 { return nil }
    guard response.isSuccess, let json = try? JSON(parsing: response.body) else {
      throw failure(response.failure, what)
    }
    return KubernetesObject(json)
  }

  /// Objects of a type; none where the type is not served.
  ///
  /// - Parameter most: no more pages are read after this number of objects.
  package func list(
    _ type: ResourceType, namespace: String = "", labels: String = "", most: Int = 1 << 20
  ) async throws -> [KubernetesObject] {
    let what = "list \(type)"
    var out: [KubernetesObject] = []
    var token = ""
    repeat {
      let response = try await send(
        .list(type, namespace: namespace, labelSelector: labels, limit: 100, continuing: token),
        what)
      if response.status == 404 { return [] }
      guard response.isSuccess, let json = try? JSON(parsing: response.body, limits: .page) else {
        throw failure(response.failure, what)
      }
      out += (json["items"]?.array ?? []).compactMap { KubernetesObject($0) }
      token = json.at("metadata", "continue")?.string ?? ""
    } while !token.isEmpty && out.count < most
    return out
  }

  /// Sends a merge patch. An object that is gone is accepted.
  func patch(_ id: ObjectID, _ patch: JSON) async throws {
    let response = try await send(.mergePatch(id, patch), "edit \(id)")
    guard response.isSuccess || response.status == 404 else {
      throw failure(response.failure, "edit \(id)")
    }
  }

  @discardableResult
  func apply(_ object: InstallObject, as manager: String = Ownership.installer) async throws
    -> KubernetesObject
  {
    let what = "apply \(object.object.json["kind"]?.string ?? "") \(object.id.key)"
    let response = try await send(
      .apply(object.object, object.type, manager: manager), what)
    guard response.isSuccess, let json = try? JSON(parsing: response.body),
      let made = KubernetesObject(json)
    else { throw failure(response.failure, what) }
    return made
  }

  func apply(_ objects: [InstallObject]) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      for object in objects { group.addTask { try await apply(object) } }
      try await group.waitForAll()
    }
  }

  /// An object that is gone already is accepted.
  ///
  /// - Returns: whether it was there.
  @discardableResult
  package func delete(_ type: ResourceType, _ key: ObjectKey) async throws -> Bool {
    let what = "delete \(type) \(key)"
    // A repeat of the request cannot tell whether the object was there, and must spare a successor of the same name.
    guard let uid = try await get(type, key)?.uid else { return false }
    let response = try await send(.delete(ObjectID(type, key), uid: uid), what)
    guard response.isSuccess || [404, 409].contains(response.status) else {
      throw failure(response.failure, what)
    }
    return true
  }

  // MARK: Waiting

  /// - Returns: the first value that there is before the time is over.
  package func wait<T: Sendable>(
    _ limit: Duration, every interval: Duration = poll, _ body: () async throws -> T?
  ) async throws -> T? {
    let end = ContinuousClock.now + limit
    while true {
      if let value = try await body() { return value }
      guard ContinuousClock.now < end else { return nil }
      try await Task.sleep(for: interval)
    }
  }
}

// MARK: - What is there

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
    async let namespace = get(.namespaces, ObjectKey(name: ClusterSurvey.namespace))
    async let peer = get(.statefulSets, PeerSet.key)
    async let claims = list(.claims, namespace: ClusterSurvey.namespace)
    facts.nodes = try await nodes
    facts.pods = try await pods
    facts.services = try await services
    facts.storageClasses = try await storage
    facts.configMaps = try await maps
    facts.customResources = try await types
    facts.serviceRanges = try await ranges
    facts.namespace = try await namespace
    facts.statefulSet = try await peer
    let options = try await get(
      .configMaps, ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-peer"))
    facts.options = options?.json["data"]?.texts ?? [:]
    facts.policies = try await list(.admissionPolicies).filter { $0.name.hasPrefix("starling-") }
    facts.hasVolume = try await claims.contains { Ownership.isPeerClaim($0.name) }
    facts.uid = try await uid()
    facts.binding = try await get(.clusterRoleBindings, ObjectKey(name: "starling"))
    facts.checkNamespace = try await get(.namespaces, ObjectKey(name: CheckObjects.namespace))
    try await addPlatform(to: &facts)
    return facts
  }

  /// The cluster's identity.
  func uid() async throws -> String {
    guard let uid = try await get(.namespaces, ObjectKey(name: "kube-system"))?.uid, !uid.isEmpty
    else {
      throw AdminError(
        .failed, "\(context): it has no namespace kube-system, by which a cluster is known",
        fix: "Check the context: kubectl --context \(context) get namespaces")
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
