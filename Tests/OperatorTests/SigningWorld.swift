import Base
import Kubernetes
import Operator
import Planning
import Replication
import Slices
import Testing

/// One replicated state, an admin, and the Slice objects and leaders of the clusters `a` and `b`.
struct SigningWorld {
  struct Site {
    var core: SliceSigning
    var key: PublicKey
    var objects: [String: KubernetesObject] = [:]
    var ledger = SigningLedger()
    var definition = "crd-1"
    var isConfirmed = true
    var agreed: Set<String> = []
    var reasons: Set<String> = []
    /// Whether its leader runs.
    var isUp = true
    /// The key of its peer, and that key's grant.
    fileprivate var peer: (key: PublicKey, grant: Digest)?
  }

  static let root = PublicKey(words: (1, 0, 0, 0))

  var state: ReplicatedState
  var sites = [
    "a": Site(core: SliceSigning(cluster: "a"), key: PublicKey(words: (2, 0, 0, 0))),
    "b": Site(core: SliceSigning(cluster: "b"), key: PublicKey(words: (3, 0, 0, 0))),
  ]
  var now = Now(instant: .zero, wallMilliseconds: 1_790_000_000_000)
  /// The clusters in which no change comes into force.
  var lagging: [String] = []
  /// Whether the clusters' questions to each other get no answer, although membership has noticed nothing.
  var isCut = false
  /// The changes that the clusters have signed.
  private(set) var signed: [SliceChange] = []
  private var count: UInt64 = 0

  init() {
    let genesis = Genesis(
      id: Digest(words: (9, 9, 9, 9)), bytes: [], name: "test",
      root: RootKeys(keys: [Self.root], threshold: 1), zones: ["slice.local"],
      createdMilliseconds: 0)
    state = ReplicatedState(
      genesis: genesis, crypto: Crypto(sha256: { _ in .zero }, verify: { _, _, _ in true }))
    write(["a", "b"].map { RegisterWrite(path: "cluster/\($0)", value: ClusterAdmission().value) })
    for (number, cluster) in ["a", "b"].enumerated() {
      let key = PublicKey(words: (UInt64(number) + 4, 0, 0, 0))
      self[cluster].peer = (key, push(grant: Grant(subject: key, capabilities: [.own(cluster)])))
      publish(ClusterSigner.path(of: cluster), ClusterSigner.value(self[cluster].key), in: cluster)
      run(.current, in: cluster)
    }
  }

  subscript(cluster: String) -> Site {
    get { sites[cluster] ?? Site(core: SliceSigning(cluster: cluster), key: Self.root) }
    set { sites[cluster] = newValue }
  }

  mutating func wait(_ time: Duration) {
    now = Now(
      instant: now.instant + time,
      wallMilliseconds: now.wallMilliseconds + UInt64(time.milliseconds)
    )
  }

  // MARK: The admin

  @discardableResult
  private mutating func push(
    _ writes: [Write] = [], grant: Grant? = nil, floors: [Floor] = [], by author: PublicKey = root,
    under: Digest? = nil, time: HybridTime? = nil
  ) -> Digest {
    count += 1
    var clock = HybridClock(latest: state.latestTime)
    let signature = Signature([UInt8](repeating: 0, count: 64))
    let changeset = Changeset(
      id: Digest(words: (count, 0, 0, 0)), body: [1],
      endorsements: signature.map { [Endorsement(key: author, signature: $0)] } ?? [],
      clusterSet: state.genesis.id, under: under ?? state.genesis.id, author: author,
      time: time ?? clock.next(now: now), writes: writes, grant: grant, floors: floors)
    var changes = StateChanges()
    let outcome = state.ingest(changeset, from: .client, now: now, changes: &changes)
    #expect(outcome == .accepted)
    return changeset.id
  }

  mutating func write(_ writes: [RegisterWrite]) {
    wait(.seconds(1))
    push(writes.compactMap { state.write($0.path, $0.value, author: Self.root) })
  }

  /// Does what `starling apply` does with the slice's present manifest, and returns whether that wrote anything.
  mutating func applyUnchanged() throws -> Bool {
    let source = StateRegisters(state: state)
    var table = RegisterTable()
    for path in state.paths() { table[path] = source.register(path, in: .clusterset) }
    let manifest = try SliceManifest(named: "blue", in: table)
    var plans = [try SlicePlan(applying: try #require(manifest), to: table)]
    SlicePlan.declare(&plans, in: table)
    if !plans[0].isEmpty { write(plans[0].writes) }
    return !plans[0].isEmpty
  }

  mutating func leave(_ cluster: String) {
    write([RegisterWrite(path: "slice/blue/member/\(cluster)", value: nil)])
  }

  @discardableResult
  mutating func grant(_ cluster: String, _ pattern: String = "blue*", seconds: UInt64? = nil)
    -> Digest
  {
    push(
      grant: Grant(
        subject: self[cluster].key, capabilities: [.slice(pattern)],
        notAfterMilliseconds: seconds.map { now.wallMilliseconds + $0 * 1000 }))
  }

  mutating func revoke(_ grant: Digest, keepsAll: Bool) {
    let live = state.log(limit: .max).map(\.changeset).filter { $0.under == grant }.map(\.id)
    push(floors: [Floor(grant: grant, time: .max, keep: keepsAll ? live.sorted() : [])])
  }

  func members(_ slice: String = "blue") -> [String] { state.members(of: slice).sorted() }

  // MARK: kubectl

  mutating func apply(
    _ name: String = "blue", _ members: [String] = ["a", "b"], cidr: String = "10.11.0.0/16",
    in cluster: String = "a"
  ) {
    count += 1
    var object = self[cluster].objects[name] ?? KubernetesObject(.slices, ObjectKey(name: name))
    let spec: JSON = [
      "cidr": .string(cidr),
      "members": .array(members.map { ["cluster": .string($0), "namespaces": [.string(name)]] }),
    ]
    let (uid, generation) = (object.uid, object.generation + (object.spec == spec ? 0 : 1))
    object.json["metadata"]?["uid"] = .string(uid.isEmpty ? "uid-\(count)" : uid)
    object.json["metadata"]?["generation"] = .integer(generation)
    object.json["spec"] = spec
    self[cluster].objects[name] = object
  }

  mutating func annotate(_ annotations: [String: String]) {
    self["a"].objects["blue"]?.json["metadata"]?["annotations"] = .texts(annotations)
  }

  /// Returns `True Active`, or `nil` without the condition.
  func condition(_ type: JSON, _ name: String = "blue", in cluster: String = "a") -> String? {
    found(type, name, cluster).map { "\($0["status"]?.string ?? "") \($0["reason"]?.string ?? "")" }
  }

  func onDelete(in cluster: String = "a") -> String? {
    self[cluster].objects["blue"]?.status["onDelete"]?.string
  }

  func message(_ name: String = "blue") -> String {
    found("Ready", name, "a")?["message"]?.string ?? ""
  }

  private func found(_ type: JSON, _ name: String, _ cluster: String) -> JSON? {
    self[cluster].objects[name]?.status["conditions"]?.array?.first { $0["type"] == type }
  }

  // MARK: The leaders

  private mutating func publish(_ path: String, _ value: Value?, in cluster: String) {
    guard let peer = self[cluster].peer, let write = state.write(path, value, author: peer.key)
    else { return }
    push([write], by: peer.key, under: peer.grant)
  }

  /// Publishes the record of a release with these abilities.
  mutating func run(_ abilities: AbilitySet, in cluster: String) {
    let peer = ClusterInfo.Peer(
      key: self[cluster].peer?.key ?? Self.root, addresses: [], abilities: abilities)
    let info = ClusterInfo(
      certificateAuthority: [1], peers: [peer], version: "0.3.0", ranges: ClusterRanges())
    publish("cluster/\(cluster)/info", info.value, in: cluster)
  }

  /// Deletes the slice without regard for others: as the admin, or with the key of `b` under its grant.
  mutating func deleteSlice(under grant: Digest? = nil) throws {
    wait(.seconds(1))
    let key = grant == nil ? Self.root : self["b"].key
    let plan = try SlicePlan(deleting: "blue", from: StateRegisters(state: state), force: true)
    push(plan.writes.compactMap { state.write($0.path, nil, author: key) }, by: key, under: grant)
  }

  mutating func restart() { self["a"].core = SliceSigning(cluster: "a") }

  mutating func decide(_ cluster: String = "a") -> SliceSigning.Decision {
    let (site, now) = (self[cluster], now)
    let names = Set(site.objects.keys).union(site.ledger.owned.keys)
    var facts = SliceSigning.Facts(
      objects: site.objects.values.compactMap { SliceObject($0) }.sorted { $0.name < $1.name },
      state: SignedSlices(state, slices: names, cluster: cluster, key: site.key),
      isConfirmed: site.isConfirmed,
      key: site.key, ledger: site.ledger, definition: site.definition, heard: ["a", "b"],
      isSynced: true)
    facts.agreed = site.agreed
    return self[cluster].core.decide(facts, now: now)
  }

  mutating func carryOut(_ decision: SliceSigning.Decision, in cluster: String = "a") {
    var site = self[cluster]
    site.ledger = SigningLedger(decision.ledger.json)
    for write in decision.declarations { publish(write.path, write.value, in: cluster) }
    site.reasons.formUnion(decision.statements.map(\.reason))
    for (name, outcome) in decision.outcomes {
      guard let object = site.objects[name] else { continue }
      site.objects[name]?.json["status"] = outcome.status(
        of: object, mirror: nil, member: nil, now: now.wall)
    }
    for id in decision.followed { site.core.confirm(id, missing: lagging) }
    for other in ["a", "b"] where !decision.followed.isEmpty && !isCut {
      site.core.answered(by: other)
    }
    if let change = decision.change {
      let id = push(change.writes, by: site.key, under: change.grant, time: change.time)
      _ = site.core.signed(change, as: id, now: now.instant)
      signed.append(change)
    }
    self[cluster] = site
  }

  /// Runs both leaders once a second.
  mutating func settle(seconds: Int = 10) {
    for _ in 0..<seconds {
      wait(.seconds(1))
      for cluster in ["a", "b"] where self[cluster].isUp { carryOut(decide(cluster), in: cluster) }
    }
  }

  /// Returns a world in which `a` has signed the slice `blue`.
  static func applied() -> SigningWorld {
    var world = SigningWorld()
    world.grant("a")
    world.apply()
    world.settle()
    return world
  }
}
