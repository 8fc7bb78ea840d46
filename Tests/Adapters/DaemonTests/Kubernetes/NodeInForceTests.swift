import Base
import Controller
import Foundation
import Kubernetes
import Logging
import Nodes
import Operator
import Replication
import ServiceLifecycle
import Slices
import Synchronization
import Testing

@testable import Daemon
@testable import Feeds
@testable import Fixtures
@testable import KubernetesIO
@testable import Peer
@testable import PeerIO

/// From the status file of a node's agent to `apply --wait` and `starling log`.
@Suite(.serialized, .adapter) struct NodeInForceTests {
  @Test func aSliceThatANodeDoesNotServeIsNotInForce() async throws {
    try await Node.with { node in
      try await node.lab.write([node.change])
      #expect(
        try await eventually {
          try node.applyDocument(unserved: ["blue": "no IPv6"])
          return node.failures == ["blue": "node node0: no IPv6"]
        })
      // Neither the earlier change is in force, nor one that arrives now.
      let leaveOut = { try node.applyDocument(unserved: ["blue": "no IPv6"]) }
      #expect(try await node.isSeenButNotInForce(while: leaveOut))
      try await node.lab.write([node.laterChange])
      #expect(try await node.isSeenButNotInForce(while: leaveOut))
      // The cause can end without a new document.
      #expect(
        try await eventually {
          try node.applyDocument()
          return try await node.isInForce() && node.failures.isEmpty
        })
    }
  }

  @Test func aChangeWaitsForAnAgentThatHasNeverAppliedADocument() async throws {
    try await Node.with { node in
      let fail = { try node.report(NodeStatus(problem: "nft: Operation not supported")) }
      try fail()
      #expect(await eventually { await node.acknowledgement?.generation == 0 })
      try await node.lab.write([node.laterChange])
      #expect(try await node.isSeenButNotInForce(while: fail))
      #expect(
        await eventually { node.failures["blue"] == "node node0: nft: Operation not supported" })
      #expect(
        try await eventually {
          try node.applyDocument()
          return try await node.isInForce()
        })
    }
  }

  @Test func aFeedThatEndsTakesItsReportBack() async throws {
    try await Node.with { node in
      try node.applyDocument()
      #expect(await eventually { await node.reasons == [.applied: 1] })
    } afterwards: { node in
      #expect(await eventually { await node.reasons == [nil: 1] })
    }
  }
}

/// A cluster with one node and its feed. The test plays the agent.
private struct Node {
  let lab: KubernetesLab
  let change = RegisterWrite(path: "slice/blue/qos", value: ["ceilingKbps": 1_000])
  let laterChange = RegisterWrite(path: "slice/blue/qos", value: ["ceilingKbps": 2_000])

  private var document: String { lab.clusters[0].directory.file("node.json") }

  static func with(
    _ body: (Node) async throws -> Void, afterwards: (Node) async -> Void = { _ in }
  ) async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      let node = Node(lab: lab)
      let key = ObjectKey(name: "node0")
      let api = lab.clusters[0].api
      let spec: [String: JSON?] = ["spec": ["podCIDRs": ["10.100.0.0/24"]]]
      _ = try await api.send(.create(KubernetesObject(.nodes, key, spec), .nodes))
      let status: JSON = ["addresses": [["type": "InternalIP", "address": "192.0.2.10"]]]
      _ = try await api.send(
        .apply(
          KubernetesObject(.nodes, key, ["status": status]), .nodes, subresource: "status",
          manager: "kubelet"))
      let logger = Logger(label: "feed") { _ in SwiftLogNoOpLogHandler() }
      let feed = try NodeFeed(
        .node("node0"), document: node.document,
        kubeconfig: lab.clusters[0].directory.file("kubeconfig"), logger: logger)
      let group = ServiceGroup(services: [feed], logger: logger)
      async let running: Void? = try? await group.run()
      #expect(await eventually { FileManager.default.fileExists(atPath: node.document) })
      try await body(node)
      await group.triggerGracefulShutdown()
      await running
      await afterwards(node)
    }
  }

  /// As the peer sees it.
  var acknowledgement: NodeAcknowledgement? {
    get async {
      let watch = platform?.connection.watch
      return await watch?.objects?.all(.nodeNetworks).first.map(NodeAcknowledgement.init)
    }
  }

  /// Of the NodeNetworks' condition `Ready`, as the peer sees them.
  var reasons: [NodeStatus.Reason?: Int] {
    get async {
      let watch = platform?.connection.watch
      return NodeStatus.counts(await watch?.objects?.all(.nodeNetworks) ?? [])
    }
  }

  private var platform: KubernetesPlatform? {
    lab.clusters[0].host.current?.platform as? KubernetesPlatform
  }

  /// The slices that `starling log` marks, with the reason.
  var failures: [String: String] { platform?.failedSlices ?? [:] }

  func report(_ status: NodeStatus) throws {
    try Data(status.json.bytes).write(
      to: URL(fileURLWithPath: NodeStatus.path(forDocument: document)), options: .atomic)
  }

  func applyDocument(unserved: [String: String] = [:]) throws {
    let bytes = Array(try #require(FileManager.default.contents(atPath: document)))
    try report(NodeStatus(unserved: unserved, document: NodeStatus.digest(ofDocument: bytes)))
  }

  /// Whether the newest change is in force.
  func isInForce() async throws -> Bool {
    try await #require(lab.clusters[0].host.engine).read { [path = change.path] peer in
      StateRegisters(state: peer.state).register(path, in: .clusterset)
        .map { peer.isInForce($0.changeset) } == true
    }
  }

  /// Whether the newest change stays out of force during several passes that know it.
  func isSeenButNotInForce(while agent: () throws -> Void) async throws -> Bool {
    let platform = try #require(platform)
    var passes: Set<UInt64> = []
    let hasRun = try await eventually {
      try agent()
      platform.passes.wake()
      passes.insert(platform.passes.status.passes)
      return passes.count > 20
    }
    return try await !isInForce() && hasRun
  }
}
