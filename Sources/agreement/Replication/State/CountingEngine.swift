internal import Base

/// Which held changesets count, kept incrementally: the rules of `docs/internals/state.md` on an index by grant.
///
/// An ordinary write costs the few floors on its grant, a floor the changesets that it voids, a revocation its subtree.
/// `steps` counts it. The rules are well founded: whether something counts depends only on its ancestors in the chain of grants, and
/// beside it on the subject's own floors. So every change marks the grants that it bears upon, and
/// those are validated again, nearest to the root first, until nothing changes any more; the
/// outcome does not depend on the order. The plain recursive form of the rules is the oracle in the
/// tests.
///
/// An inserted changeset is verified and within its grant: see `Authority`.
struct CountingEngine: Sendable {
  let rules: CountingRules
  let authority: any Authority
  let limits: StateLimits

  var held = ChunkedArray<HeldChangeset>()
  private var freeSlots: [Slot] = []
  private(set) var slots = ShardedDictionary<Digest, Slot>()
  var grants = ChunkedArray<GrantNode>()
  private var freeGrants: [GrantIndex] = []
  private(set) var nodes: [Digest: GrantIndex] = [:]
  /// Of every root version that is held.
  private(set) var rootKeys: [Digest: [PublicKey]] = [:]
  /// Those of changesets in effect.
  var floors: [FloorKey: FloorGroup] = [:]
  /// Grants `own:<c>` by cluster.
  private(set) var clusterGrants: [String: [GrantIndex]] = [:]
  /// Clusters that may say something, with the number of their grants that allow it.
  private(set) var speakers: [String: Int] = [:]
  /// Held bytes under all grants of a cluster, where there are any.
  private(set) var clusterBytes: [String: Int] = [:]
  /// Clusters that are members, by scope; what others write there does not count.
  private var members: [Set<String>] = [[]]
  /// Changesets that are held, by scope.
  private var heldCounts = [0]
  /// A cluster has left a slice since this was last cleared.
  var hasDepartures = false
  /// Grants that their own subject has closed since the state last asked.
  var closedByOwner: [GrantIndex] = []

  /// Whose status changed since it was last asked for, and grants that became live or void.
  private(set) var touched: [Slot] = []
  private var grantChanges: [GrantIndex] = []
  /// Grants to be validated again, by depth.
  private var dirty: [[GrantIndex]] = []
  private let vacant: ChangesetBox
  /// Inner steps since the start: what an input costs depends on its size, which tests check here.
  var steps = 0
  /// Changesets that were judged again since the start.
  var rejudged = 0

  init(genesis: Genesis, authority: any Authority, rules: CountingRules, limits: StateLimits) {
    self.rules = rules
    self.authority = authority
    self.limits = limits
    let key = genesis.root.keys.first ?? PublicKey(words: (0, 0, 0, 0))
    vacant = ChangesetBox(
      Changeset(
        id: .zero, body: [], endorsements: [], clusterSet: genesis.id, under: .zero, author: key,
        time: .zero))
    insertNode(
      genesis.id, slot: -1, parent: -1, root: genesis.root, grant: nil, nextRoot: genesis.nextRoot)
    grants[0].isLive = true
  }

  /// The root's grant, which no changeset says.
  private func rootGrant(_ root: RootKeys) -> Grant {
    Grant(
      subject: root.keys.first ?? PublicKey(words: (0, 0, 0, 0)),
      capabilities: authority.rootCapabilities,
      delegationDepth: StateLimits.delegationDepth + 1)
  }

  @discardableResult
  private mutating func insertNode(
    _ id: Digest, slot: Slot, parent: GrantIndex, root: RootKeys?, grant: Grant?,
    nextRoot: Digest? = nil
  ) -> GrantIndex {
    let grant =
      grant ?? root.map(rootGrant) ?? Grant(subject: vacant.changeset.author, capabilities: [])
    var cluster: String?
    for case .own(let name) in grant.capabilities { cluster = name }
    let node = GrantNode(
      id: id, slot: slot, grant: grant, root: root,
      isToken: root == nil && authority.isToken(grant), nextRoot: nextRoot, cluster: cluster,
      parent: parent,
      depth: parent < 0 ? 0 : grants[Int(parent)].depth + 1, isLive: false)
    let index: GrantIndex
    if let free = freeGrants.popLast() {
      index = free
      grants[Int(index)] = node
    } else {
      index = GrantIndex(grants.count)
      grants.append(node)
    }
    nodes[id] = index
    if let root { rootKeys[id] = root.keys }
    if let cluster { clusterGrants[cluster, default: []].append(index) }
    return index
  }

  // MARK: Stored changesets

  /// Takes a changeset under a grant that is held. Follow with `settle`.
  mutating func insert(_ changeset: Changeset, scope: ScopeNumber, parent: GrantIndex) -> Slot {
    var entry = HeldChangeset(box: ChangesetBox(changeset), scope: scope, parent: parent)
    entry.position = Int32(grants[Int(parent)].children.count)
    heldCounts[Int(scope)] += 1
    let slot: Slot
    if let free = freeSlots.popLast() {
      slot = free
    } else {
      slot = Slot(held.count)
      held.append(entry)
    }
    if changeset.grant != nil || changeset.rootChange != nil {
      entry.status.insert(changeset.grant != nil ? .makesGrant : .isRootChange)
      entry.made = insertNode(
        changeset.id, slot: slot, parent: parent, root: changeset.rootChange?.root,
        grant: changeset.grant, nextRoot: changeset.rootChange?.nextRoot)
      grants[Int(parent)].makers.append(slot)
    }
    for floor in changeset.floors {
      entry.status.insert(.carriesFloors)
      if floor.grant == changeset.under { entry.status.insert(.ownFloor) }
    }
    held[Int(slot)] = entry
    slots[changeset.id] = slot
    grants[Int(parent)].children.append(slot)
    touch(slot)
    admit(slot, under: parent)
    return slot
  }

  /// Drops a changeset outside of the compared set: superseded or void. `false`: something
  /// hangs under the grant that it makes.
  mutating func remove(_ slot: Slot) -> Bool {
    let entry = held[Int(slot)]
    let changeset = entry.box.changeset
    let parent = Int(entry.parent)
    if entry.made >= 0 {
      guard grants[Int(entry.made)].children.isEmpty else { return false }
      removeNode(entry.made)
      grants[parent].makers.removeAll { $0 == slot }
    }
    if entry.status.contains(.counts) {
      // Its successor has the same effect: nothing has to be validated again.
      setAlive(slot, false)
      for floor in changeset.floors {
        let key = FloorKey(target: floor.grant, grant: entry.parent, scope: entry.scope)
        guard var group = floors.removeValue(forKey: key) else { continue }
        group.remove(slot, rules, steps: &steps)
        if !group.isEmpty { floors[key] = group }
      }
    }
    let position = Int(entry.position)
    let last = grants[parent].children.count - 1
    if position != last {
      let moved = grants[parent].children[last]
      grants[parent].children[position] = moved
      held[Int(moved)].position = Int32(position)
    }
    grants[parent].children.removeLast()
    slots[changeset.id] = nil
    heldCounts[Int(entry.scope)] -= 1
    held[Int(slot)] = HeldChangeset(box: vacant, scope: 0, parent: 0)
    freeSlots.append(slot)
    return true
  }

  private mutating func removeNode(_ index: GrantIndex) {
    let node = grants[Int(index)]
    nodes[node.id] = nil
    rootKeys[node.id] = nil
    if let cluster = node.cluster {
      clusterGrants[cluster]?.removeAll { $0 == index }
      if clusterGrants[cluster]?.isEmpty == true { clusterGrants[cluster] = nil }
    }
    grants[Int(index)].isLive = false
    countSpeaker(index)
    if !node.isDirty { freeGrants.append(index) }
  }

  func changeset(_ slot: Slot) -> Changeset { held[Int(slot)].box.changeset }

  // MARK: Membership

  mutating func addScope() {
    members.append([])
    heldCounts.append(0)
  }

  func isMember(_ cluster: String, _ scope: ScopeNumber) -> Bool {
    members[Int(scope)].contains(cluster)
  }

  func members(_ scope: ScopeNumber) -> Set<String> { members[Int(scope)] }

  /// Whether it has neither members nor changesets.
  func isUnused(_ scope: ScopeNumber) -> Bool {
    members[Int(scope)].isEmpty && heldCounts[Int(scope)] == 0
  }

  /// Every changeset under a grant that writes there is validated again.
  mutating func setMember(_ cluster: String, _ scope: ScopeNumber, _ isMember: Bool) {
    if isMember {
      guard members[Int(scope)].insert(cluster).inserted else { return }
    } else {
      guard members[Int(scope)].remove(cluster) != nil else { return }
      hasDepartures = true
    }
    for grant in clusterGrants[cluster] ?? [] {
      let writesThere = grants[Int(grant)].children.contains { held[Int($0)].scope == scope }
      if writesThere { markDirty(grant) }
    }
  }

  // MARK: Changes of status

  /// Judges all that is marked; afterwards `touched` tells whose status is another.
  mutating func settle() {
    var depth = 0
    while depth < dirty.count {
      guard let grant = dirty[depth].popLast() else {
        depth += 1
        continue
      }
      grants[Int(grant)].isDirty = false
      judge(grant)
      countSpeaker(grant)
      // What was just judged may bear on grants nearer to the root: a new root version does.
      depth = dirty.firstIndex { !$0.isEmpty } ?? dirty.count
    }
  }

  mutating func markDirty(_ grant: GrantIndex) {
    guard !grants[Int(grant)].isDirty else { return }
    grants[Int(grant)].isDirty = true
    let depth = grants[Int(grant)].depth
    while dirty.count <= depth { dirty.append([]) }
    dirty[depth].append(grant)
  }

  mutating func set(_ slot: Slot, counts: Bool, evidence: Bool) {
    let status = held[Int(slot)].status
    let counted = status.contains(.counts)
    guard counted != counts || status.contains(.evidence) != evidence else { return }
    if counts {
      held[Int(slot)].status.insert(.counts)
    } else {
      held[Int(slot)].status.remove(.counts)
    }
    if evidence {
      held[Int(slot)].status.insert(.evidence)
    } else {
      held[Int(slot)].status.remove(.evidence)
    }
    touch(slot)
    guard counted != counts else { return }
    follow(slot, counts: counts)
  }

  /// What follows from a changeset's beginning or ceasing to count.
  private mutating func follow(_ slot: Slot, counts: Bool) {
    setAlive(slot, counts)
    let made = held[Int(slot)].made
    if made >= 0 {
      grants[Int(made)].isLive = counts
      grantChanges.append(made)
      markDirty(made)
    }
    guard held[Int(slot)].status.contains(.carriesFloors) else { return }
    for floor in held[Int(slot)].box.changeset.floors {
      if counts { raise(floor, of: slot) } else { lift(floor, of: slot) }
    }
  }

  private mutating func setAlive(_ slot: Slot, _ isAlive: Bool) {
    let entry = held[Int(slot)]
    let timed = TimedSlot(time: entry.box.changeset.time, slot: slot)
    let parent = Int(entry.parent)
    if isAlive {
      var branch = grants[parent].branches.removeValue(forKey: entry.scope) ?? GrantNode.Branch()
      if entry.status.contains(.ownFloor) {
        branch.carriers.insert(timed)
      } else {
        branch.alive.insert(timed)
      }
      grants[parent].branches[entry.scope] = branch
    } else if entry.status.contains(.ownFloor) {
      grants[parent].branches[entry.scope]?.carriers.remove(timed)
    } else {
      grants[parent].branches[entry.scope]?.alive.remove(timed)
    }
  }

  mutating func touch(_ slot: Slot) {
    guard !held[Int(slot)].status.contains(.touched) else { return }
    held[Int(slot)].status.insert(.touched)
    touched.append(slot)
  }

  /// Whose status may be another since the last call.
  mutating func takeTouched() -> [Slot] {
    for slot in touched { held[Int(slot)].status.remove(.touched) }
    defer { touched.removeAll(keepingCapacity: true) }
    return touched
  }

  mutating func takeGrantChanges() -> [GrantIndex] {
    defer { grantChanges.removeAll() }
    return grantChanges
  }

  // MARK: Quotas

  /// Follows whether a cluster's grant is usable.
  mutating func countSpeaker(_ grant: GrantIndex) {
    guard let cluster = grants[Int(grant)].cluster else { return }
    let maySpeak = isUsable(grant)
    guard maySpeak != grants[Int(grant)].maySpeak else { return }
    grants[Int(grant)].maySpeak = maySpeak
    let count = speakers[cluster, default: 0] + (maySpeak ? 1 : -1)
    speakers[cluster] = count > 0 ? count : nil
  }

  /// The grant above, if its subject answers too for changes under this one; not for a cluster, which has
  /// a share of its own.
  func payer(above grant: GrantIndex) -> GrantIndex? {
    let node = grants[Int(grant)]
    guard node.cluster == nil, node.parent >= 0, !grants[Int(node.parent)].isRoot else {
      return nil
    }
    return node.parent
  }

  /// More or less is in use under a grant.
  mutating func charge(_ grant: GrantIndex, registers: Int, bytes: Int) {
    grants[Int(grant)].usage.registers += registers
    grants[Int(grant)].usage.bytes += bytes
    if let cluster = grants[Int(grant)].cluster {
      let used = clusterBytes[cluster, default: 0] + bytes
      clusterBytes[cluster] = used > 0 ? used : nil
    }
    var walk = grant
    while let payer = payer(above: walk) {
      grants[Int(payer)].usage.grantedBytes += bytes
      walk = payer
    }
  }

  /// The grant whose subject answers for all that is said under this one.
  func lastPayer(of grant: GrantIndex) -> GrantIndex {
    var walk = grant
    while let payer = payer(above: walk) { walk = payer }
    return walk
  }

  /// An admin made slices, or they are no more.
  mutating func chargeSlices(_ changeset: Changeset, _ grant: GrantIndex, _ sign: Int) {
    guard !grants[Int(grant)].isRoot, grants[Int(grant)].cluster == nil else { return }
    let payer = Int(lastPayer(of: grant))
    for write in changeset.writes where write.value != nil {
      guard let slice = PathRule.madeSlice(write.path) else { continue }
      let count = grants[payer].usage.slices[slice, default: 0] + sign
      grants[payer].usage.slices[slice] = count == 0 ? nil : count
    }
  }

  /// Enrolments that take a place under a join token. Void ones take none: once the token is sealed, the
  /// enrolment that was kept gets in everywhere. Rivals under a token of release 0.1.0 are never in effect.
  func enrolments(of token: GrantIndex) -> Int {
    let makers = grants[Int(token)].makers
    if grants[Int(token)].isBearerToken { return makers.count }
    return makers.count { held[Int($0)].status.contains(.counts) }
  }

  // MARK: Chains

  /// Those whose floors bind a grant from above: its chain, and all later versions of the root at its end.
  func grantsAbove(_ target: GrantIndex) -> [GrantIndex] {
    if grants[Int(target)].isRoot { return [] }
    var out = Array(chain(target).dropFirst())
    guard let origin = out.first(where: { grants[Int($0)].isRoot }) else { return out }
    var versions = [origin]
    while let version = versions.popLast() {
      for slot in grants[Int(version)].makers
      where held[Int(slot)].status.contains(.isRootChange) {
        let next = held[Int(slot)].made
        if !out.contains(next) { out.append(next) }
        versions.append(next)
      }
    }
    return out
  }

  /// Whether a floor under `grant` binds `target` from above: `grant` is on the chain of `target`,
  /// or is a later version of the root at its end. Nothing but its successor binds a root version.
  func bears(_ grant: GrantIndex, on target: GrantIndex) -> Bool {
    if grants[Int(target)].isRoot { return false }
    var walk = grants[Int(target)].parent
    var origin: GrantIndex = -1
    while walk >= 0 {
      if walk == grant { return true }
      if origin < 0, grants[Int(walk)].isRoot { origin = walk }
      walk = grants[Int(walk)].parent
    }
    walk = grant
    while walk >= 0, grants[Int(walk)].isRoot {
      if walk == origin { return true }
      walk = grants[Int(walk)].parent
    }
    return false
  }

  /// Grants from `grant` up to the genesis, nearest first, itself included.
  func chain(_ grant: GrantIndex) -> [GrantIndex] {
    var out: [GrantIndex] = []
    var walk = grant
    while walk >= 0 {
      out.append(walk)
      walk = grants[Int(walk)].parent
    }
    return out
  }
}
