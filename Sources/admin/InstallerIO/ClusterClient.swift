package import Admin
package import Base
internal import Foundation
internal import Installer
package import Kubernetes
package import KubernetesIO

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
    guard response.isSuccess else { throw failure(response.failure, what) }
    do throws(JSONError) {
      return KubernetesObject(try JSON(parsing: response.body))
    } catch {
      throw AdminError(
        .failed, "\(context): cannot \(what): \(error)", fix: "Make the object smaller.")
    }
  }

  /// Objects of a type; none where the type is not served. An unreadable object is left out, with a warning.
  ///
  /// - Parameter most: no more pages are read after this number of objects.
  package func list(
    _ type: ResourceType, namespace: String = "", labels: String = "", most: Int = 1 << 20
  ) async throws -> [KubernetesObject] {
    let what = "list \(type)"
    var out: [KubernetesObject] = []
    var (token, size) = ("", PageSize(100))
    while out.count < most {
      let response: APIResponse
      do throws(TransportFailure) {
        response = try await transport.sendPatiently(
          .list(
            type, namespace: namespace, labelSelector: labels, limit: size.count, continuing: token)
        )
      } catch {
        if error == .tooLarge, size.shrink() { continue }
        throw KubeconfigAdvice.failed("\(context): cannot \(what)", error, context: context)
      }
      if response.status == 404 { return [] }
      guard response.isSuccess, let page = ObjectPage(response.body) else {
        throw failure(response.failure, what)
      }
      for item in page.items {
        if let object = item?.object { out.append(object) }
        guard case .unreadable(let key, _, let reason) = item else { continue }
        Terminal.write("warning: \(context): ignoring \(type.kind) \(key): \(reason)\n", to: .error)
      }
      size.record(bytes: response.body.count)
      token = page.token
      if token.isEmpty { break }
    }
    return out
  }

  /// Sends a merge patch. An object that is gone is accepted.
  package func patch(_ id: ObjectID, _ patch: JSON) async throws {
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
