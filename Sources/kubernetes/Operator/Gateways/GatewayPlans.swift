internal import Base
internal import Controller
internal import Kubernetes
internal import Slices
internal import Tunnel

/// Plans the Secrets of a cluster's gateways. Each has the plan of one gateway process.
///
/// The static key and the certificates of an existing Secret are kept while they are valid, so a new leader changes
/// nothing and no tunnel notices it.
struct GatewayPlans: Sendable {
  struct Outcome: Sendable {
    /// The encoded plans, keyed by replica; `nil` leaves the Secret as it is.
    var plans: [Int: [UInt8]?] = [:]
    /// The time at which the next certificate is due.
    var nextRenewal: WallTime?
    /// The reason why a plan or a certificate is missing.
    var problem: String?
    /// True while a key or a certificate is missing.
    var isIncomplete = false
  }

  private typealias Place = GatewayPlanner.Place

  /// A key or a certificate that only the adapter can make.
  private enum Credential: Hashable, Sendable {
    case key(replica: Int)
    case certificate(Place)
  }

  private enum Request: Hashable, Sendable {
    /// The adapter has not answered yet.
    case open(hasFailedBefore: Bool)
    case answered(at: Instant, hasFailed: Bool)
  }

  /// The least time between two requests for one credential.
  static let retryInterval: Duration = .seconds(5)

  private let configuration: Operator.Gateways
  private let planner: GatewayPlanner
  private let codec: GatewayCodec
  private var decoded: [Int: (text: String, file: GatewayPlanFile?)] = [:]
  private var requests: [Credential: Request] = [:]
  /// The keys and certificates that the adapter has made. They are used until the Secrets have them.
  private var keys: [Int: [UInt8]] = [:]
  private var issued: [Place: TunnelIdentity] = [:]
  /// See `Inheritance.tunnels`.
  var keptLinks: Set<SliceTrace.Link> = []
  /// Keyed by replica. The first plan of each term as the leader finds them.
  var inherited: [Int: InheritedTunnels] = [:]

  init(_ configuration: Operator.Gateways, _ codec: GatewayCodec) {
    self.configuration = configuration
    self.codec = codec
    planner = GatewayPlanner(configuration.tunnels)
  }

  /// Returns the plan in a gateway's Secret; `nil` if the Secret has no valid plan of this gateway.
  private mutating func stored(_ replica: Int, _ secret: K8s.Secret?) -> GatewayPlanFile? {
    guard let text = secret?.base64Value(GatewayWorkloads.planKey) else {
      decoded[replica] = nil
      return nil
    }
    if let known = decoded[replica], known.text == text { return known.file }
    let own = Base64.decode(text).flatMap(codec.decode).flatMap {
      $0.cluster == planner.configuration.cluster && $0.replica == "\(replica)"
        && $0.staticKey.count == 32
        ? $0 : nil
    }
    decoded[replica] = (text, own)
    return own
  }

  /// Returns the clusters to which the plan in a gateway's Secret has tunnels.
  mutating func links(_ replica: Int, _ secret: K8s.Secret?) -> [SliceTrace.Link] {
    (stored(replica, secret)?.plan.peers ?? []).map { .init(slice: $0.slice, cluster: $0.cluster) }
  }

  /// Returns the public half of the key in a gateway's Secret.
  mutating func publicKey(_ replica: Int, _ secret: K8s.Secret?) -> [UInt8]? {
    let key = stored(replica, secret)?.staticKey
    return key.flatMap(codec.publicKey)
  }

  /// Returns the plans, and requests the keys and certificates that they lack.
  mutating func plan(
    _ gateway: GatewayState, _ view: ClustersetView, replicas: [Int],
    secrets: [Int: K8s.Secret], now: Now, effects: inout [Operator.Effect]
  ) -> Outcome {
    var out = Outcome(plans: Dictionary(uniqueKeysWithValues: replicas.map { ($0, nil) }))
    guard let authority = view.clusters[planner.configuration.cluster]?.info?.certificateAuthority,
      !authority.isEmpty
    else {
      out.problem = "this cluster's record is not published yet"
      return out
    }
    var files: [Int: GatewayPlanFile] = [:]
    for replica in replicas { files[replica] = stored(replica, secrets[replica]) }
    let (leaves, needed) = leaves(gateway, view, replicas, files, authority, now: now, &out)
    var isAwaited = false
    for certificate in needed {
      let place = certificate.place
      out.isIncomplete = true
      if shouldRequest(.certificate(place), now: now.instant) {
        effects.append(.issueCertificate(certificate))
      }
      if hasFailed(.certificate(place)) {
        // The existing certificate serves until it expires.
        out.problem =
          "no certificate for gateway \(place.replica) of \(place.slice): this peer does not have the CA"
      } else if leaves[place] == nil {
        isAwaited = true
      }
    }
    for replica in replicas {
      guard let key = files[replica]?.staticKey ?? keys[replica] else {
        out.isIncomplete = true
        if shouldRequest(.key(replica: replica), now: now.instant) {
          effects.append(.createGatewayKey(replica: replica))
        }
        if hasFailed(.key(replica: replica)) { out.problem = "no key for gateway \(replica)" }
        continue
      }
      // A plan that lacks a new slice would be replaced a moment later.
      guard !isAwaited else { continue }
      var plan = tunnels(gateway, replica, leaves)
      if inherited[replica] == nil {
        let written = keptLinks.isEmpty ? nil : files[replica]?.plan
        inherited[replica] = InheritedTunnels(written: written, planned: plan)
      }
      inherited[replica]?.release(planned: plan, keeping: keptLinks)
      inherited[replica]?.apply(to: &plan, doubted: gateway.doubted)
      let file = GatewayPlanFile(
        cluster: planner.configuration.cluster, replica: "\(replica)", listen: configuration.listen,
        staticKey: key, workers: configuration.workers, plan: plan)
      guard let json = codec.encode(file) else { continue }
      if json.count <= GatewayWorkloads.planLimit {
        out.plans[replica] = json
      } else {
        out.problem = "the plan of gateway \(replica) does not fit into a Secret"
      }
    }
    return out
  }

  /// Returns the digest of the plan that a gateway should run, with the keys and certificates of its Secret.
  mutating func digest(_ gateway: GatewayState, _ replica: Int, _ secret: K8s.Secret?)
    -> String?
  {
    guard var file = stored(replica, secret) else { return nil }
    let leaves = file.plan.slices.map {
      (Place(slice: $0.slice, replica: file.replica), $0.identity)
    }
    // Doubts are the leader's own, and no part of a change.
    var gateway = gateway
    gateway.doubted = Set(file.plan.peers.lazy.filter(\.isDoubted).map(\.cluster))
    file.plan = tunnels(gateway, replica, Dictionary(leaves) { $1 })
    inherited[replica]?.apply(to: &file.plan, doubted: gateway.doubted)
    return codec.encode(file).map(codec.digest)
  }

  private func tunnels(
    _ gateway: GatewayState, _ replica: Int, _ leaves: [Place: TunnelIdentity]
  ) -> GatewayPlan {
    // The addresses of services are left out: they change with every endpoint, and would not fit.
    var plan = planner.plan(gateway, replica: "\(replica)", leaves: leaves) {
      AddressAllocator.gateway(replica, in: $0.block)
    }
    plan.streamListen = configuration.streamListen
    return plan
  }

  // MARK: Keys and certificates

  mutating func keyCreated(_ key: [UInt8]?, replica: Int, now: Instant) {
    requests[.key(replica: replica)] = .answered(at: now, hasFailed: key == nil)
    keys[replica] = key
  }

  mutating func certificateIssued(
    _ leaf: TunnelIdentity?, for place: GatewayPlanner.Place, now: Instant
  ) {
    requests[.certificate(place)] = .answered(at: now, hasFailed: leaf == nil)
    if let leaf { issued[place] = leaf }
  }

  /// Returns true, and notes the request, unless one is open or the last answer is too recent.
  private mutating func shouldRequest(_ credential: Credential, now: Instant) -> Bool {
    switch requests[credential] {
    case .open: return false
    case .answered(let time, _) where now - time < Self.retryInterval: return false
    case .answered, nil:
      requests[credential] = .open(hasFailedBefore: hasFailed(credential))
      return true
    }
  }

  private func hasFailed(_ credential: Credential) -> Bool {
    switch requests[credential] {
    case .open(let hasFailed), .answered(_, let hasFailed): hasFailed
    case nil: false
    }
  }

  /// Returns the certificates to use now, and the new ones that the slices' rotations ask for.
  private mutating func leaves(
    _ gateway: GatewayState, _ view: ClustersetView, _ replicas: [Int],
    _ files: [Int: GatewayPlanFile], _ authority: [UInt8], now: Now, _ out: inout Outcome
  ) -> (leaves: [Place: TunnelIdentity], needed: [CertificateRequest]) {
    let slices = Set(gateway.devices.map(\.slice))
    issued = issued.filter { slices.contains($0.key.slice) }
    requests = requests.filter {
      if case .certificate(let place) = $0.key { slices.contains(place.slice) } else { true }
    }
    // The certificate of a replaced CA is kept until there is a new one, so that its sessions go on.
    var leaves: [Place: TunnelIdentity] = [:]
    var present: [Place: GatewayPlanner.Leaf] = [:]
    for replica in replicas {
      for slice in slices {
        let place = Place(slice: slice, replica: "\(replica)")
        leaves[place] = files[replica]?.plan.slices.first { $0.slice == slice }?.identity
        let found = [issued[place], leaves[place]].compactMap { $0 }
          .compactMap { codec.inspect($0, planner.identity(of: place), authority) }
        present[place] = Self.newest(of: found, now: now.wallMilliseconds)
      }
    }
    var wanted: [(identity: SPIFFEIdentity, lifetime: Duration)] = []
    let certificates = planner.certificates(
      gateway, view, replicas: replicas.map { "\($0)" }, present: present,
      now: now.wallMilliseconds
    ) { identity, lifetime in
      wanted.append((identity, lifetime))
      return nil
    }
    leaves.merge(certificates.leaves.mapValues(\.identity)) { $1 }
    out.nextRenewal = certificates.nextMilliseconds.map(WallTime.init)
    let needed = zip(certificates.missing, wanted).map {
      CertificateRequest(
        place: $0, identity: $1.identity, lifetime: $1.lifetime, authority: authority)
    }
    return (leaves, needed)
  }

  /// Returns the first of the newest leaves. One that was issued while a clock was ahead comes last, or it would outrank
  /// its replacement.
  private static func newest(of leaves: [GatewayPlanner.Leaf], now: UInt64) -> GatewayPlanner.Leaf?
  {
    func rank(_ leaf: GatewayPlanner.Leaf) -> UInt64 {
      let issued = leaf.issuedMilliseconds
      return CertificateReconciler.isFromFuture(issuedMilliseconds: issued, now: now) ? 0 : issued
    }
    return leaves.max { rank($0) < rank($1) }
  }
}
