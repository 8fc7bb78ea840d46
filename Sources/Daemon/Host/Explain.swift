public import API
internal import Base
internal import Diagnosis
internal import Peer
internal import PeerIO
internal import Replication
internal import Slices

extension PeerHost {
  /// Walks the chain from the signed change to the packet, and stops where it breaks.
  public func explain(_ subject: APIExplainSubject) async throws -> APIExplanation {
    switch subject {
    case .slice(let name):
      var walk = ExplainWalk("slice \(name)")
      _ = try await explain(slice: name, &walk)
      let engine = try joinedEngine()
      let view = try await engine.read { ClustersetView(StateRegisters(state: $0.state)) }
      if let slice = view.slices[name] {
        walk.add(ServiceExplanation.unlabelled(slice, local: engine.identity.cluster))
      }
      for tunnel in try await tunnels() where tunnel.slice == name {
        explain(tunnel: tunnel, &walk)
      }
      return walk.result
    case .tunnel(let text):
      let parts = text.split(separator: "/").map(String.init)
      var walk = ExplainWalk("tunnel \(text)")
      let wanted = try await tunnels().filter {
        $0.cluster == parts.last && (parts.count < 2 || $0.slice == parts[0])
      }
      walk.step(
        "a tunnel is wanted", !wanted.isEmpty, "\(wanted.count) slices link the two clusters",
        fix: "Both clusters have to be members of one slice whose topology links them.")
      for tunnel in wanted { explain(tunnel: tunnel, &walk) }
      walk.proof = "the other gateway answers probes"
      return walk.result
    case .name(let name):
      return try await explain(name: name)
    }
  }

  private func explain(name: String) async throws -> APIExplanation {
    var walk = ExplainWalk("name \(name)")
    let examiner = try fleet().examiner
    let view = await examiner.view()
    let known = ResolvedService(name, in: view, examiner)
    let labels = name.split(separator: ".").map(String.init)
    guard known != nil || labels.count > 1 else {
      walk.step(
        "the name belongs to a service", false, "it has one label",
        fix: "Names are SERVICE.NAMESPACE.svc.ZONE, or an alias of a slice.")
      return walk.result
    }
    let service = known?.service.service ?? ServiceName(namespace: labels[1], name: labels[0])
    let local = examiner.cluster
    let slices = view.slices(of: local).filter { known == nil || $0.name == known?.slice.name }
    walk.step(
      "this cluster takes part in a slice", !slices.isEmpty,
      slices.map(\.name).joined(separator: ", "),
      fix: "starling slice join SLICE \(local) --namespace NAMESPACE")
    for finding in await examiner.platform?.findings(isThorough: false).bounded ?? []
    where FindingCode(rawValue: finding.code)?.stopsForwarding == true {
      let cure = finding.attributed(to: local)
      walk.step(
        "each host of this cluster forwards packets", false,
        "\(finding.object): \(finding.message)",
        fix: cure.command.isEmpty ? cure.advice : cure.command)
    }
    for problem in current?.platform?.inputProblems.prefix(16) ?? [] {
      walk.warn("the services file is valid", problem, fix: "Correct the file.")
    }
    for refusal in await current?.platform?.refusals() ?? [] where refusal.service == service {
      walk.step(
        "this cluster exports the service", false, refusal.reason,
        fix: refusal.slice.isEmpty
          ? "kubectl -n \(service.namespace) describe serviceexport \(service.name)"
          : "See: starling describe slice \(refusal.slice)")
    }
    for slice in slices {
      guard try await explain(slice: slice.name, &walk) else { continue }
      let explanation = ServiceExplanation(
        service, in: slice, view,
        reachability: examiner.platform?.reachability?[slice.name] ?? Reachability(local: local))
      walk.add(explanation.steps)
      guard let known else { continue }
      for tunnel in try await tunnels()
      where tunnel.slice == slice.name && explanation.clusters.contains(tunnel.cluster) {
        explain(tunnel: tunnel, &walk)
      }
      for conflict in known.service.conflicts {
        walk.warn(
          "the exports agree", conflict.description,
          fix: "Give the service the same definition in all clusters.")
      }
    }
    if known == nil, !walk.hasFailed {
      walk.step(
        "the name belongs to a service", false, "it is in no zone of this ClusterSet",
        fix: "Use \(service.name).\(service.namespace).svc.\(NameRules.clustersetZone).")
    }
    var out = walk.result
    out.target = known.map { target($0, examiner) }
    return out
  }

  private func target(_ known: ResolvedService, _ examiner: Examiner) -> APIExplanation.Target {
    var out = APIExplanation.Target()
    out.clusters = [examiner.cluster] + known.service.clusters
    (out.slice, out.service) = (known.slice.name, "\(known.service.service)")
    (out.port, out.isUDP) = (known.port?.port ?? 0, known.port?.transport == .udp)
    out.sources = examiner.platform?.hostSlices?.filter { $0.slice == known.slice.name }.flatMap(
      \.sources
    ).map(\.description)
    return out
  }

  private func explain(slice name: String, _ walk: inout ExplainWalk) async throws -> Bool {
    let engine = try joinedEngine()
    guard let slice = try await slices().first(where: { $0.name == name }) else {
      walk.step(
        "the slice is in the signed state", false, "slice \(name) not found on this peer",
        fix: "Apply its manifest, or check that this peer reaches the others: starling members.")
      return false
    }
    walk.step(
      "the slice is in the signed state", true,
      "by \(slice.changedBy?.short ?? "?") at \(slice.changedAt.map { "\($0)" } ?? "?")")
    walk.step(
      "it is valid and in force", slice.state != .invalid && slice.state != .addressConflict,
      slice.detail.isEmpty ? slice.state.rawValue : slice.detail,
      fix: "See: starling describe slice \(name)")
    let local = slice.members.first { $0.cluster == engine.identity.cluster }
    walk.step(
      "this cluster takes part", local?.state == .active,
      local.map { "\($0.state.rawValue) \($0.detail)" } ?? "not a member",
      fix: "starling slice join \(name) \(engine.identity.cluster) --namespace NAMESPACE")
    if let problem = current?.platform?.failedSlices[name] {
      walk.step(
        "its rules are in force on this host", false, problem, fix: "starling edit slice \(name)")
    }
    if let problem = current?.platform?.gatewayProblem {
      walk.step("the gateway runs", false, problem, fix: "Correct this and restart starlingd.")
    }
    return !walk.hasFailed
  }

  private func explain(tunnel: APITunnel, _ walk: inout ExplainWalk) {
    let detail =
      switch tunnel.state {
      case .established:
        "\(tunnel.cipher ?? ""), round trip "
          + "\(tunnel.roundTripMilliseconds.map { "\(($0 * 10).rounded() / 10)" } ?? "?") ms, loss "
          + "\(tunnel.loss.map { "\(($0 * 1_000).rounded() / 10)" } ?? "?") %"
      default: tunnel.lastError ?? tunnel.state.rawValue
      }
    walk.step(
      "the tunnel to \(tunnel.cluster) in \(tunnel.slice) carries traffic",
      tunnel.state == .established, detail,
      fix:
        "Allow UDP to \(tunnel.endpoint ?? "its endpoints"). `starling doctor` examines both sides."
    )
  }
}

/// The steps so far.
struct ExplainWalk {
  private let subject: String
  private var steps: [APIExplainStep] = []
  /// The packets that came back.
  var proof: String?

  init(_ subject: String) {
    self.subject = subject
  }

  var hasFailed: Bool { steps.contains { $0.outcome == .failed } }

  mutating func step(_ title: String, _ isOK: Bool, _ detail: String, fix: String = "") {
    steps.append(
      APIExplainStep(
        title: title, outcome: isOK ? .ok : .failed, detail: detail, fix: isOK ? "" : fix))
  }

  mutating func warn(_ title: String, _ detail: String, fix: String) {
    steps.append(APIExplainStep(title: title, outcome: .warning, detail: detail, fix: fix))
  }

  mutating func add(_ steps: [ServiceExplanation.Step]) {
    self.steps += steps.map { step in
      let outcome: APIExplainStep.Outcome =
        switch step.outcome {
        case .passed: .ok
        case .leftOut: .warning
        case .failed: .failed
        }
      return APIExplainStep(
        title: step.title, outcome: outcome, detail: step.detail, fix: step.fix)
    }
  }

  var result: APIExplanation {
    APIExplanation(
      subject: subject, steps: steps, proof: proof)
  }
}
