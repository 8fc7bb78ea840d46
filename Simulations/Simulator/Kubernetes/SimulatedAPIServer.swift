internal import Base
internal import Kubernetes
internal import Slices

/// A cluster's API server: collections of any type, the writes that Starling sends, and the garbage collector.
///
/// Its troubles affect the requests of peers. The cluster's own components read and write objects directly.
/// Sources: "Server-Side Apply" and "Garbage Collection" in the Kubernetes documentation, and RFC 7386.
final class SimulatedAPIServer {
  /// Connections do not survive the start of a trouble.
  var trouble: APIServerTrouble? {
    didSet { if trouble != nil { for watch in watches { watch.reset() } } }
  }
  /// Called after an object has changed.
  var onChange: (ObjectID) -> Void = { _ in }
  /// Returns the reason why an object may not be created.
  var admission: (ObjectID) -> String? = { _ in nil }
  /// The reasons of the Events that peers have sent, keyed by the name of their object.
  private(set) var events: [String: Set<String>] = [:]

  /// The part of an object that one apply owns.
  private struct Part: Hashable {
    var uid: String
    var isStatus: Bool
  }

  private unowned let simulation: Simulation
  private var collections: [ResourceType: SimulatedCollection] = [:]
  private var watches: [SimulatedWatch] = []
  /// The body of the last apply. Each part has one field manager, and lists are atomic.
  private var applied: [Part: JSON] = [:]
  /// The objects that have an owner, keyed by the owner's UID.
  private var dependents: [String: Set<ObjectID>] = [:]
  private var uids: Set<String> = []
  private var created = 0

  private static let collectionDelay: Duration = .milliseconds(20)

  init(_ simulation: Simulation) { self.simulation = simulation }

  // MARK: Reading

  subscript(id: ObjectID) -> KubernetesObject? { collections[id.type]?.objects[id.key] }

  var now: Instant { simulation.now }

  func collection(_ type: ResourceType) -> SimulatedCollection {
    collections[type] ?? SimulatedCollection()
  }

  /// Returns the objects of a type, ascending by key.
  func all(_ type: ResourceType) -> [KubernetesObject] {
    collection(type).objects.sorted { $0.key < $1.key }.map(\.value)
  }

  func connect(_ watch: SimulatedWatch) {
    watches = watches.filter(\.process.isRunning) + [watch]
  }

  // MARK: Writing

  /// Answers a request of the `ActionQueue` or the `LeaseElector`.
  func answer(_ request: APIRequest, for id: ObjectID) -> Result<APIResponse, TransportFailure> {
    if trouble == .away { return .failure(.unreachable("refused")) }
    if trouble == .busy {
      return .success(SimulatedCollection.status(429, "TooManyRequests", retryAfter: "1"))
    }
    let body = request.body.flatMap { try? JSON(parsing: $0) } ?? .empty
    let isApply = request.contentType == APIRequest.apply
    let isStatus = request.target.prefix { $0 != "?" }.hasSuffix("/status")
    if self[id] == nil, request.method == .post || (isApply && !isStatus), admission(id) != nil {
      return .success(SimulatedCollection.status(403, "Forbidden"))
    }
    if [.get, .post, .put].contains(request.method) {
      return .success(answer(request.method, body, for: id))
    }
    guard self[id] != nil || (isApply && !isStatus) else {
      return .success(SimulatedCollection.status(404, "NotFound"))
    }
    let uid = body.at("preconditions", "uid") ?? body.at("metadata", "uid")
    let version =
      body.at("preconditions", "resourceVersion") ?? body.at("metadata", "resourceVersion")
    guard uid == nil || uid?.string == self[id]?.uid,
      version == nil || version?.string == self[id]?.resourceVersion
    else {
      return .success(SimulatedCollection.status(409, "Conflict"))
    }
    if request.method == .delete {
      delete(id)
    } else if isApply {
      apply(isStatus ? ["status": body["status"] ?? .empty] : body, to: id, isStatus: isStatus)
    } else {
      patch(id, body)
    }
    return .success(APIResponse(status: 200))
  }

  /// Reads, creates or replaces an object. A replacement needs the current resource version.
  private func answer(_ method: APIRequest.Method, _ body: JSON, for id: ObjectID) -> APIResponse {
    if method != .post, self[id] == nil { return SimulatedCollection.status(404, "NotFound") }
    if method != .get {
      guard body.at("metadata", "resourceVersion")?.string == self[id]?.resourceVersion else {
        return SimulatedCollection.status(409, "Conflict")
      }
      store(body, at: id)
    }
    return APIResponse(status: 200, body: self[id]?.json.bytes ?? [])
  }

  func record(_ events: [APIRequest]) {
    for body in events.compactMap(\.body) {
      guard let event = try? JSON(parsing: body), let reason = event["reason"]?.string,
        let name = event.at("regarding", "name")?.string
      else { continue }
      self.events[name, default: []].insert(reason)
    }
  }

  /// Creates an object, or makes it have these members.
  func apply(
    _ id: ObjectID, labels: [String: String] = [:], annotations: [String: String] = [:],
    _ members: [String: JSON?] = [:]
  ) {
    var body = KubernetesObject(id.type, id.key, members).json
    if !labels.isEmpty { body["metadata"]?["labels"] = .texts(labels) }
    if !annotations.isEmpty { body["metadata"]?["annotations"] = .texts(annotations) }
    apply(body, to: id, isStatus: false)
  }

  /// Applies a merge patch to an object, if it exists.
  func patch(_ id: ObjectID, _ patch: JSON) {
    guard let object = self[id] else { return }
    store(object.json.merging(patch), at: id)
  }

  func delete(_ id: ObjectID) {
    guard let object = self[id] else { return }
    uids.remove(object.uid)
    commit(nil, at: id)
    collect(dependentsOf: object.uid)
  }

  func deleteAll(in namespace: String) {
    let ids = collections.flatMap { type, all in all.objects.keys.map { ObjectID(type, $0) } }
    for id in ids.sorted() where id.key.namespace == namespace { delete(id) }
  }

  private func apply(_ body: JSON, to id: ObjectID, isStatus: Bool) {
    let old = self[id]
    let previous = old.flatMap { applied[Part(uid: $0.uid, isStatus: isStatus)] }
    store((old?.json ?? .empty).merging(body, replacing: previous), at: id)
    if let uid = self[id]?.uid { applied[Part(uid: uid, isStatus: isStatus)] = body }
  }

  /// Fills in the fields that the server sets. A write that changes nothing gets no new version.
  private func store(_ json: JSON, at id: ObjectID) {
    guard var object = KubernetesObject(json) else { return }
    let old = self[id]
    if old == nil {
      created += 1
      object.json["metadata"]?["uid"] = .string("uid-\(created)")
      object.json["metadata"]?["creationTimestamp"] = .string(
        CivilDate.rfc3339(simulation.wallMilliseconds))
      uids.insert(object.uid)
    }
    if id.type == .services { allocateAddresses(&object) }
    guard object != old else { return }
    if old?.json["spec"] != object.json["spec"] || old == nil {
      object.json["metadata"]?["generation"] = .integer((old?.generation ?? 0) + 1)
    }
    commit(object, at: id)
    guard !object.ownerUID.isEmpty else { return }
    dependents[object.ownerUID, default: []].insert(id)
    if !uids.contains(object.ownerUID) { collect(dependentsOf: object.ownerUID) }
  }

  private func allocateAddresses(_ service: inout KubernetesObject) {
    if service.spec["clusterIP"] == nil {
      let address = JSON.string("\(IPAddress(v4: 0x0a60_0000 + UInt32(created)))")
      service.json["spec"]?["clusterIP"] = address
      service.json["spec"]?["clusterIPs"] = [address]
    }
    guard service.spec["type"] == "NodePort" else { return }
    let number = 30_000 + Int64(StableHash.of(service.name) % 2_000)
    let ports = service.spec["ports"]?.array ?? []
    service.json["spec"]?["ports"] = .array(
      ports.map { $0.merging(["nodePort": .integer(number)]) })
  }

  private func commit(_ object: KubernetesObject?, at id: ObjectID) {
    guard
      let line = collections[id.type, default: SimulatedCollection()].store(
        object, at: id.key, now: now)
    else { return }
    for watch in watches where watch.type == id.type { watch.send([line]) }
    onChange(id)
  }

  private func collect(dependentsOf owner: String) {
    guard let ids = dependents.removeValue(forKey: owner) else { return }
    simulation.schedule(at: simulation.now + Self.collectionDelay) { [self] _ in
      for id in ids.sorted() where self[id]?.ownerUID == owner { delete(id) }
    }
  }
}

extension JSON {
  /// Returns this value with a merge patch applied, and without the fields that only the previous apply had.
  fileprivate func merging(_ patch: JSON, replacing previous: JSON? = nil) -> JSON {
    guard let members = patch.members else { return patch }
    var out = self.members == nil ? .empty : self
    for old in previous?.members ?? [] where patch[old.name] == nil {
      // A map stays while it has fields of other managers.
      let rest =
        old.value.members == nil ? nil : out[old.name]?.merging(.empty, replacing: old.value)
      out[old.name] = rest == .empty ? nil : rest
    }
    for member in members {
      out[member.name] =
        member.value == .null
        ? nil : (out[member.name] ?? .null).merging(member.value, replacing: previous?[member.name])
    }
    return out
  }
}
