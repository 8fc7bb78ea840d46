internal import API
package import Admin
package import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Replication
internal import Slices

/// Waits until the programs of a host that has joined can call the services of its slices.
package struct HostReadiness: Sendable {
  /// What the host has when the wait ends.
  package struct State: Sendable {
    package var cluster = ""
    /// The slices that list this host.
    package var slices: [String] = []
    /// The first slice of the ClusterSet.
    fileprivate var anySlice: String?
    fileprivate var isSynced = false
    /// Why calls would fail; `nil` if they would not.
    package fileprivate(set) var obstacle: String?
    fileprivate var hasAnswers = false

    /// The advice for a host that is in no slice; `nil` for a member.
    package var joinAdvice: TerminalText? {
      guard slices.isEmpty else { return nil }
      let words = anySlice.map { "join \($0) \(cluster) --namespace '*'" } ?? "create default"
      return "With an admin's key, run: starling slice \(words)"
    }
  }

  private let client: PeerClient

  /// A traffic policy can leave a name without an answer, so that ends the wait after this time.
  private static let answerPatience: Duration = .seconds(3)

  package init(_ client: PeerClient) { self.client = client }

  /// Returns when the tunnels and names work, when the host is in no slice, or after `limit`.
  package func wait(_ limit: Duration) async throws -> State {
    var end = ContinuousClock.now + limit
    while true {
      let state = try await look()
      if state.isSynced, state.slices.isEmpty { return state }
      if state.isSynced, state.obstacle == nil {
        end = min(end, ContinuousClock.now + Self.answerPatience)
        if state.hasAnswers { return state }
      }
      guard ContinuousClock.now < end else { return state }
      try await Task.sleep(for: .milliseconds(100))
    }
  }

  private func look() async throws -> State {
    let status = try await client.get("/v1/status", as: APIStatus.self)
    let all = try await client.get("/v1/slices", as: [APISlice].self)
    let own = all.filter { $0.members.contains { $0.cluster == status.cluster } }
    let members = try await client.get("/v1/members", as: [APIMember].self)
    let alive = Set(members.filter { !$0.isSelf && $0.state == .alive }.map(\.cluster))
    var out = State(cluster: status.cluster, slices: own.map(\.name), anySlice: all.first?.name)
    out.isSynced =
      members.count < 2 || status.scopes.first { $0.scope == .clusterset }?.synced == true
    let tunnels = try await client.get("/v1/tunnels", as: [APITunnel].self)
    for slice in own where slice.spec["overlay"] != "none" {
      let others = slice.members.map(\.cluster).filter(alive.contains)
      let ofSlice = tunnels.filter { $0.slice == slice.name && others.contains($0.cluster) }
      let up = Set(ofSlice.filter { $0.state == .established }.map(\.cluster))
      let down = Set(ofSlice.map(\.cluster)).subtracting(up).sorted()
      if slice.state != .active {
        out.obstacle = "slice \(slice.name) has not taken effect here: \(slice.detail)"
      } else if !down.isEmpty || (up.isEmpty && !others.isEmpty) {
        let names = (down.isEmpty ? others : down).prefix(8).joined(separator: ", ")
        out.obstacle = "the tunnels of slice \(slice.name) to \(names) are not up"
      }
    }
    out.hasAnswers = try await client.get("/v1/services", as: [APIService].self).allSatisfy {
      !$0.answers.isEmpty
        || !$0.exporters.contains {
          alive.contains($0.cluster) && $0.endpoints.contains(where: \.ready)
        }
    }
    return out
  }

  /// Waits until a DNS server answers for the ClusterSet, and returns why it does not.
  ///
  /// - Parameter server: `nil` for the resolver of the host's programs.
  package static func lookUp(at server: IPEndpoint?, within limit: Duration) async throws
    -> AdminError?
  {
    let (name, end) = ("ns.dns.\(NameRules.clustersetZone)", ContinuousClock.now + limit)
    repeat {
      let found = server == nil ? await SystemResolver.addresses(of: name) : nil
      if found?.isEmpty == false { return nil }
      let servers = server.map { [$0] } ?? Prober.systemServers
      if found == nil, await Prober().zone(at: servers).outcome == .passed { return nil }
      try await Task.sleep(for: .milliseconds(100))
    } while ContinuousClock.now < end
    guard let server else {
      return AdminError(
        .failed, "the peer runs, but this host's programs do not find the names of slices",
        fix: "\(SystemResolver.setup.cure)")
    }
    return AdminError(
      .failed, "the peer does not answer DNS queries at \(server)", fix: "Run `starling doctor`.")
  }
}
