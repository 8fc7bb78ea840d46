internal import Base
internal import Controller
internal import Identity
internal import Kubernetes
internal import Logging
internal import Slices
internal import Tunnel
internal import TunnelIO

/// The plans of a Kubernetes cluster's gateway processes, one Secret for each.
///
/// A Secret that is there is continued: its static key and its leaves are taken over while they are
/// good, so another peer that comes to act changes nothing and no tunnel notices.
struct GatewayPlans: Sendable {
  struct Configuration: Sendable {
    var listen: IPEndpoint
    var workers = 0
    var streamListen: IPEndpoint?
  }

  /// What one pass comes to.
  struct Outcome: Sendable {
    /// By replica; `nil`: its Secret stays as it is.
    var plans: [Int: [UInt8]?] = [:]
    /// When it was made, and when leaves are to be looked at again, milliseconds since 1970.
    var madeMilliseconds: UInt64 = 0
    var nextMilliseconds: UInt64?
    /// Why something is missing.
    var problem: String?
    /// The published CA is another peer's.
    var lacksAuthority = false

    /// Whether leaves may be due. A clock that was set back since says nothing of when.
    func isDue(at milliseconds: UInt64) -> Bool {
      milliseconds < madeMilliseconds || nextMilliseconds.map { $0 <= milliseconds } ?? false
    }
  }

  private typealias Place = GatewayPlanner.Place

  private let configuration: Configuration
  private let planner: GatewayPlanner
  /// CAs that leaves can be issued with.
  var authorities: [ClusterCA]
  /// For a gateway that has none yet.
  private let makeKey: @Sendable (Int) -> [UInt8]?
  private var read: [Int: (text: String, file: GatewayPlanFile?)] = [:]
  /// Issued here; they count until the Secrets have them.
  private var issued: [Place: TunnelIdentity] = [:]

  init(
    _ configuration: Configuration, _ planner: GatewayPlanner, authorities: [ClusterCA],
    makeKey: @escaping @Sendable (Int) -> [UInt8]?
  ) {
    self.configuration = configuration
    self.planner = planner
    self.authorities = authorities
    self.makeKey = makeKey
  }

  /// The plan that stands in a gateway's Secret.
  mutating func stored(_ replica: Int, _ secret: KubernetesObject?) -> GatewayPlanFile? {
    guard let text = secret?.json.at("data", GatewayWorkloads.planKey)?.string else {
      read[replica] = nil
      return nil
    }
    if let known = read[replica], known.text == text { return known.file }
    let file = Base64.decode(text).flatMap { try? GatewayPlanFile(json: $0) }
    let own = file.flatMap {
      $0.cluster == planner.configuration.cluster && $0.replica == "\(replica)"
        && $0.staticKey.count == 32
        ? $0 : nil
    }
    read[replica] = (text, own)
    return own
  }

  /// The public half of the key that a gateway works with; `nil` before it has one.
  mutating func publicKey(_ replica: Int, _ secret: KubernetesObject?) -> [UInt8]? {
    stored(replica, secret).flatMap { Gateway.publicKey(of: $0.staticKey) }
  }

  mutating func plan(
    _ gateway: Slices.GatewayState, _ view: ClustersetView, replicas: [Int],
    secrets: [Int: KubernetesObject], now: Now
  ) -> Outcome {
    var out = Outcome()
    guard let authority = view.clusters[planner.configuration.cluster]?.info?.certificateAuthority,
      !authority.isEmpty
    else {
      out.plans = Dictionary(uniqueKeysWithValues: replicas.map { ($0, nil) })
      out.problem = "this cluster's record is not published yet"
      return out
    }
    var files: [Int: GatewayPlanFile] = [:]
    for replica in replicas { files[replica] = stored(replica, secrets[replica]) }
    let leaves = self.leaves(gateway, view, replicas, files, authority, now, &out)
    for replica in replicas {
      guard let key = files[replica]?.staticKey ?? makeKey(replica) else {
        out.plans[replica] = .some(nil)
        out.problem = "no key for gateway \(replica)"
        continue
      }
      let file = GatewayPlanFile(
        cluster: planner.configuration.cluster, replica: "\(replica)", listen: configuration.listen,
        staticKey: key, workers: configuration.workers, plan: tunnels(gateway, replica, leaves))
      let json = try? file.json()
      if let json, json.count > GatewayWorkloads.planLimit {
        out.problem = "the plan of gateway \(replica) does not fit into a Secret"
      }
      out.plans[replica] = .some(
        json.flatMap { $0.count <= GatewayWorkloads.planLimit ? $0 : nil })
    }
    return out
  }

  /// Returns the digest of the plan that a gateway should run, with the keys and certificates of its Secret.
  mutating func digest(_ gateway: Slices.GatewayState, _ replica: Int, _ secret: KubernetesObject?)
    -> String?
  {
    guard var file = stored(replica, secret) else { return nil }
    let leaves = file.plan.slices.map {
      (Place(slice: $0.slice, replica: file.replica), $0.identity)
    }
    file.plan = tunnels(gateway, replica, Dictionary(leaves) { $1 })
    return (try? file.json()).map(GatewayPlanFile.digest)
  }

  private func tunnels(
    _ gateway: Slices.GatewayState, _ replica: Int, _ leaves: [Place: TunnelIdentity]
  ) -> GatewayPlan {
    // Not what services export: it changes with every endpoint, and does not fit.
    var plan = planner.plan(gateway, replica: "\(replica)", leaves: leaves) {
      AddressAllocator.gateway(replica, in: $0.block)
    }
    plan.streamListen = configuration.streamListen
    return plan
  }

  // MARK: Certificates

  /// Those that are kept, and new ones where the slices' rotations want them.
  private mutating func leaves(
    _ gateway: Slices.GatewayState, _ view: ClustersetView, _ replicas: [Int],
    _ files: [Int: GatewayPlanFile], _ authority: [UInt8], _ now: Now, _ out: inout Outcome
  ) -> [Place: TunnelIdentity] {
    // A certificate of an earlier CA is kept: sessions that use it go on.
    var leaves: [Place: TunnelIdentity] = [:]
    var present: [Place: GatewayPlanner.Leaf] = [:]
    issued = issued.filter { place, _ in gateway.devices.contains { $0.slice == place.slice } }
    for replica in replicas {
      for device in gateway.devices {
        let place = Place(slice: device.slice, replica: "\(replica)")
        leaves[place] = files[replica]?.plan.slices.first { $0.slice == device.slice }?.identity
        present[place] = [leaves[place], issued[place]].compactMap { $0 }
          .compactMap { inspect($0, place, authority) }
          .max { $0.issuedMilliseconds < $1.issuedMilliseconds }
      }
    }
    let issuer = authorities.first { $0.certificate == authority }
    let certificates = planner.certificates(
      gateway, view, replicas: replicas.map { "\($0)" }, present: present,
      now: now.wallMilliseconds
    ) { identity, lifetime in
      let leaf = try? issuer?.issue(identity, for: lifetime, now: now)
      return leaf.map {
        TunnelIdentity(certificate: $0.certificate, privateKey: $0.privateKey)
      }
    }
    for place in certificates.issued { issued[place] = certificates.leaves[place]?.identity }
    leaves.merge(certificates.leaves.mapValues(\.identity)) { $1 }
    out.madeMilliseconds = now.wallMilliseconds
    out.nextMilliseconds = certificates.nextMilliseconds
    if let place = certificates.missing.last {
      // The existing certificate serves until it expires.
      out.lacksAuthority = true
      out.problem =
        "no certificate for gateway \(place.replica) of \(place.slice): this peer does not have the CA"
    }
    return leaves
  }

  private func inspect(
    _ leaf: TunnelIdentity, _ place: Place, _ authority: [UInt8]
  ) -> GatewayPlanner.Leaf? {
    LeafInspection(
      certificate: leaf.certificate, privateKey: leaf.privateKey,
      of: planner.identity(of: place), authority: authority
    ).map {
      GatewayPlanner.Leaf(
        identity: leaf, issuedMilliseconds: $0.issuedMilliseconds,
        expiresMilliseconds: $0.expiresMilliseconds)
    }
  }
}
