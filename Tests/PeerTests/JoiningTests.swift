import Base
import Membership
import Peer
import Replication
import Simulator
import Slices
import Testing

/// Two members and peers that want to join. What one says reaches the other at once, and disks can be held.
private final class JoinWorld {
  static let cluster = "new"

  var set = SimulatedClusterSet()
  var now = Now(
    instant: Instant(nanoseconds: 1_000_000_000), wallMilliseconds: Simulation.epochMilliseconds)
  /// By node.
  var peers: [NodeID: Peer] = [:]
  var events: [NodeID: [JoinEvent]] = [:]
  /// Both ends of each connection: the joining peer, and the one that it asks.
  private var connections: [ConnectionID: (joining: NodeID, asked: NodeID)] = [:]
  /// What a held disk has not written.
  private(set) var unwritten: [NodeID: [Changeset]] = [:]
  private var heldDisks: Set<NodeID> = []
  var losesAnswers = false
  var isCut = false

  let sponsor: NodeID
  let relay: NodeID
  private let configurations: [PeerConfiguration]
  private let tokenKey = SimulatedCrypto.signer(500)
  let token: Changeset

  init(lifetime: UInt64 = 3_600_000) {
    var set = SimulatedClusterSet()
    configurations = [set.addCluster(1), set.addCluster(2)]
    let nodes = configurations.map { SimulatedCrypto.crypto.nodeID(of: $0.signer.publicKey) }
    (sponsor, relay) = (nodes[0], nodes[1])
    token = set.byRoot(
      writes: [
        Write(path: "cluster/new", value: ["x": 1], counter: 1, context: VersionVector())
      ],
      grant: Grant(
        subject: configurations[0].signer.publicKey, capabilities: [.enrol(Self.cluster)],
        notAfterMilliseconds: Simulation.epochMilliseconds + lifetime, joinKey: tokenKey.publicKey))
    self.set = set
    for configuration in configurations { start(configuration, with: set.history) }
    // Each knows that the other is there.
    for (node, other) in [(sponsor, relay), (relay, sponsor)] {
      guard let record = peers[other]?.membership.record else { continue }
      handle(.received(from: other, [.membership(.evidence([.record(record)]))]), at: node)
    }
  }

  @discardableResult
  private func start(_ configuration: PeerConfiguration, with known: [Changeset]) -> NodeID {
    var state = ReplicatedState(
      genesis: set.genesis, crypto: SimulatedCrypto.crypto, cluster: configuration.cluster)
    var changes = StateChanges()
    state.load(known, now: now, changes: &changes)
    let peer = Peer(configuration, state: state, crypto: SimulatedCrypto.crypto)
    peers[peer.id] = peer
    handle(.start, at: peer.id)
    return peer.id
  }

  /// A peer with the token, or one without a secret.
  func joining(_ number: UInt64, hasToken: Bool = true, reserving key: UInt64? = nil) -> NodeID {
    let signer = SimulatedCrypto.signer(number)
    var configuration = PeerConfiguration(
      genesis: set.genesis, cluster: Self.cluster, signer: signer, bootEpoch: 1,
      addresses: ["new-\(number):7946"], seed: number, seal: { SimulatedCrypto.seal($0) })
    configuration.joining = JoinAttempt(
      request: JoinRequest(
        token: hasToken ? token.id : set.genesis.id, subject: signer.publicKey,
        clusterSet: set.genesis.id, signedBy: hasToken ? tokenKey : signer),
      chain: hasToken ? [token] : [])
    if let key {
      configuration.joining?.reserve(with: SimulatedCrypto.signer(key), clusterSet: set.genesis.id)
    }
    let node = start(configuration, with: [])
    let peer = ClusterInfo.Peer(key: signer.publicKey, addresses: configuration.addresses)
    handle(.record(ClusterInfo(certificateAuthority: [1], peers: [peer])), at: node)
    return node
  }

  /// The joining peer opens a connection to a member and sends its request.
  func ask(_ member: NodeID, from node: NodeID) {
    let connection = ConnectionID(connections.count + 1)
    connections[connection] = (node, member)
    for message in peers[node]?.joinMessages ?? [] {
      deliver(message, on: connection, to: member)
    }
  }

  private func deliver(_ message: PeerMessage, on connection: ConnectionID, to node: NodeID) {
    let far = connections[connection].map { node == $0.joining ? $0.asked : $0.joining }
    if let far, vouches(node, for: far) {
      handle(.received(from: far, [message]), at: node)
    } else if case .introduce(let changesets) = message {
      handle(.introduced(connection, changesets), at: node)
    } else {
      handle(.joining(connection, message), at: node)
    }
  }

  /// TLS proves the remote identity once its cluster's record, with the CA in it, is known.
  private func vouches(_ node: NodeID, for far: NodeID) -> Bool {
    guard let peer = peers[node], let cluster = peer.admitted[far]?.cluster else { return false }
    return peer.state.value("cluster/\(cluster)/info") != nil
  }

  func handle(_ input: Peer.Input, at node: NodeID) {
    var effects: [Peer.Effect] = []
    peers[node]?.handle(input, now: now, effects: &effects)
    for effect in effects { perform(effect, of: node) }
  }

  private func perform(_ effect: Peer.Effect, of node: NodeID) {
    switch effect {
    case .answer(let connection, let message):
      guard let ends = connections[connection] else { return }
      let far = node == ends.joining ? ends.asked : ends.joining
      if !losesAnswers || far == ends.asked { deliver(message, on: connection, to: far) }
    case .frame(let to, let message):
      if !isCut { handle(.received(from: node, [message]), at: to) }
    case .store(let changesets):
      if heldDisks.contains(node) {
        unwritten[node, default: []] += changesets
      } else {
        handle(.stored(changesets.map(\.id)), at: node)
      }
    case .event(.joining(let event)): events[node, default: []].append(event)
    default: break
    }
  }

  func holdDisk(of node: NodeID) { heldDisks.insert(node) }

  func writeDisk(of node: NodeID) {
    heldDisks.remove(node)
    handle(.stored((unwritten.removeValue(forKey: node) ?? []).map(\.id)), at: node)
  }

  /// The sponsor's process ends; the next one finds what was written.
  func restartSponsor(with written: [Changeset], isRestored: Bool = false) {
    (heldDisks, unwritten) = ([], [:])
    var configuration = configurations[0]
    configuration.isRestored = isRestored
    start(configuration, with: set.history + [token] + written)
  }

  /// A member hears what another one holds.
  func compare(_ node: NodeID, with other: NodeID) {
    guard let digest = peers[other]?.state.digest(.clusterset) else { return }
    let digests = [ScopeDigest(scope: .clusterset, digest: digest)]
    handle(.received(from: other, [.sync(.digests(digests, answer: true))]), at: node)
  }

  func advance(by duration: Duration) {
    now = Now(
      instant: now.instant + duration,
      wallMilliseconds: now.wallMilliseconds + UInt64(duration.milliseconds))
    for node in peers.keys.sorted() { handle(.tick, at: node) }
  }

  // MARK: What came of it

  /// Who a member admits to the new cluster.
  func admitted(by node: NodeID) -> [NodeID] {
    (peers[node]?.admitted.values ?? []).filter { $0.cluster == Self.cluster }.map(\.id)
  }

  func hasJoined(_ node: NodeID) -> Bool {
    events[node, default: []].contains { if case .admitted = $0 { true } else { false } }
      && peers[node]?.isJoining == false
  }

  func refusal(of node: NodeID) -> String? {
    for case .refused(let reason) in events[node] ?? [] { return reason }
    return nil
  }

  func delay(of node: NodeID) -> String? {
    for case .delayed(let reason) in (events[node] ?? []).reversed() { return reason }
    return nil
  }

  func fingerprint(_ node: NodeID) -> String {
    guard let peer = peers[node] else { return "?" }
    return SimulatedCrypto.crypto.fingerprint(of: peer.configuration.signer.publicKey)
  }
}

@Suite struct JoiningTests {
  @Test(arguments: [false, true])
  func aReservedKeyAdmitsOnePeer(throughARelay: Bool) {
    let world = JoinWorld()
    let asked = throughARelay ? world.relay : world.sponsor
    // The token has no chain: an admin sends the grant.
    for (node, other) in [(world.sponsor, world.relay), (world.relay, world.sponsor)] {
      world.handle(.received(from: other, [.introduce([world.token])]), at: node)
    }
    let stranger = world.joining(99, hasToken: false, reserving: 501)
    world.ask(asked, from: stranger)
    #expect(world.admitted(by: asked).isEmpty)

    let new = world.joining(100, hasToken: false, reserving: 500)
    world.ask(asked, from: new)
    #expect(world.hasJoined(new))

    let thief = world.joining(101, hasToken: false, reserving: 500)
    world.ask(asked, from: thief)
    #expect(!world.hasJoined(thief))
    #expect(world.admitted(by: asked) == [new])
    #expect(world.admitted(by: world.sponsor) == [new])
    let namesTheFirst = world.events[thief, default: []].contains {
      if case .delayed(let reason) = $0 { reason.contains(world.fingerprint(new)) } else { false }
    }
    #expect(namesTheFirst)
  }

  @Test(arguments: [false, true])
  func aTokenAdmitsOnePeer(throughARelay: Bool) {
    let world = JoinWorld()
    let asked = throughARelay ? world.relay : world.sponsor
    let new = world.joining(100)
    world.ask(asked, from: new)
    #expect(world.hasJoined(new))
    #expect(world.admitted(by: asked) == [new])
    #expect(world.admitted(by: world.sponsor) == [new])
    #expect(world.peers[new]?.admitted[asked] != nil)
    // It has sent its record: without the CA in it no member trusts its certificates.
    #expect(world.peers[asked]?.state.value("cluster/new/info") != nil)
    #expect(world.peers[new]?.joinMessages.isEmpty == true)

    let thief = world.joining(101)
    world.ask(asked, from: thief)
    #expect(world.refusal(of: thief)?.contains(world.fingerprint(new)) == true)
    #expect(world.peers[thief]?.joinMessages.isEmpty == true)
    #expect(world.admitted(by: asked) == [new])
    let isReported = world.events[asked, default: []].contains {
      if case .turnedAway(let key, _, _) = $0 {
        SimulatedCrypto.crypto.nodeID(of: key) == thief
      } else {
        false
      }
    }
    #expect(isReported)
  }

  @Test(arguments: [false, true])
  func aLostAnswerIsGivenAgain(throughARelay: Bool) {
    let world = JoinWorld()
    let asked = throughARelay ? world.relay : world.sponsor
    let new = world.joining(100)
    world.losesAnswers = true
    world.ask(asked, from: new)
    #expect(!world.hasJoined(new) && world.admitted(by: asked) == [new])
    world.losesAnswers = false
    // The token may have expired since it was used.
    world.advance(by: .seconds(4_000))
    world.ask(asked, from: new)
    #expect(world.hasJoined(new))
    #expect(world.peers[asked]?.state.grants(under: world.token.id).count == 1)
  }

  @Test(arguments: [false, true])
  func anExpiredTokenIsRefusedByTheSponsorsClock(throughARelay: Bool) {
    let world = JoinWorld(lifetime: 1_000)
    let asked = throughARelay ? world.relay : world.sponsor
    let new = world.joining(100)
    world.advance(by: .seconds(35))
    world.ask(asked, from: new)
    #expect(world.refusal(of: new)?.contains("expired 34 s ago") == true)
    #expect(world.admitted(by: asked).isEmpty)
  }

  /// Between signing and writing the sponsor may crash: no other peer knows the enrolment then.
  @Test func anEnrolmentThatWasNotWrittenNeverWas() {
    let world = JoinWorld()
    world.holdDisk(of: world.sponsor)
    let first = world.joining(100)
    world.ask(world.relay, from: first)
    #expect(
      world.unwritten[world.sponsor]?.contains { $0.grant?.capabilities == [.own("new")] } == true)
    #expect(world.admitted(by: world.relay).isEmpty && world.admitted(by: world.sponsor).isEmpty)
    #expect(!world.hasJoined(first))

    world.restartSponsor(with: [])
    let second = world.joining(101)
    world.ask(world.sponsor, from: second)
    #expect(world.hasJoined(second))
    world.ask(world.sponsor, from: first)
    #expect(world.refusal(of: first)?.contains(world.fingerprint(second)) == true)
  }

  @Test func anEnrolmentThatWasWrittenIsAnsweredAfterACrash() {
    let world = JoinWorld()
    world.holdDisk(of: world.sponsor)
    let first = world.joining(100)
    world.ask(world.sponsor, from: first)
    let written = (world.unwritten[world.sponsor] ?? []).filter { $0.under == world.token.id }
    #expect(written.count == 1)
    world.restartSponsor(with: written)
    let second = world.joining(101)
    world.ask(world.sponsor, from: second)
    #expect(world.refusal(of: second)?.contains(world.fingerprint(first)) == true)
    world.ask(world.sponsor, from: first)
    #expect(world.hasJoined(first))
  }

  /// Its backup is older than its latest changes: first it learns that from others.
  @Test func aRestoredSponsorCatchesUpBeforeItAdmits() {
    let world = JoinWorld()
    world.handle(.submitted([world.token], ticket: 1), at: world.relay)
    world.restartSponsor(with: [], isRestored: true)
    let new = world.joining(100)
    world.ask(world.sponsor, from: new)
    #expect(world.delay(of: new)?.contains("backup") == true)
    #expect(world.admitted(by: world.sponsor).isEmpty)
    world.compare(world.sponsor, with: world.relay)
    world.ask(world.sponsor, from: new)
    #expect(world.hasJoined(new))
  }

  @Test func ofTwoThatAskWhileTheDiskWritesTheFirstIsAdmitted() {
    let world = JoinWorld()
    world.holdDisk(of: world.sponsor)
    let (first, second) = (world.joining(100), world.joining(101))
    for node in [first, second, first] { world.ask(world.sponsor, from: node) }
    #expect(world.refusal(of: second) == nil)
    world.writeDisk(of: world.sponsor)
    #expect(world.hasJoined(first))
    world.ask(world.sponsor, from: second)
    #expect(world.refusal(of: second) != nil)
    #expect(world.admitted(by: world.sponsor) == [first])
  }

  @Test func aSponsorThatIsAwayDelaysTheJoin() {
    let world = JoinWorld()
    let new = world.joining(100)
    world.isCut = true
    world.ask(world.relay, from: new)
    #expect(world.delay(of: new) == nil)
    world.advance(by: .seconds(5))
    #expect(world.delay(of: new)?.contains("c1") == true)
    #expect(world.refusal(of: new) == nil && world.peers[new]?.isJoining == true)
    world.isCut = false
    world.ask(world.relay, from: new)
    #expect(world.hasJoined(new))
  }

  @Test func aPeerThatJoinsThroughAnotherKnowsItsSponsor() {
    let world = JoinWorld()
    let new = world.joining(100)
    world.ask(world.relay, from: new)
    #expect(world.hasJoined(new) && world.peers[new]?.admitted[world.sponsor] != nil)
  }

  /// Every member knows the token's grant, but only its holder has the key.
  @Test func theTokensIDAloneIsWorthNothing() {
    let world = JoinWorld()
    let thief = SimulatedCrypto.signer(101)
    world.handle(.introduced(1, [world.token]), at: world.sponsor)
    let request = JoinRequest(
      token: world.token.id, subject: thief.publicKey, clusterSet: world.set.genesis.id,
      signedBy: thief)
    world.handle(.joining(1, .join(request)), at: world.sponsor)
    world.handle(.received(from: world.relay, [.join(request)]), at: world.sponsor)
    #expect(world.admitted(by: world.sponsor).isEmpty)
  }

  @Test func anAdminAdmitsAKey() throws {
    let world = JoinWorld()
    let new = world.joining(100, hasToken: false)
    world.ask(world.relay, from: new)
    #expect(world.delay(of: new) != nil && world.admitted(by: world.relay).isEmpty)
    let key = try #require(world.peers[new]).configuration.signer.publicKey
    let admission = world.set.byRoot(
      writes: [
        Write(path: "cluster/new", value: ["x": 1], counter: 1, context: VersionVector())
      ], grant: Grant(subject: key, capabilities: [.own(JoinWorld.cluster)]))
    world.handle(.submitted([admission], ticket: 1), at: world.relay)
    world.ask(world.relay, from: new)
    #expect(world.hasJoined(new))
    // The first peer of a ClusterSet has no other to ask: the admin brings the admission to it.
    let alone = world.joining(102, hasToken: false)
    let other = try #require(world.peers[alone]).configuration.signer.publicKey
    let grant = world.set.byRoot(
      grant: Grant(subject: other, capabilities: [.own(JoinWorld.cluster)]))
    world.handle(.submitted([admission, grant], ticket: 2), at: alone)
    #expect(world.hasJoined(alone))
  }

  /// Until it is admitted, a peer follows no other state.
  @Test func aJoiningPeerAcceptsNothingElse() {
    let world = JoinWorld()
    let new = world.joining(100)
    world.handle(.introduced(9, world.set.history), at: new)
    #expect(world.peers[new]?.state.count == 0)
    #expect(world.peers[new]?.isBare == true)
  }
}
