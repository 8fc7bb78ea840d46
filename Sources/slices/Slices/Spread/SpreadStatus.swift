/// One spread as a cluster sees it, with the words in which all tools describe it.
public struct SpreadStatus: Hashable, Sendable {
  /// The names are stable across releases.
  public enum Reason: String, Hashable, Sendable {
    case ready = "Ready"
    /// The shares add up, and some Pods are not ready.
    case waiting = "WaitingForPods"
    case noRoom = "NoRoom"
    /// Pods fail, and no cluster in which they run can take their share.
    case podsFailing = "PodsFailing"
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
    case nil where shares.total < spread.replicas: .noRoom
    case nil: ready >= spread.replicas ? .ready : shares.stranded > 0 ? .podsFailing : .waiting
    }
  }

  /// True if only a person, a returning cluster or new nodes can meet the total.
  public var isStuck: Bool {
    guard reason == .unconfirmed else { return reason != .ready && reason != .waiting }
    return ready < spread.replicas && shares.members.contains { $0.presence == .lost }
  }

  /// The clusters in use that need a person although the total may be met: they do not scale, or their Pods do not start.
  public var hindered: [(member: SpreadShares.Member, text: String, cure: String)] {
    shares.members.compactMap { member in
      guard !member.isOut, member.presence != .silent, let report = member.report,
        report.state != .scaling || report.working != nil
      else { return nil }
      return obstacle(of: member).map { (member, $0.text, $0.cure) }
    }
  }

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
    guard report.state == .scaling else { return report.state.rawValue }
    if report.pods == .failing { return Reason.podsFailing.rawValue }
    if report.pods == .blocked { return "RolloutBlocked" }
    return report.ceiling != nil ? "Full" : report.state.rawValue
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

  /// Returns how to set the cap on an object, such as `deployment web`, in the cluster of a report.
  ///
  /// Flux reverts what kubectl changes in its objects ("Controlling the apply behavior of resources" in its docs).
  public func consentCure(_ cap: Int, on object: String, for report: ReplicaReport) -> String {
    let (noun, verb) = report.pods == nil ? ("annotation", "annotate") : ("label", "label")
    return "set the \(noun) in Git if Flux or Argo CD applies the manifest, or else: "
      + "kubectl -n \(spread.deployment.namespace) \(verb) --overwrite \(object) \(Spread.consent)=\(cap)"
  }

  private func obstacle(of report: ReplicaReport) -> (text: String, cure: String)? {
    let (namespace, name) = (spread.deployment.namespace, spread.deployment.name)
    let cap = min(spread.replicas, spread.perCluster.upperBound)
    let consent = consentCure(cap, on: "deployment \(name)", for: report)
    let mark = "\(report.pods == nil ? "annotation" : "label") \(Spread.consent)"
    let events = "See: kubectl -n \(namespace) get events --field-selector type=Warning"
    return switch report.state {
    case .notKubernetes: nil
    case .scaling where report.pods == .failing:
      (
        "its Pods do not start or stay ready",
        "check the image, Secrets, ConfigMaps, volumes, probes and admission rules, or undo the rollout. \(events)"
      )
    case .scaling where report.pods == .blocked:
      (
        "its rollout found no room for a new Pod",
        "add nodes or quota, or set maxUnavailable to 1 or more. \(events)"
      )
    case .scaling where report.pods == nil && report.ceiling == nil && shares.stranded > 0:
      ("its release takes over no Pods that fail elsewhere", "upgrade Starling.")
    case .scaling: report.ceiling.map { ("it has room for \($0)", "add nodes or quota. \(events)") }
    case .notInSlice:
      ("the namespace takes no part in the slice", "starling explain slice/\(slice)")
    case .noRole:
      (
        "the peer may not read Deployments, so its Pods do not count",
        "kubectl create clusterrolebinding starling-spread --clusterrole=starling-spread "
          + "--serviceaccount=starling-system:starling"
      )
    case .noDeployment: ("the Deployment is missing", "apply its manifest.")
    case .noConsent: ("the Deployment lacks the \(mark)", consent)
    case .invalidCap: ("\(Spread.consent) is not a number from 0 to 999999999", consent)
    case .noAutoscalerConsent:
      ("the Deployment's HPA lacks the \(mark)", consentCure(cap, on: "hpa NAME", for: report))
    case .autoscalerManaged:
      (
        "the Deployment's HPA belongs to another controller, so it takes over no share",
        "set the minimum in the HPA's owner, such as KEDA's minReplicaCount, or use an HPA of your own."
          + (report.replicas == 0 ? " An HPA alone does not scale up from 0." : "")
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
