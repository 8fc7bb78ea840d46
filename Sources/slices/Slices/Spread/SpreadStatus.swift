/// One spread as a cluster sees it, with the words in which all tools describe it.
public struct SpreadStatus: Hashable, Sendable {
  /// The names are stable across releases.
  public enum Reason: String, Hashable, Sendable {
    case ready = "Ready"
    /// The shares add up, and some Pods are not ready.
    case waiting = "WaitingForPods"
    case noRoom = "NoRoom"
    case capsTooLow = "CapsTooLow"
    case noReport = "NoReport"
    case alone = "Alone"
    case unconfirmed = "Unconfirmed"
  }

  public var slice: String
  public var shares: SpreadShares
  public var hold: SpreadShares.Hold?

  public init(slice: String, _ shares: SpreadShares, hold: SpreadShares.Hold?) {
    self.slice = slice
    self.shares = shares
    self.hold = hold
  }

  public var spread: Spread { shares.spread }

  /// The ready Pods of the clusters that get traffic.
  public var ready: Int { shares.members.reduce(0) { $0 + ($1.isOut ? 0 : $1.report?.ready ?? 0) } }

  /// The clusters that the entry names although they are not among `shares.members`, ascending.
  public var nonMembers: [String] {
    Set(spread.clusters).subtracting(shares.members.map(\.cluster)).sorted()
  }

  /// Returns the share that is in force: while all counts stay, it is the member's count.
  public func share(of member: SpreadShares.Member) -> Int {
    hold == nil ? shares[member.cluster] : member.report?.replicas ?? 0
  }

  public var reason: Reason {
    switch hold {
    case .unreported: .noReport
    case .capsTooLow: .capsTooLow
    case .alone: .alone
    case .unconfirmed: .unconfirmed
    case nil: shares.total < spread.replicas ? .noRoom : ready < spread.replicas ? .waiting : .ready
    }
  }

  /// True if only a person, a returning cluster or new nodes can meet the total.
  public var isStuck: Bool { ![.ready, .waiting, .unconfirmed].contains(reason) }

  /// The reason as a sentence, with the first clusters that do not scale.
  public var message: String {
    let total = spread.replicas
    let head =
      switch hold {
      case .unreported(let names):
        "counts stay: no report from \(names.prefix(8).joined(separator: ", ")), which may run an older release"
      case .capsTooLow where shares.placed.isEmpty: "counts stay: `order` names no member"
      case .capsTooLow where shares.limits.isEmpty: "counts stay: no selected cluster scales it"
      case .capsTooLow(let sum): "counts stay: the caps allow \(sum) of \(total) replicas"
      case .alone: "counts stay: this cluster has lost all others, and whenAlone is hold"
      case .unconfirmed: "counts stay: no other cluster has confirmed this peer's state"
      case nil where shares.total < total: "there is room for \(shares.total) of \(total) replicas"
      case nil: "\(ready) of \(total) replicas are ready"
      }
    let notes = shares.members.filter { $0.report != nil }.compactMap { member in
      obstacle(of: member).map { "\(member.cluster): \($0.text)" }
    }
    return ([head] + notes.prefix(4)).joined(separator: "; ")
  }

  /// Returns one word for a member's part in the spread.
  public func state(of member: SpreadShares.Member) -> String {
    if member.presence == .lost || member.presence == .silent { return member.presence.rawValue }
    if member.isDrained { return "Drained" }
    if !shares.placed.contains(member.cluster) { return "NotSelected" }
    guard let report = member.report else { return Reason.noReport.rawValue }
    return report.state == .scaling && report.ceiling != nil ? "Full" : report.state.rawValue
  }

  /// Returns what keeps a selected cluster from running any share that its cap allows, and the cure.
  public func obstacle(of member: SpreadShares.Member) -> (text: String, cure: String)? {
    guard shares.placed.contains(member.cluster) else { return nil }
    if member.isDrained { return ("it is drained", "starling undrain \(member.cluster)") }
    switch (member.presence, member.report) {
    case (.lost, _): return ("it is lost", "starling doctor")
    case (.silent, _): return ("its peers or its API server do not answer", "starling doctor")
    case (_, nil):
      return (
        "it has not reported", "Upgrade it, or name the other clusters in `order` without `rest`."
      )
    case (_, let report?):
      return obstacle(of: report).map { ($0.text, "In \(member.cluster): \($0.cure)") }
    }
  }

  private func obstacle(of report: ReplicaReport) -> (text: String, cure: String)? {
    let (namespace, name) = (spread.deployment.namespace, spread.deployment.name)
    let consent = "\(Spread.consent)=\(min(spread.replicas, spread.perCluster.upperBound))"
    let annotate = "kubectl -n \(namespace) annotate --overwrite deployment \(name) \(consent)"
    return switch report.state {
    case .notKubernetes: nil
    case .scaling:
      report.ceiling.map {
        (
          "it has room for \($0)",
          "add nodes or quota. See: kubectl -n \(namespace) get events --field-selector type=Warning"
        )
      }
    case .notInSlice:
      ("the namespace takes no part in the slice", "starling explain slice/\(slice)")
    case .noRole:
      (
        "the peer may not read Deployments, so its Pods do not count",
        "kubectl create clusterrolebinding starling-spread --clusterrole=starling-spread "
          + "--serviceaccount=starling-system:starling"
      )
    case .noDeployment: ("the Deployment is missing", "apply its manifest.")
    case .noConsent: ("the Deployment lacks the annotation \(Spread.consent)", annotate)
    case .invalidCap: ("\(Spread.consent) is not a number from 0 to 999999999", annotate)
    case .noAutoscalerConsent:
      (
        "the Deployment's HPA lacks the annotation \(Spread.consent)",
        "kubectl -n \(namespace) annotate --overwrite hpa NAME \(consent)"
      )
    case .autoscalerOff:
      (
        "an HPA does not scale up from 0",
        "kubectl -n \(namespace) scale deployment \(name) --replicas=1"
      )
    case .contested:
      (
        "another client keeps changing the count",
        "take `replicas` or `minReplicas` out of the manifest, then change \(Spread.consent) or wait an hour."
      )
    }
  }
}
