import Base
import Foundation
import Kubernetes
import Logging
import NodeObjects
import Nodes
import ServiceLifecycle
import Slices
import Synchronization
import Testing

@testable import Daemon
@testable import Feeds
@testable import Fixtures
@testable import KubernetesIO

/// From Nodes and Pods at the API server to the document of a node's agent.
@Suite(.serialized, .adapter) struct NodeFeedTests {
  private func put(
    _ type: ResourceType, _ name: String, in namespace: String = "", _ members: [String: JSON?],
    _ lab: KubernetesLab
  ) async throws {
    let key = ObjectKey(namespace: namespace, name: name)
    let api = lab.clusters[0].api
    let status = members["status"] ?? nil
    _ = try await api.send(.create(KubernetesObject(type, key, members), type))
    guard let status else { return }
    var request = APIRequest.apply(
      KubernetesObject(type, key, ["status": status]), type, subresource: "status")
    request.target = request.target.replacing("fieldManager=starling", with: "fieldManager=kubelet")
    let answer = try await api.send(request)
    guard answer.isSuccess else { throw answer.failure }
  }

  private func pod(_ name: String, _ address: String, _ lab: KubernetesLab) async throws {
    try await put(
      .pods, name, in: lab.namespace,
      [
        "spec": ["nodeName": "node0"],
        "status": ["phase": "Running", "podIPs": [["ip": .string(address)]]],
      ], lab)
  }

  private func document(_ path: String) -> NodeDocument? {
    FileManager.default.contents(atPath: path).flatMap {
      try? NodeDocument(try JSON(parsing: Array($0)))
    }
  }

  private func sources(_ path: String) -> [String]? {
    document(path)?.slices.first?.sources.map(\.description)
  }

  @Test func noSliceIsPlannedInTheNetworksOfTheCluster() async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      try await put(
        .nodes, "node0",
        [
          "spec": ["podCIDRs": ["10.100.0.0/24"]],
          "status": ["addresses": [["type": "InternalIP", "address": "10.50.0.7"]]],
        ], lab)
      try await put(
        .endpointSlices, "kubernetes", in: "default",
        ["addressType": "IPv4", "endpoints": [["addresses": ["10.60.0.9"]]]], lab)
      func refusal(_ cidr: String) async throws -> String {
        let manifest = SliceManifest(
          name: "green", network: SliceNetwork(cidr: IPPrefix(cidr), maxClusters: 16),
          members: [SliceMember(cluster: "c0", namespaces: ["other"])])
        do {
          _ = try await lab.plan(manifest)
          return ""
        } catch let error as ManifestError {
          return "\(error.errors)"
        }
      }
      for network in ["10.50.0.0", "10.60.0.0", "10.100.0.0"] {
        #expect(
          try await eventually {
            try await refusal("\(network)/16").contains("overlaps \(network)")
          })
      }
      #expect(try await refusal("10.100.128.0/17") == "")
    }
  }

  /// `test_nodes.py` sends packets to such an endpoint.
  @Test func aNodeLeadsToAnEndpointOutsideOfTheCluster() async throws {
    try await KubernetesLab.with(.fake, 1) { lab in
      try await put(
        .nodes, "node0",
        ["status": ["addresses": [["type": "InternalIP", "address": "192.0.2.10"]]]], lab)
      try await lab.service("db", pods: ["192.168.7.4"], in: 0)
      try await lab.export("db", in: 0)
      let fake = try #require(lab.clusters[0].fake)
      #expect(
        await eventually {
          let slices = fake.edit { $0.store.all(.nodeNetworks).first?.spec["slices"] }
          let endpoint = slices?.array?.first?["endpoints"]?.array?.first
          return endpoint?["target"] == "192.168.7.4" && endpoint?["outside"] == true
        })
    }
  }

  @Test func theAgentIsToldWhatTheClusterHas() async throws {
    let lab = try await KubernetesLab(1)
    let fake = try #require(lab.clusters[0].fake)
    for number in 0..<2 {
      try await put(
        .nodes, "node\(number)",
        [
          "spec": ["podCIDRs": [.string("10.100.\(number).0/24")]],
          "status": [
            "addresses": [["type": "InternalIP", "address": .string("192.0.2.1\(number)")]]
          ],
        ], lab)
    }
    try await pod("client", "10.100.0.2", lab)
    let path = lab.clusters[0].directory.file("node.json")
    let kubeconfig = lab.clusters[0].directory.file("kubeconfig")
    let feed = try NodeFeed(
      .node("node0"), document: path, kubeconfig: kubeconfig,
      logger: Logger(label: "feed") { _ in SwiftLogNoOpLogHandler() })
    let group = ServiceGroup(
      configuration: ServiceGroupConfiguration(
        services: [.init(service: feed)],
        logger: Logger(label: "feed") { _ in SwiftLogNoOpLogHandler() }))
    let task = Task { try await group.run() }
    #expect(await eventually { sources(path) == ["10.100.0.2"] })
    #expect(document(path)?.clusterRanges.map(\.description) == ["10.100.0.0/24"])
    try await pod("second", "10.100.0.3", lab)
    #expect(
      await eventually { sources(path) == ["10.100.0.2", "10.100.0.3"] })
    // The feed tells how the agent fares, and the peer counts it.
    func say(_ status: NodeStatus) throws {
      try Data(status.json.bytes).write(
        to: URL(fileURLWithPath: NodeStatus.path(forDocument: path)), options: .atomic)
    }
    func told(_ reason: String) async -> Bool {
      await eventually {
        let node = fake.edit { $0.store.all(.nodeNetworks).first { $0.name == "node0" } }
        let ready = node?.status["conditions"]?.array?.first
        return ready?["reason"]?.string == reason
      }
    }
    try say(NodeStatus(unserved: ["blue": "no IPv6"]))
    #expect(await told("NotServed"))
    try say(NodeStatus())
    #expect(await told("Applied"))
    let platform = try #require(lab.clusters[0].host.current?.platform as? KubernetesPlatform)
    let isCounted = await eventually {
      platform.executor.nodeCounts == [.applied: 1, nil: 1]
    }
    #expect(isCounted)
    func isAcknowledged() -> Bool {
      let node = fake.edit { $0.store.all(.nodeNetworks).first { $0.name == "node0" } }
      return node?.status["observedGeneration"]?.integer == node?.generation
    }
    #expect(!isAcknowledged())
    // An agent follows the document, which changes once more after its first report.
    func follow() async throws -> Bool {
      try await eventually {
        let bytes = Array(try #require(FileManager.default.contents(atPath: path)))
        try say(NodeStatus(document: NodeStatus.digest(ofDocument: bytes)))
        return isAcknowledged()
      }
    }
    #expect(try await follow())
    // The feed replaces a generation that the object has not reached, also if the agent is stuck on another document.
    let network = ObjectID(.nodeNetworks, ObjectKey(name: "node0"))
    func runAhead() async throws {
      let status: JSON = ["observedGeneration": 1_000, "tableGeneration": 1_000]
      _ = try await lab.clusters[0].api.send(
        .mergePatch(network, ["status": status], subresource: "status"))
    }
    try await runAhead()
    #expect(try await follow())
    try say(NodeStatus(document: NodeStatus.digest(ofDocument: [])))
    try await runAhead()
    #expect(
      await eventually {
        let node = fake.edit { $0.store.all(.nodeNetworks).first { $0.name == "node0" } }
        return node?.status["observedGeneration"] == 0
      })
    // It goes with its node, and no other client writes it again and again.
    let owner = fake.edit { api in
      api.store.all(.nodeNetworks).first?.metadata["ownerReferences"]?.array?.first
    }
    #expect(owner?["name"] == "node0")
    _ = try await lab.clusters[0].api.send(
      .delete(ObjectID(.nodes, ObjectKey(name: "node0")), uid: ""))
    #expect(
      await eventually {
        fake.edit { $0.store.all(.nodeNetworks).map(\.name) } == ["node1"]
      })
    // No news: the document stays.
    #expect(sources(path) == ["10.100.0.2", "10.100.0.3"])
    await group.triggerGracefulShutdown()
    _ = try? await task.value
    await lab.stop()
  }
}
