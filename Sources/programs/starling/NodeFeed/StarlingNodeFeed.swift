import ArgumentParser
import Base
import Feeds
import Foundation
import Host
import Logging
import Nodes
import ServiceLifecycle
import UnixSignals

/// Follows the cluster's objects for one node agent, which itself has no network access.
struct StarlingNodeFeed: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "starling-node-feed",
    abstract: "Write the document of a node agent (starling-node) from the cluster's API.",
    discussion: """
      An error changes nothing: the document stays, and the agent keeps the current network.
      In a Pod the ServiceAccount is used; it needs to list and watch nodenetworks and nodetables of starling.dev, \
      and to patch nodenetworks/status, where it reports the agent's state.
      With --secret it also writes the plan of a gateway (starling-gateway) from that Secret, and \
      reports the state of the tunnels in slicegateways.starling.dev.
      """)

  @Option(help: "Name of the node in the cluster.")
  var node: String?

  @Option(
    help: "Instead of --node: the addresses of a gateway, separated by commas.")
  var gateway: String?

  @Option(help: "With --gateway: the Secret with the gateway's plan.")
  var secret: String?

  @Option(help: "File for the gateway's plan.")
  var plan = "/run/starling/plan.json"

  @Option(help: "Name of the gateway's Pod, for the reports.")
  var pod = ""

  @Option(help: "Namespace of the Secret; empty: that of the Pod or of the context.")
  var namespace = ""

  @Option(help: "File for the document.")
  var document = "/var/lib/starling/node.json"

  @Option(help: "Kubeconfig files, separated by colons; empty: the Pod's ServiceAccount.")
  var kubeconfig = ""

  @Option(
    help:
      "Write the document once from the output of 'kubectl get nodenetworks,nodetables -o json', and exit."
  )
  var from: String?

  func run() async throws {
    let subject = try subject()
    signal(SIGPIPE, SIG_IGN)
    let logger = StandardErrorLog.logger("starling-node-feed", level: "info", format: .text)
    if let from {
      let cluster = try ListedCluster(reading: from)
      guard try await cluster.write(subject, to: document, kubeconfig: kubeconfig, logger: logger)
      else { throw ValidationError("node not found in \(from)") }
      return
    }
    var feeds: [any Service] = [
      try NodeFeed(
        subject, name: secret, document: document, plan: secret == nil ? nil : plan,
        kubeconfig: kubeconfig,
        logger: logger)
    ]
    if let secret {
      feeds.append(
        try GatewayFeed(
          GatewayFeed.Subject(secret: secret, plan: plan, pod: pod, document: document),
          kubeconfig: kubeconfig,
          namespace: namespace.isEmpty ? nil : namespace, logger: logger))
    }
    var quiet = logger
    quiet.logLevel = .warning
    let services = ServiceGroupConfiguration(
      services: feeds.map { .init(service: $0) }, gracefulShutdownSignals: [.sigterm, .sigint],
      logger: quiet)
    let release = Task { await CodePages.keepReleased() }
    defer { release.cancel() }
    try await ServiceGroup(configuration: services).run()
  }

  private func subject() throws -> NodeFeed.Subject {
    switch (node, gateway) {
    case (let name?, nil) where !name.isEmpty: return .node(name)
    case (nil, let text?):
      let addresses = text.split(separator: ",").compactMap { IPAddress(String($0)) }
      // The one that the operator tells the nodes: IPv4 where there is one.
      guard let address = addresses.first(where: { $0.family == .v4 }) ?? addresses.first else {
        throw ValidationError("--gateway: an IP address")
      }
      return .gateway(address)
    default: throw ValidationError("--node or --gateway is required")
    }
  }
}
