internal import Host
internal import KubernetesIO
internal import Nodes
internal import Synchronization
internal import TunnelIO

extension KubernetesPlatform {
  func collectMetrics() {
    registry.collect { [weak self] registry in
      guard let self else { return }
      for (outcome, count) in self.dns.counters.byOutcome.sorted(by: { $0.key < $1.key }) {
        registry.counter(
          "starling_dns_answers_total", help: "DNS messages by outcome.",
          labels: ["outcome": outcome]
        ).raise(to: count)
      }
      for (method, count) in self.transport.sent.counts.sorted(by: { $0.key < $1.key }) {
        registry.counter(
          "starling_kubernetes_requests_total", help: "Requests to the API server, by method.",
          labels: ["method": method]
        ).raise(to: count)
      }
      let nodes = self.state.withLock { $0.nodes }
      for reason in NodeStatus.Reason.allCases.map(Optional.init) + [nil] {
        registry.gauge(
          "starling_node_agents", help: "Nodes by agent status.",
          labels: ["state": reason?.rawValue ?? "Unknown"]
        ).set(Double(nodes[reason] ?? 0))
      }
      TunnelMetrics.set(all: self.gatewayStatuses, in: registry)
    }
  }
}
