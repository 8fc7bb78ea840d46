internal import Base
package import Diagnosis
internal import Host
package import Slices
package import Standalone

/// Tests a standalone host's side of the connections between clusters.
package struct TrafficExamination: Sendable {
  private let plan: TrafficPlan
  private let paths: HostPaths

  /// Long enough for the first retransmission of a SYN.
  private static let attempt: Duration = .milliseconds(1250)

  /// Reads the host's firewall and routes.
  package init(_ plan: TrafficPlan, slices: [HostSlice]) async {
    self.plan = plan
    paths =
      plan.served.isEmpty && plan.callable.isEmpty
      ? HostPaths(FirewallRules(), slices: slices, own: Prober.localAddresses, routes: [])
      : await HostFirewall().paths(of: slices)
  }

  /// Returns the chains that certainly drop connections. It sends no packet.
  ///
  /// - Parameter service: `nil`: all.
  package func obstacles(for service: ServiceName? = nil) -> [Finding] {
    var paths = paths
    return paths.findings(plan, service: service)
  }

  /// Connects to the exported ports of other clusters. A port fails only if all attempts fail.
  package func connections(attempts: Int, where isChosen: (TrafficPlan.Port) -> Bool) async
    -> [ConnectionTest]
  {
    var paths = paths
    let ports = plan.probes.filter { isChosen($0) && paths.canProbe($0) }
    // By index: Swift 6.3.1 miscompiles a task that captures an address.
    return await ports.indices.concurrentMap { index -> ConnectionTest? in
      var problem: ProbeError?
      let start = ContinuousClock.now
      for number in 0..<attempts {
        // A refusal comes at once, and may end with the exporter's next pass.
        try? await Task.sleep(until: start + Self.attempt * number)
        problem = await Prober(timeout: Self.attempt).knock(ports[index].endpoint)
        guard problem?.isOfPath == true else { break }
      }
      return problem?.isOfPath == false
        ? nil : ConnectionTest(ports[index], error: problem?.description)
    }.compactMap { $0 }
  }

  /// Connects to the host's own exported ports, from its usual address and from its address in the slice.
  package func served() async -> [TrafficReport.Served] {
    let ports = plan.served.filter { $0.transport == .tcp && paths.server(of: $0) != nil }
    let servers = ports.compactMap(paths.server)
    let answersSlice = await servers.indices.concurrentMap { index -> Bool? in
      guard await Prober(timeout: Self.attempt).knock(servers[index].endpoint) == nil else {
        return nil
      }
      guard servers[index].gatewayAddress != nil else { return true }
      let prober = Prober(from: servers[index].gatewayAddress, timeout: Self.attempt)
      return await prober.knock(servers[index].endpoint)?.isOfPath != true
    }
    var own = paths
    return zip(ports, answersSlice).compactMap { port, answers in
      answers.map { TrafficReport.Served(port, cause: own.cause(at: port, answersSlice: $0)) }
    }
  }
}
