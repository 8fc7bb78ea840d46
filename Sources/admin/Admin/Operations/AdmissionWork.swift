internal import API
public import Base
internal import Identity
internal import Replication
internal import Slices
internal import Wire

/// The arguments of `starling admit`.
public struct AdmissionRequest: Hashable, Sendable {
  public var cluster: String
  /// The key to admit; `nil` means the key of the peer that answers.
  public var key: PublicKey?
  /// Gossip addresses for a peer that has no token.
  public var seeds: [String]
  /// Signed and written, not sent; `-` is standard output.
  public var file: String?
  public var under: Digest?
  public var isConfirmed: Bool

  public init(
    cluster: String, key: PublicKey? = nil, seeds: [String] = [], file: String? = nil,
    under: Digest? = nil, isConfirmed: Bool = false
  ) {
    self.cluster = cluster
    self.key = key
    self.seeds = seeds
    self.file = file
    self.under = under
    self.isConfirmed = isConfirmed
  }
}

extension AdminSession {
  /// Admits a cluster's peer by its key.
  public func admit(_ request: AdmissionRequest, _ format: OutputFormat) async throws {
    try TokenRequest(cluster: request.cluster, seeds: request.seeds).check()
    let whom = request.key.map { "the peer \($0.fingerprint)" } ?? "the peer that answers"
    try preview(["admit \(whom) as \(request.cluster)"]) {
      let subject = request.key.map { JSON.string($0.hex) }
      return [
        [
          "grant": .object([
            "capabilities": [.string("own:\(request.cluster)")], "subject": subject,
          ])
        ]
      ]
    }
    do {
      // The person at the terminal compares the fingerprint, so no certificate has to prove the peer.
      try await withPeer(judgesAll: true) { client in
        let key = try await subject(of: request, client)
        let state = try await signingState(client)
        let (changesets, choice) = try admission(
          of: key, request, state,
          try state.choice(
            for: try signingKey().publicKey, needs: [.hold(.admit), .give(.own(request.cluster))],
            under: request.under, now: now))
        Founders(context, of: state.clusterSet).forget()
        if let file = request.file { return try write(changesets, choice, state, to: file) }
        try Delivery.check(choice, how: "starling admit \(request.cluster) \(key.hex)")
        let admitted = try await original(of: changesets[0], state, client)
        let report = try await Delivery(self).send(
          [admitted] + Array(changesets.dropFirst()), outbox: state.outbox, to: client)
        remember(key, of: request.cluster, state)
        try print(TrustReport(admitted, results: report.results), format) {
          "admitted \(request.cluster), fingerprint \(key.fingerprint)\n"
        }
        await sealUsedTokens(state, client)
      }
    } catch let error as AdminError where error.status == .unreachable {
      try admitOffline(request, error)
    }
  }

  private func admitOffline(
    _ request: AdmissionRequest, _ error: AdminError
  ) throws(AdminError) {
    guard let key = request.key, let file = request.file, let genesis = try genesis() else {
      throw AdminError(
        .unreachable, "\(error.message)",
        fix: "Start the peer first. To sign without a peer: starling admit \(request.cluster) KEY "
          + "--out FILE, then `starling push FILE` beside the peer.")
    }
    let state = SigningState(genesis: genesis, outbox: Outbox(context).changesets(of: genesis.id))
    let (changesets, choice) = try admission(
      of: key, request, state,
      try GrantChoice(genesis: genesis, key: try signingKey().publicKey))
    try write(changesets, choice, state, to: file)
    Founders(context, of: genesis.id).forget()
    remember(key, of: request.cluster, state)
  }

  /// The key that was given, or that of the peer that waits.
  private func subject(
    of request: AdmissionRequest, _ client: PeerClient
  ) async throws -> PublicKey {
    if let key = request.key { return key }
    var status = try await client.get("/v1/status", as: APIStatus.self)
    if status.phase == .unjoined {
      status.cluster = try await invite(request, client)
      status.phase = .waiting
    }
    var isExpected = status.phase == .waiting || hasFounded(status)
    if !isExpected, status.cluster == request.cluster {
      // An earlier run has admitted it.
      let (key, message) = (status.key, Self.admissionMessage(request.cluster))
      let grants = try await client.get("/v1/grants", as: APIGrants.self).grants
      isExpected = grants.contains {
        $0.state == .valid && $0.subject == key && $0.message == message
      }
    }
    guard isExpected else {
      throw AdminError(
        .failed,
        "the peer at \(client.address) does not wait for admission: its phase is \(status.phase)",
        fix: "Name the right peer with --peer, or pass the key that it shows in `starling status`.")
    }
    guard status.cluster == request.cluster else {
      throw AdminError(
        .failed, "the peer at \(client.address) has a token for the cluster \(status.cluster)",
        fix: "Use that name: starling admit \(status.cluster)")
    }
    let fingerprint = status.key.fingerprint
    note("the peer at \(client.address) has the fingerprint \(fingerprint)")
    try confirm("Admit it as \(request.cluster)?", isConfirmed: request.isConfirmed)
    return status.key
  }

  /// Gives a peer without a ClusterSet the genesis.
  private func invite(
    _ request: AdmissionRequest, _ client: PeerClient
  ) async throws -> String {
    guard let genesis = try genesis() else {
      throw AdminError.usage("genesis not found", fix: "Run `starling init` first.")
    }
    guard !request.seeds.isEmpty || KnownPeers(context, of: genesis.id).entries.isEmpty else {
      throw AdminError.usage(
        "\(genesis.name) has other peers, and this one does not know their addresses",
        fix: "Name one with --seed host:7946, or use a join token: starling token create.")
    }
    let token = JoinToken(invitationTo: request.cluster, of: genesis, seeds: request.seeds)
    return try await join(token.text, client, wait: nil).cluster
  }

  /// Returns the admission, and after it the grants of the tokens that wait for it as the cluster's second peer.
  private func admission(
    of key: PublicKey, _ request: AdmissionRequest, _ state: SigningState, _ choice: GrantChoice
  ) throws(AdminError) -> ([Changeset], GrantChoice) {
    var builder = try state.builder(choice, signer: try signingKey().signer, now: now)
    let admitted = try admission(of: key, to: request.cluster, state, &builder)
    let tokens = Founders(context, of: state.clusterSet).entries(validAt: now.milliseconds)
      .filter { $0.cluster == request.cluster && $0.isForSecondPeer }
    return ([admitted] + (try grants(for: tokens, sponsor: key, state, &builder)), choice)
  }

  func admission(
    of key: PublicKey, to cluster: String, _ state: SigningState, _ builder: inout ChangesetBuilder
  ) throws(AdminError) -> Changeset {
    let path = SlicePath.cluster(cluster).text
    let isKnown = state.snapshot.table.value(path) != nil
    return try builder.changeset(
      writes: isKnown ? [] : [RegisterWrite(path: path, value: .map(fields: [:]))],
      grant: Grant(subject: key, capabilities: [.own(cluster)]),
      message: Self.admissionMessage(cluster), after: state.snapshot)
  }

  private static func admissionMessage(_ cluster: String) -> String { "admit a peer of \(cluster)" }

  /// With what was signed before: the peer may not have it.
  private func write(
    _ changesets: [Changeset], _ choice: GrantChoice, _ state: SigningState, to file: String
  ) throws(AdminError) {
    try write(
      state.outbox + changesets, name: "admission", comments: changesets.map(\.message), to: file)
    note(signingHint(choice, file))
  }

  func remember(_ key: PublicKey, of cluster: String, _ state: SigningState) {
    let known = KnownPeers(context, of: state.clusterSet)
    let entry = KnownPeers.Entry(cluster: cluster, key: key)
    if !known.entries.contains(entry) { known.save(known.entries + [entry]) }
  }
}
