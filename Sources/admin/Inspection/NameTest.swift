internal import API
package import Admin
internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Kubernetes
internal import Slices

/// `starling explain`: the peer explains the configuration, and packets test it.
package struct NameTest {
  private let session: AdminSession
  private var query: ExplainQuery
  /// An address, or a Pod as `namespace/name`.
  private let origin: String?

  package init(_ session: AdminSession, _ query: ExplainQuery, from origin: String?) {
    (self.session, self.query, self.origin) = (session, query, origin)
  }

  private var name: String { query.name ?? "" }

  package func run(_ format: OutputFormat) async throws -> ExitStatus {
    let isName = query.name != nil
    guard isName || origin == nil else {
      throw AdminError.usage("--from needs the name of a service")
    }
    let answer = try await session.withPeer { client -> APIExplanation in
      var resolved = self
      try await resolved.query.resolve(with: client)
      return try await resolved.explanation(client)
    }
    try session.print(answer, format, text: { Reports.explanation(answer, style: session.output) })
    return answer.verdict == .failed
      ? .failed : answer.verdict == .degraded && isName ? .warnings : .ok
  }

  private func explanation(_ client: PeerClient) async throws -> APIExplanation {
    let known = try await client.get(query.target, as: APIExplanation.self)
    var (steps, proof): ([APIExplainStep], String?) = (known.steps, nil)
    guard query.name != nil else { return known }
    if var target = known.target, known.verdict != .failed {
      if let step = try await choosePort(&target, client) {
        steps.append(step)
      } else {
        proof = try await test(
          target, isUsualPort: target.port == known.target?.port, &steps, client)
      }
      if origin == nil, let namespace = target.hostNamespace {
        steps.append(Self.step(forHostIn: namespace, of: target.slice, hasReached: proof != nil))
      }
    }
    if steps.contains(where: { $0.outcome == .failed }) {
      steps += await causes(known.target, client)
    }
    return APIExplanation(subject: known.subject, steps: steps, proof: proof)
  }

  /// Takes the port that the user has named, and returns the failed step if the service lacks it.
  private func choosePort(_ target: inout APIExplanation.Target, _ client: PeerClient) async throws
    -> APIExplainStep?
  {
    guard let port = query.port, port != target.port else { return nil }
    let ports =
      try await client.get("/v1/services", as: [APIService].self).first { [target] in
        $0.slice == target.slice && "\($0.namespace)/\($0.name)" == target.service
      }?.ports ?? []
    let transports = ports.filter { $0.port == Int(port) }.map { $0.transport.uppercased() }
    (target.port, target.isUDP) = (port, transports.contains("UDP") && !transports.contains("TCP"))
    // The Pods of a headless Service can have other ports than it lists, and the test shows that.
    guard transports.isEmpty, !ports.isEmpty, target.sources != nil || origin == nil else {
      return nil
    }
    return APIExplainStep(
      title: "the service has port \(port)", outcome: .failed,
      detail: "its ports are \(ports.prefix(16).map { "\($0.port)" }.joined(separator: ", "))",
      fix: "Call one of those, or export this port too.")
  }

  /// A host without a namespace can call what is open to all, so the lack is only a note while a request passes.
  private static func step(forHostIn namespace: String, of slice: String, hasReached: Bool)
    -> APIExplainStep
  {
    let title = "the host's own programs have a namespace"
    guard namespace.isEmpty else {
      return APIExplainStep(title: title, outcome: .ok, detail: namespace)
    }
    let lack = "they have none in slice \(slice), so no access rule for a namespace admits them"
    let cure = "starling up --namespace NAME"
    return hasReached
      ? APIExplainStep(
        title: title, outcome: .ok, detail: "note: \(lack); `\(cure)` gives them one")
      : APIExplainStep(title: title, outcome: .warning, detail: lack, fix: cure)
  }

  /// Sends packets from the best place available, and returns what came back.
  private func test(
    _ target: APIExplanation.Target, isUsualPort: Bool, _ steps: inout [APIExplainStep],
    _ client: PeerClient
  ) async throws -> String? {
    let port = isUsualPort ? nil : target.port
    func add(_ outcome: APIExplainStep.Outcome, _ title: String, _ detail: String, _ fix: String) {
      steps.append(
        APIExplainStep(
          title: title, outcome: outcome, detail: detail, fix: outcome == .ok ? "" : fix))
    }
    let (place, results): (String, [ProbeResult])
    var cure = ResolverSetup.generalCure
    if let sources = target.sources?.compactMap({ IPAddress($0) }) {
      let own = sources.filter(Prober.localAddresses.contains)
      let source =
        origin == nil
        ? own.first { !$0.isLoopback } ?? own.first : origin.flatMap { IPAddress($0) }
      guard origin == nil || source != nil else {
        throw AdminError.usage("--from needs an IP address in a standalone cluster")
      }
      if let source {
        let isListed =
          sources.contains(source)
          || (target.sourceRanges ?? []).compactMap { IPPrefix($0) }.hold(source)
        add(
          isListed ? .ok : .failed, "\(source) may enter slice \(target.slice)",
          isListed ? "yes" : "it is not a workload of a namespace of the slice",
          "List it under `workloads` in the services file.")
      }
      // `starling up` has made this host a client, also if it has no namespace.
      let isClient =
        try origin == nil && SystemResolver.isConfigured && session.peerAddress() == .local
      if isClient {
        results = await Prober().requestAsPrograms(name, port: target.port, isUDP: target.isUDP)
        (place, cure) = ("this host", SystemResolver.setup.cure)
      } else if let source, Prober.localAddresses.contains(source) {
        // Without --from the kernel chooses the source, as it does for an application.
        let answers =
          origin == nil
          ? await Prober().requestAsPrograms(name, port: target.port, isUDP: target.isUDP)
          : await Prober(from: source).request(name, port: target.port, isUDP: target.isUDP)
        let isExporter = (target.hostEndpoints ?? []).compactMap { IPAddress($0) }.contains(
          where: Prober.localAddresses.contains)
        // A host that serves does not have to be a client too.
        if origin == nil, isExporter,
          let lookup = answers.first(where: { Self.isLookup($0) && $0.outcome == .failed })
        {
          add(
            .ok, "this host exports to the slice",
            "note: its own resolver does not find the name (\(lookup.detail)), which only clients "
              + "need; see docs/reference/dns.md#resolvers, and test a client with --from", "")
          (place, results) = ("the peer's host", try await probeFromPeer(client, port: port))
        } else {
          (place, results) = (origin ?? "this host", answers)
          cure = SystemResolver.setup.cure
        }
      } else {
        if let source {
          add(
            .skipped, "packets leave from \(source)", "this host does not have that address",
            "Run the command there.")
        }
        (place, results) = ("the peer's host", try await probeFromPeer(client, port: port))
      }
    } else if let origin {
      (place, results) = (origin, try await request(from: origin, target, &steps))
    } else {
      add(.skipped, "a Pod connects", "no Pod was named", "Add --from NAMESPACE/POD.")
      return nil
    }
    for result in results {
      let outcome: APIExplainStep.Outcome =
        result.outcome == .passed ? .ok : result.outcome == .failed ? .failed : .skipped
      if result.check == "dns" {
        add(outcome, "the DNS server answers \(place)", result.detail, cure)
      } else if result.check == Prober.systemCheck {
        add(
          outcome == .failed ? .failed : .warning, "the programs of \(place) get the same answer",
          result.detail,
          outcome == .failed
            ? cure : "Look for the name in /etc/hosts, and in caches such as nscd.")
      } else {
        add(
          outcome, "\(place) reaches the service over \(result.check.uppercased())", result.detail,
          outcome == .skipped
            ? "Test it with the application's own client."
            : "If no finding follows, check that the application listens, and that the client's namespace is in the slice. "
              + "A NetworkPolicy or isolation can drop the call too: run `starling doctor`."
        )
      }
    }
    return results.contains { !Self.isLookup($0) && $0.outcome == .passed }
      ? "the service answered \(place)" : nil
  }

  private static func isLookup(_ result: ProbeResult) -> Bool {
    result.check == "dns" || result.check == Prober.systemCheck
  }

  /// - Parameter port: `nil` for the service's first one, the only one that peers before 0.4.0 test.
  private func probeFromPeer(_ client: PeerClient, port: UInt16?) async throws -> [ProbeResult] {
    let query = "name=\(PeerAddress.percentEncoded(name))" + (port.map { "&port=\($0)" } ?? "")
    return try await client.get("/v1/probe?\(query)", as: [ProbeResult].self)
  }

  private func request(
    from origin: String, _ target: APIExplanation.Target, _ steps: inout [APIExplainStep]
  ) async throws
    -> [ProbeResult]
  {
    let parts = origin.split(separator: "/").map(String.init)
    guard parts.count == 2, case .kubernetes(let context) = try session.peerAddress() else {
      throw AdminError.usage("in Kubernetes, use --from NAMESPACE/POD with --context")
    }
    session.note("adding an ephemeral container to the Pod \(origin)")
    let (pods, key) = (
      try await ProbePods(context, session), ObjectKey(namespace: parts[0], name: parts[1])
    )
    if (try? await pods.isOutside(key, of: target.slice)) == true {
      steps.append(
        APIExplainStep(
          title: "\(origin) calls from outside of slice \(target.slice)", outcome: .ok,
          detail: "note: without a front door, it reaches only the endpoints in its own cluster"))
    }
    return try await pods.probe(
      beside: key,
      [target.isUDP ? "udp" : "tcp", "\(name):\(target.port)"])
  }

  /// Returns the errors that the peers at both ends find, without those of other services.
  private func causes(_ target: APIExplanation.Target?, _ client: PeerClient) async
    -> [APIExplainStep]
  {
    let service =
      "service/"
      + (target?.service ?? name.split(separator: ".").prefix(2).reversed().joined(separator: "/"))
    let findings = (try? await client.get("/v1/doctor", as: DoctorReport.self))?.findings ?? []
    return findings.filter {
      // The explanation has a step for those without a cluster.
      $0.severity == .error && !$0.cluster.isEmpty
        && ($0.object.hasPrefix("service")
          ? $0.object == service : target?.clusters.contains($0.cluster) == true)
    }.map {
      APIExplainStep(
        title: "\($0.code) in \($0.cluster)", outcome: .failed,
        detail: "\($0.object): " + $0.lines.joined(separator: "; "),
        fix: $0.command.isEmpty ? $0.advice : $0.command)
    }
  }
}
