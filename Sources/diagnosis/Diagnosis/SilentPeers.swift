/// The peers of one cluster that did not answer, and the evidence of all peers about them.
struct SilentPeers {
  typealias Member = FleetDiagnosis.Member

  private let silent: [Member]
  private let cluster: String
  /// The number of the cluster's peers.
  private let count: Int
  private let answering: [Member]
  private let addresses: SiteAddresses
  /// The number of all clusters.
  private let clusterCount: Int

  /// `nil` if all of the cluster's peers answered.
  init?(of peers: [Member], among members: [Member]) {
    silent = peers.filter { $0.report == nil }
    guard let first = silent.first else { return nil }
    (cluster, count) = (first.cluster, peers.count)
    answering = members.filter { $0.report != nil }
    addresses = SiteAddresses(silent.flatMap(\.silence.addresses), of: silent, among: members)
    clusterCount = Set(members.map(\.cluster)).count
  }

  /// The finding, not yet attributed.
  var finding: Finding {
    let object = silent.count == 1 ? "peer/\(silent[0].node)" : "cluster/\(cluster)"
    guard silent.count == count else {
      return Finding(
        .peerDegraded, object,
        "\(count - silent.count) of \(count) peers answered, and traffic is not affected; \(evidence)",
        facts: Facts(silence: cause))
    }
    let summary = count == 1 ? "it did not answer" : "none of its \(count) peers answered"
    let doubt =
      isAskerAlone ? ["no other cluster answered, so the asked one may be cut off"] : []
    return Finding(
      .peerUnreachable, object, ([summary, evidence] + doubt + effects).joined(separator: "; "),
      facts: Facts(silence: cause))
  }

  private var isAskerAlone: Bool { Set(answering.map(\.cluster)).count == 1 }

  /// The last contact with each silent peer.
  var lastContacts: [String] {
    silent.map { peer in
      var facts = [lastContact(with: peer)]
      if peer.isAlive { facts.append("gossip still reaches it") }
      if peer.silence.hasLeft { facts.append("it was stopped") }
      if let offset = peer.silence.clockOffset {
        facts.append("its clock was \(offset.magnitude) s \(offset > 0 ? "ahead" : "behind")")
      }
      return facts.joined(separator: ", ")
    }
  }

  /// The last contacts, and the outcome of a new one.
  var evidence: String {
    let addresses = addresses.list
    let outcome =
      switch contact {
      case .accepted: "\(addresses) accepts connections"
      case .refused: "\(addresses) refuses connections"
      case .noAnswer: "\(addresses) does not answer"
      case .notTried: addresses.isEmpty ? "it has published no address" : "it is at \(addresses)"
      }
    return (lastContacts + [outcome]).joined(separator: "; ")
  }

  private var contact: Silence.Contact { silent.map(\.silence.contact).min() ?? .notTried }

  private func lastContact(with peer: Member) -> String {
    let times = answering.compactMap { witness in
      witness.report?.lastHeard?[peer.node].map { (seconds: max(0, $0), witness: witness) }
    }
    guard
      let last = times.min(by: {
        ($0.seconds, $0.witness.cluster) < ($1.seconds, $1.witness.cluster)
      })
    else {
      return "no answering peer has heard \(peer.node) since its own start"
    }
    let age = last.seconds < 120 ? "\(last.seconds) s" : "\(last.seconds / 60) min"
    let report = last.witness.report
    let way =
      report?.relays?[peer.node].map { " through \($0)" }
      ?? report?.heardAt?[peer.node].map { " from \($0)" } ?? ""
    return "\(last.witness.cluster) last heard \(peer.node) \(age) ago\(way)"
  }

  private var isKubernetes: Bool { silent.contains(where: \.isKubernetes) }

  private var cause: SilenceCause {
    if silent.contains(where: \.isAlive) { return .heardByOthers }
    let isAskerCutOff = contact == .noAnswer && isAskerAlone && clusterCount > 2
    // A load balancer can accept or refuse a connection for a Pod in any state.
    if isKubernetes { return isAskerCutOff ? .askerCutOff : .kubernetes }
    if silent.allSatisfy(\.silence.hasLeft) { return .stopped }
    if contact != .refused, silent.contains(where: { $0.silence.clockOffset != nil }) {
      return .wrongClock
    }
    if isAskerCutOff { return .askerCutOff }
    // Another machine can have a private or a loopback address where the asked peer is.
    if addresses.fault == .behindNAT { return .behindNAT }
    if addresses.fault == .loopback && addresses.isHeardElsewhere { return .wrongAddress }
    if contact == .accepted { return .notAnswering }
    if contact == .noAnswer, addresses.isHeardElsewhere { return .wrongAddress }
    if silent.count == count, !tunnelWitnesses.isEmpty { return .gatewayAnswers }
    return contact == .refused ? .stopped : .noAnswer
  }

  /// The clusters whose tunnels this one answers.
  private var tunnelWitnesses: [String] {
    Set(answering.filter { $0.report?.answeringClusters?.contains(cluster) == true }.map(\.cluster))
      .sorted()
  }

  /// The effects of a cluster without peers.
  private var effects: [String] {
    guard cause != .heardByOthers else { return [] }
    let cut = Set(
      answering.filter {
        $0.report?.failedPaths[FindingCode.tunnelDown.rawValue]?.contains(cluster) == true
      }.map(\.cluster)
    ).sorted()
    let names =
      isKubernetes
      ? "its clients get names only while a standby DNS server runs" : "its clients get no names"
    let working = tunnelWitnesses
    let tunnels = [
      cut.isEmpty ? nil : "no tunnel from \(cut.joined(separator: ", ")) answers",
      working.isEmpty ? nil : "it answers the tunnels from \(working.joined(separator: ", "))",
    ]
    return (tunnels + [isKubernetes ? ClusterProbes.staleImports : nil]).compactMap { $0 } + [
      "without a peer \(names), its endpoint health and gateways are frozen, and other clusters prefer other exporters"
    ]
  }
}
