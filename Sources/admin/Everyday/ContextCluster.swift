internal import API
internal import Admin
internal import Base
internal import InstallerIO
internal import Kubernetes

/// A Kubernetes cluster that a command changes with the rights of the context's user.
struct ContextCluster: Sendable {
  let session: AdminSession
  let client: ClusterClient

  init(_ context: String, _ session: AdminSession) throws {
    self.session = session
    client = ClusterClient(context, try session.clusterAccess(context))
  }

  /// Returns the clusters of these contexts, each once.
  static func all(_ contexts: [String], _ session: AdminSession) throws -> [ContextCluster] {
    var seen: Set<String> = []
    return try contexts.filter { seen.insert($0).inserted }.map { try ContextCluster($0, session) }
  }

  /// The context's name, for people.
  var title: String { client.context.isEmpty ? "the current context" : client.context }

  func withPeer<T: Sendable>(_ body: (PeerClient) async throws -> T) async throws -> T {
    try await session.withPeer(at: .kubernetes(context: client.context), body)
  }

  /// Returns the cluster's name in the ClusterSet.
  func name() async throws -> String {
    try await withPeer { try await $0.get("/v1/status", as: APIStatus.self).cluster }
  }

  func namespace(_ name: String) async throws -> KubernetesObject {
    if let found = try await client.get(.namespaces, ObjectKey(name: name)) { return found }
    throw AdminError(
      .failed, "\(title): namespace \(name) not found; nothing was changed",
      fix: "Create it there, and run the same command again.")
  }

  /// Sets a label, unless the object has it.
  func label(_ object: KubernetesObject, _ type: ResourceType, _ key: String, _ value: String)
    async throws
  {
    guard object.labels[key] != value else { return }
    try await client.patch(
      ObjectID(type, object.key), ["metadata": ["labels": .texts([key: value])]])
    session.note("\(title): labelled \(type.kind) \(object.key) with \(key)=\(value)")
  }

  /// Creates an object. One that is there stays as it is, because another tool may own it.
  func create(_ object: KubernetesObject, _ type: ResourceType) async throws {
    guard try await client.get(type, object.key) == nil else { return }
    let what = "create \(type.kind) \(object.key)"
    let response = try await client.send(.create(object, type), what)
    guard response.isSuccess || response.status == 409 else {
      throw client.failure(response.failure, what)
    }
    session.note("\(title): created \(type.kind) \(object.key)")
  }
}
