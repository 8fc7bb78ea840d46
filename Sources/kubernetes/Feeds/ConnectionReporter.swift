internal import AsyncHTTPClient
internal import Base
internal import Connections
internal import ConnectionsIO
internal import Identity
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import NIOCore
internal import NIOHTTP1
internal import Nodes
internal import Operator
internal import POSIX

/// Takes an agent's counts of connections to the peers of its cluster.
///
/// They go straight to the peers' Pods, so they cost the API server nothing, and flow while it is down. The peers know the
/// sender by a secret, whose hash is in the status of its NodeNetwork.
struct ConnectionReporter {
  let network: ObjectID
  let document: String
  /// The peers' namespace.
  let namespace: String
  let transport: APITransport
  /// It has the NodeNetwork.
  let watch: ClusterWatch
  let logger: Logger
  /// Returns the number of the cluster's nodes.
  let nodeCount: @Sendable () -> Int

  /// The pause between two reports grows by this for each node, so that a peer gets fewer than 70 a second.
  private static let pausePerNode: Duration = .milliseconds(15)
  /// The time for which ready peers may take no report before that is a problem.
  private static let patience: Duration = .seconds(30)

  private let secret = (0..<16).map { _ in UInt8.random(in: 0...255) }.hex
  private var counts = ConnectionCounts()
  /// Both exist from the first connection on.
  private var links: (peers: ClusterWatch, client: HTTPClient)?
  private var failure: (since: Instant, text: String)?
  private var written: (status: JSON, uid: String, at: Instant)?

  init(
    network: ObjectID, document: String, namespace: String, transport: APITransport,
    watch: ClusterWatch, logger: Logger, nodeCount: @escaping @Sendable () -> Int
  ) {
    (self.network, self.document, self.namespace) = (network, document, namespace)
    (self.transport, self.watch, self.logger, self.nodeCount) = (
      transport, watch, logger, nodeCount
    )
  }

  mutating func run() async {
    var (socket, problem, agentProblem): (CountsSocket?, String?, String?)
    var (next, round) = (Instant.zero, 0)
    repeat {
      if socket == nil {
        do {
          let opened = try CountsSocket(document: document)
          try opened.listen()
          (socket, problem) = (opened, nil)
        } catch {
          problem = "\(error)"
        }
      }
      socket?.receive(into: &counts)
      if round % 10 == 0 { agentProblem = NodeStatus.read(forDocument: document)?.countingProblem }
      round += 1
      let now = SystemClock.instant
      let undelivered = failure.flatMap { $0.since + Self.patience <= now ? $0.text : nil }
      await publish(problem ?? agentProblem ?? undelivered, now: now)
      guard !counts.isEmpty, next <= now else { continue }
      if links == nil { await connect() }
      guard let links, let objects = await links.peers.objects else { continue }
      // A peer may not have seen the key of the first report yet.
      let isFirst = next == .zero
      await deliver(to: objects, links.client)
      next = now + (isFirst && !counts.isEmpty ? .zero : Self.pausePerNode * nodeCount())
    } while (try? await Task.sleep(for: .seconds(1))) != nil
    await links?.peers.stop()
    try? await links?.client.shutdown()
  }

  /// A CRD of an earlier release prunes these fields, so the same status is written once a minute at most.
  private mutating func publish(_ problem: String?, now: Instant) async {
    guard let object = await watch.objects?[network] else { return }
    let key = JSON.string(Sodium.sha256(Array(secret.utf8)).hex)
    let text = problem.map { JSON.string($0.printable(limit: 512)) }
    guard
      (links != nil && object.status[NodeReport.keyField] != key)
        || object.status[NodeReport.problemField] != text
    else { return }
    let status: JSON = [NodeReport.keyField: key, NodeReport.problemField: text ?? .null]
    if let written, written.status == status, written.uid == object.uid,
      now < written.at + .seconds(60)
    {
      return
    }
    let request = APIRequest.mergePatch(network, ["status": status], subresource: "status")
    let isWritten = (try? await transport.send(request, timeout: .seconds(2)))?.isSuccess == true
    written = (status, object.uid, isWritten ? now : now + .seconds(-50))
  }

  private mutating func deliver(to objects: ClusterObjects, _ client: HTTPClient) async {
    guard objects.isServed(.pods) else {
      return fail(
        "its feed may not list the Pods of \(namespace); apply Starling's manifests again")
    }
    var peers = objects.list(K8s.Pod.self).compactMap(Self.address)
    if peers.isEmpty { failure = nil }
    while !counts.isEmpty, !peers.isEmpty {
      var report = NodeReport(
        network: network.key.name, secret: secret, sentAt: SystemClock.now.wallMilliseconds,
        keepsFlows: true, counts: counts.takePart())
      for peer in peers {
        if let error = await send(report, to: peer, client) {
          peers.removeAll { $0 == peer }
          if report.keepsFlows { fail("its counts do not reach a peer: \(peer): \(error)") }
        } else {
          (report.keepsFlows, failure) = (false, nil)
        }
      }
      if report.keepsFlows { counts.add(report.counts) }
    }
  }

  private mutating func fail(_ text: String) {
    if failure == nil { failure = (SystemClock.instant, text) }
  }

  private mutating func connect() async {
    var pods = WatchConfiguration(.pods)
    (pods.namespace, pods.mayBeForbidden) = (namespace, true)
    pods.labelSelector = "\(ObjectNames.program)=starling,\(ObjectNames.component)=peer"
    let peers = ClusterWatch(transport, logger: logger) { _, _ in }
    await peers.start([pods])
    var configuration = HTTPClient.Configuration(redirectConfiguration: .disallow)
    configuration.timeout.connect = .seconds(2)
    configuration.connectionPool.retryConnectionEstablishment = false
    links = (peers, HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration))
    await publish(nil, now: SystemClock.instant)
  }

  private static func address(of pod: K8s.Pod) -> IPEndpoint? {
    guard pod.isReady, let address = pod.addresses.first, let port = pod.port(named: "metrics")
    else { return nil }
    return IPEndpoint(address, port: port)
  }

  /// Returns why the peer has not taken the report.
  private func send(_ report: NodeReport, to peer: IPEndpoint, _ client: HTTPClient) async
    -> String?
  {
    var request = HTTPClientRequest(url: "http://\(peer)\(NodeReport.path)")
    request.method = .POST
    // The port has room for few connections.
    request.headers.add(name: "connection", value: "close")
    request.body = .bytes(report.json.bytes)
    do {
      let status = try await client.execute(request, timeout: .seconds(4)).status
      return status == .noContent ? nil : "status \(status.code)"
    } catch {
      return "\(error)"
    }
  }
}
