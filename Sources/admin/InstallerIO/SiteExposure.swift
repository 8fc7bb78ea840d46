internal import Admin
internal import Base
internal import Installer
internal import Kubernetes

/// Waits for the addresses of one cluster's Services, and falls back to node ports where those can work.
///
/// It reads the site's obstacles, so it has to run inside `watching`.
struct SiteExposure: Sendable {
  private let site: Site
  private let choices: InstallChoices
  private let progress: InstallProgress

  /// For an address from a controller that is known to be there.
  private static let limit: Duration = .seconds(180)
  /// Without a sign of a controller: since the Service was made, and since it has an endpoint.
  private static let blindLimits = (service: Duration.seconds(10), endpoint: Duration.seconds(4))

  init(_ site: Site, _ request: InstallRequest, _ progress: InstallProgress) {
    self.site = site
    choices = request.choices(for: site.cluster, .waiting)
    self.progress = progress
  }

  private var client: ClusterClient { site.client }
  private var exposure: Exposure { Exposure(site.survey.facts, choices.exposure) }
  private var addresses: PeerAddresses { PeerAddresses(site.survey.facts) }

  // MARK: - Peers

  /// Returns the peers' addresses, and makes or deletes the gateways' Service.
  ///
  /// The peers have to be started already: with the traffic policy `Local`, the ServiceLB of k3s gives a Service only the
  /// addresses of nodes that have an endpoint (`getStatus` in pkg/cloudprovider/servicelb.go).
  func expose() async throws -> [String] {
    var choices = choices
    let fixed = addresses.fixed(given: choices.addresses)
    let service =
      fixed == nil && exposure.awaitsBalancer
      ? try await waitForBalancer(&choices) : try await peerService()
    let found = fixed ?? addresses.found(at: service)
    guard !found.isEmpty else {
      throw AdminError(
        .failed, "\(client.context): the Service \(service.key) has no address and no NodePort",
        fix: "Give --service-type NodePort, or --address HOST:PORT with this --context alone.")
    }
    choices.stage = .exposed
    try await apply(choices)
    progress.step("\(client.context): other clusters reach it at \(found.joined(separator: ", "))")
    return found
  }

  /// Plans again with what the load balancer has shown. The first plan of the command has judged the edits and the nodes.
  private func apply(_ choices: InstallChoices) async throws {
    var choices = choices
    choices.keepsTag = true
    let survey = try await client.refreshing(site.survey)
    var executor = PlanExecutor(client, survey, progress)
    try await executor.run(
      InstallPlan(installing: try .embedded(), choices, in: survey, force: true))
  }

  private func peerService() async throws -> KubernetesObject {
    guard let service = try await client.get(.services, PeerSet.key) else {
      throw AdminError(
        .failed, "\(client.context): the Service \(PeerSet.key) is gone",
        fix: "Run the same command again.")
    }
    return service
  }

  /// Returns the peers' Service once it has an address, or once node ports have to do.
  private func waitForBalancer(_ choices: inout InstallChoices) async throws -> KubernetesObject {
    let start = ContinuousClock.now
    var running: ContinuousClock.Instant?
    var isTCPOnly = false
    while true {
      let service = try await peerService()
      guard PeerAddresses.balanced(of: service).isEmpty else { return service }
      let obstacle = await final(of: service.key).first { !(isTCPOnly && $0.isAboutProtocols) }
      if obstacle?.isAboutProtocols == true, choices.exposure.protocols == nil {
        choices.exposure.protocols = .tcp
        try await apply(choices)
        progress.step(
          "\(client.context): its load balancer takes one protocol, so the peers use TCP")
        isTCPOnly = true
        continue
      }
      if running == nil, try await peerRuns(since: start) { running = .now }
      let prospect = exposure.prospect(of: service)
      let waited = running.map { ContinuousClock.now - $0 } ?? .zero
      let isOver =
        prospect == .unknown
        ? waited >= Self.blindLimits.endpoint && .now - start >= Self.blindLimits.service
        : waited >= Self.limit
      guard isOver || obstacle != nil else {
        try await Task.sleep(for: ClusterClient.poll)
        continue
      }
      guard prospect < .required else {
        throw noAddress(
          service.key, obstacle,
          instead: "--service-type NodePort, or --address HOST:PORT with this --context alone")
      }
      progress.step(
        "\(client.context): warning: found no load balancer\(Self.cause(obstacle)); using a NodePort"
      )
      return service
    }
  }

  /// - Throws: `AdminError` if the peer cannot start.
  private func peerRuns(since start: ContinuousClock.Instant) async throws -> Bool {
    let pods = try await client.peerPods()
    if pods.contains(where: { $0.status["phase"] == "Running" }) { return true }
    for pod in pods { try client.check(pod) }
    guard .now - start < Installation.startLimit else { throw client.notStarted(pods.first) }
    return false
  }

  // MARK: - Gateways

  /// Waits for the address of the gateways' Service, if there is one. Without the flag that asks for it, a failure is a
  /// warning, because gateways also have node ports.
  func waitForGateways() async throws {
    var obstacle: Obstacle?
    let hosts = try await client.wait(Self.limit) { () async throws -> [String]? in
      guard let service = try await client.get(.services, Exposure.gateways),
        !service.isTerminating
      else { return [] }
      let hosts = LoadBalancers.hosts(of: service)
      obstacle = hosts.isEmpty ? await final(of: service.key).first : nil
      return hosts.isEmpty && obstacle == nil ? nil : hosts
    }
    if let hosts, obstacle == nil {
      guard !hosts.isEmpty else { return }
      return progress.step(
        "\(client.context): its gateways share the load balancer \(hosts.joined(separator: ", "))")
    }
    guard choices.exposure.gatewayType == nil else {
      throw noAddress(Exposure.gateways, obstacle, instead: "--gateway-type NodePort")
    }
    if obstacle != nil {
      var choices = choices
      (choices.exposure.gatewayType, choices.stage) = (.nodePort, .exposed)
      try await apply(choices)
    }
    progress.step(
      "\(client.context): warning: its gateways got no load balancer\(Self.cause(obstacle)); using NodePorts"
    )
  }

  // MARK: - Failures

  private func final(of service: ObjectKey) async -> [Obstacle] {
    await site.watch.final.filter { $0.subject == ObjectID(.services, service) }
  }

  private static func cause(_ obstacle: Obstacle?) -> String {
    obstacle.map { " (\($0.reason): \($0.message))" } ?? ""
  }

  private func noAddress(_ key: ObjectKey, _ obstacle: Obstacle?, instead flags: String)
    -> AdminError
  {
    let describe =
      "`kubectl --context \(client.context.shellWord) -n \(key.namespace) describe service \(key.name)` says more."
    let advice = obstacle.flatMap { $0.advice.isEmpty ? nil : $0.advice } ?? describe
    return AdminError(
      obstacle == nil ? .timedOut : .failed,
      "\(client.context): the load balancer gave the Service \(key) no address\(Self.cause(obstacle))",
      fix: "\(advice) Without a load balancer, give \(flags).")
  }
}
