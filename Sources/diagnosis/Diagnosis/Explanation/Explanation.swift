internal import Base
internal import Slices
internal import Tunnel

/// The steps from a signed change to a packet, each with its result, for `starling explain`. This file explains slices
/// and tunnels; `NameExplanation.swift` explains names.
public struct Explanation: Hashable, Sendable {
  public struct Step: Hashable, Sendable {
    public enum Outcome: Hashable, Sendable {
      case passed
      /// Traffic flows, but not as it should: for example, one exporter is left out.
      case warning
      case failed
    }

    public var outcome: Outcome
    /// The condition that should hold.
    public var title: String
    /// The result of the step.
    public var detail: String
    /// The action to take if the condition does not hold.
    public var fix: String
  }

  /// The question, such as `name web.shop.svc.slice.local`.
  public let subject: String
  /// The steps, in order. A step after a failed step may still pass.
  public private(set) var steps: [Step] = []
  /// The packets that came back, if the steps rest on any.
  public internal(set) var proof: String?

  init(subject: String) { self.subject = subject }

  /// Explains whether this cluster serves a slice.
  public init(slice name: String, in local: ClusterCondition) {
    self.init(subject: "slice \(name)")
    explain(slice: name, local)
    if let slice = local.view.slices[name] { explainLabels(slice, of: nil, local) }
    explainTunnels(local) { $0.slice == name }
  }

  /// Explains whether the tunnels to a cluster carry traffic.
  ///
  /// - Parameter tunnel: `CLUSTER` or `SLICE/CLUSTER`.
  public init(tunnel: String, in local: ClusterCondition) {
    self.init(subject: "tunnel \(tunnel)")
    let parts = tunnel.split(separator: "/").map(String.init)
    func isWanted(_ tunnel: TunnelStatus) -> Bool {
      tunnel.cluster == parts.last && (parts.count < 2 || tunnel.slice == parts[0])
    }
    let wanted = local.tunnels.map(\.status).filter(isWanted)
    // A slice has one tunnel for each remote gateway.
    let slices = Set(wanted.map(\.slice)).count
    check(
      !wanted.isEmpty, "a tunnel is wanted",
      "\(slices) \(slices == 1 ? "slice links" : "slices link") the two clusters",
      fix: "Both clusters have to be members of one slice whose topology links them.")
    explainTunnels(local, where: isWanted)
    proof = "the other gateway answers probes"
  }

  public var hasFailed: Bool { steps.contains { $0.outcome == .failed } }

  mutating func add(_ outcome: Step.Outcome, _ title: String, _ detail: String, fix: String = "") {
    steps.append(
      Step(outcome: outcome, title: title, detail: detail, fix: outcome == .passed ? "" : fix))
  }

  mutating func check(_ holds: Bool, _ title: String, _ detail: String, fix: String = "") {
    add(holds ? .passed : .failed, title, detail, fix: fix)
  }

  mutating func explain(slice name: String, _ local: ClusterCondition) {
    let title = "the slice is in the signed state"
    guard let slice = local.slices[name] else {
      return add(
        .failed, title, "slice \(name) not found on this peer",
        fix: "Apply its manifest, or check that this peer reaches the others: starling members.")
    }
    add(.passed, title, slice.lastChange)
    check(
      slice.validity.holds, "it is valid and in force", slice.validity.detail,
      fix: "See: starling describe slice \(name)")
    check(
      slice.membership.holds, "this cluster takes part", slice.membership.detail,
      fix: Self.joining(name, local.cluster))
    if let problem = local.gatewayProblem {
      add(.failed, "the gateway runs", problem, fix: "Correct this and restart starlingd.")
    }
    if let problem = local.failedSlices[name] {
      add(
        .failed, "its rules are in force on this host", problem, fix: "starling edit slice \(name)")
    }
  }

  /// Adds the namespaces that take no part because they lack the slice's label.
  ///
  /// - Parameter namespace: `nil`: all of them.
  mutating func explainLabels(_ slice: SliceView, of namespace: String?, _ local: ClusterCondition)
  {
    for member in slice.members {
      for found in member.unlabelled
      where namespace == nil || found == namespace || found == SliceMember.everyNamespace {
        let name = namespace ?? found
        // A slice of all namespaces has no claim on one whose label names another slice.
        if name != found, local.view.clusters[member.cluster]?.namespaces?.slices[name] != nil {
          continue
        }
        // Callers in other namespaces reach the service of another cluster all the same.
        let isNeeded =
          namespace == nil || found == SliceMember.everyNamespace
          || !slice.services.contains { $0.service.namespace == found }
        add(
          member.cluster == local.cluster && isNeeded ? .failed : .warning,
          "namespace \(name) of \(member.cluster) takes part",
          "it lacks the label \(NamespaceLabels.name)=\(slice.name)",
          fix: "In \(member.cluster): "
            + Self.lasting(
              NamespaceLabels.command(name, in: slice.name),
              under: member.cluster == local.cluster ? local.services?.tool(name) : nil))
      }
    }
  }

  /// Returns a command that edits an object, with a caution if a tool deploys that object.
  static func lasting(_ command: String, under tool: GitOpsTool?) -> String {
    tool.map { "\($0.name) deploys the object, so make this change in Git: \(command)" } ?? command
  }

  /// Adds a step for each chosen tunnel. A dead tunnel is a warning while another one reaches the same cluster.
  mutating func explainTunnels(_ local: ClusterCondition, where isChosen: (TunnelStatus) -> Bool) {
    let chosen = local.tunnels.filter { isChosen($0.status) }
    let links = Dictionary(grouping: chosen.map(\.status)) { [$0.slice, $0.cluster] }
    for each in chosen {
      let tunnel = each.status
      let all = links[[tunnel.slice, tunnel.cluster]] ?? []
      let ends =
        all.count > 1 && !each.gateway.isEmpty
        ? "from gateway \(each.gateway) to gateway \(tunnel.replica) of" : "to"
      let title = "the tunnel \(ends) \(tunnel.cluster) in \(tunnel.slice) carries traffic"
      let problem = tunnel.lastError ?? tunnel.state.rawValue
      if tunnel.state == .established {
        add(.passed, title, Self.figures(of: tunnel))
      } else if all.contains(where: { $0.state == .established }) {
        add(
          .warning, title, "\(problem); another tunnel carries its traffic",
          fix: Self.advice(for: tunnel, local))
      } else {
        add(.failed, title, problem, fix: Self.advice(for: tunnel, local))
      }
    }
  }

  private static func figures(of tunnel: TunnelStatus) -> String {
    func tenths(_ value: Double?) -> String { value.map { "\(($0 * 10).rounded() / 10)" } ?? "?" }
    return "\(tunnel.cipher ?? ""), round trip \(tenths(tunnel.roundTripTime?.milliseconds)) ms, "
      + "loss \(tenths(tunnel.loss.map { $0 * 100 })) %"
  }

  /// Handshakes go to the published endpoints. The endpoint of a dead session can be a port that NAT chose.
  private static func advice(for tunnel: TunnelStatus, _ local: ClusterCondition) -> String {
    let published = local.view.slices[tunnel.slice]?.member(tunnel.cluster)?.gateways
      .first { $0.replica == tunnel.replica }?.endpoints
    let addresses = SiteAddresses((published ?? []).map(\.description))
    let check =
      if tunnel.certificateError != nil {
        "Packets pass, but a certificate is refused. Check both clocks. A cluster that was rebuilt needs `starling replace`."
      } else if addresses.list.isEmpty {
        "Check that \(tunnel.cluster) runs a gateway; it has published no address for this tunnel."
      } else if let fault = addresses.fault {
        "Gateway \(tunnel.replica) of \(tunnel.cluster) is at \(addresses.list). "
          + fault.advice(port: "port \(published?.first?.port ?? 0)")
      } else {
        "Check that gateway \(tunnel.replica) of \(tunnel.cluster) runs, and allow UDP to \(addresses.list)."
      }
    return "\(check) `starling doctor` examines both sides."
  }
}

extension Explanation {
  /// Returns the advice for a cluster that is not in a slice.
  ///
  /// - Parameter slice: `nil` if there is none.
  static func joining(_ slice: String?, _ cluster: String) -> String {
    "With an admin's key, run: starling slice "
      + (slice.map { "join \($0) \(cluster) --namespace '*'" } ?? "create default")
  }
}
