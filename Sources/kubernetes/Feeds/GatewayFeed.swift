internal import Base
internal import Foundation
internal import Kubernetes
internal import KubernetesIO
public import Logging
internal import Nodes
internal import Operator
internal import POSIX
public import ServiceLifecycle
internal import Tunnel
internal import TunnelIO

/// The link between one gateway process and its cluster's API, so that the process itself has no rights there: follows
/// the Secret with its plan, and says in SliceGateways how its tunnels are.
///
/// After any error, the plan stays as it is, and so do the tunnels.
public struct GatewayFeed: Service, Sendable {
  public struct Subject: Hashable, Sendable {
    /// The name of the Secret with the plan, in the feed's own namespace.
    public var secret: String
    /// The path at which the gateway process finds its plan.
    public var plan: String
    /// The name of the Pod that reports.
    public var pod: String
    /// The path of the document of the node agent beside the gateway process.
    public var document: String

    public init(secret: String, plan: String, pod: String, document: String) {
      self.secret = secret
      self.plan = plan
      self.pod = pod
      self.document = document
    }
  }

  private let subject: Subject
  private let access: ClusterAccess
  private let namespace: String
  private let logger: Logger

  static let retry: Duration = .seconds(2)
  /// How long the first plan waits for the node agent beside the gateway, and how often it looks.
  static let patience: Duration = .seconds(10)
  static let step: Duration = .milliseconds(50)
  /// How often the process's own words are looked at.
  static let look: Duration = .milliseconds(200)

  /// Creates a feed and loads its access to the API server.
  ///
  /// - Parameter kubeconfig: empty: in the cluster.
  public init(
    _ subject: Subject, kubeconfig: String, namespace: String? = nil, logger: Logger
  ) throws {
    self.subject = subject
    self.logger = logger
    access = try AccessLoader.load(
      kubeconfig: kubeconfig, context: "", environment: ProcessInfo.processInfo.environment)
    self.namespace = namespace ?? access.namespace
  }

  public func run() async throws {
    let transport = APITransport(access)
    let reporter = GatewayReporter(transport, subject, logger: logger)
    let (changes, changed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let watch = ClusterWatch(transport, logger: logger) { _, _ in changed.yield() }
    await watch.start([.secret(subject.secret, in: namespace, keeps: GatewayWorkloads.secretKeeps)])
    let (looks, looked) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    // The nodes learn of dead tunnels while a report waits for the API server.
    let readings = Task {
      while !Task.isCancelled {
        await reporter.look()
        looked.yield()
        try? await Task.sleep(for: Self.look)
      }
    }
    let reports = Task { for await _ in looks { await reporter.tell(SystemClock.now) } }
    var complaint = ""
    var first: Instant?
    for await _ in changes.cancelOnGracefulShutdown() {
      guard let objects = await watch.objects else { continue }
      let now = SystemClock.now.instant
      if now - (first ?? now) < Self.patience, !leadsOn {
        first = first ?? now
        Task {
          try? await Task.sleep(for: Self.step)
          changed.yield()
        }
        continue
      }
      do {
        if try take(objects) { logger.info("plan written", metadata: ["path": "\(subject.plan)"]) }
        complaint = ""
      } catch {
        // The gateway goes on with its last plan.
        if complaint != error.text {
          logger.error("cannot update the plan", metadata: ["error": "\(error.text)"])
        }
        complaint = error.text
        Task {
          try? await Task.sleep(for: Self.retry)
          changed.yield()
        }
      }
    }
    readings.cancel()
    reports.cancel()
    _ = await readings.result
    _ = await reports.result
    await reporter.end()
    await watch.stop()
    await transport.shutdown()
  }

  /// Whether packets that leave a tunnel reach the nodes. Other clusters send as soon as there is a tunnel, so a new
  /// gateway gets its plan only after that. A gateway that has a plan keeps its tunnels.
  private var leadsOn: Bool {
    if FileManager.default.fileExists(atPath: subject.plan) { return true }
    guard let document = try? Files.read(subject.document, limit: NodeFeed.limit) else {
      return false
    }
    return NodeStatus.read(forDocument: subject.document)?.document
      == NodeStatus.digest(ofDocument: document.bytes)
  }

  /// - Returns: whether the plan changed. A deleted Secret changes nothing.
  private func take(_ objects: ClusterObjects) throws(NodeFeed.Problem) -> Bool {
    let id = ObjectID(.secrets, ObjectKey(namespace: namespace, name: subject.secret))
    guard objects.isServed(.secrets) else {
      throw NodeFeed.Problem(text: "permission denied: Secret \(subject.secret)")
    }
    guard let text = objects[id]?.json.at("data", GatewayWorkloads.planKey)?.string else {
      return false
    }
    guard let plan = Base64.decode(text) else {
      throw NodeFeed.Problem(text: "the plan in \(subject.secret) is not base64")
    }
    let old = (try? Files.read(subject.plan, limit: GatewayPlanFile.limit))?.bytes
    guard plan != old else { return false }
    do {
      // What a gateway would refuse is not given to it.
      _ = try GatewayPlanFile(json: plan)
    } catch {
      throw NodeFeed.Problem(text: "the plan in \(subject.secret): \(error)")
    }
    do throws(SystemError) {
      try Files.replace(subject.plan, with: plan)
    } catch {
      throw NodeFeed.Problem(text: "\(subject.plan): \(error.reason)")
    }
    return true
  }
}
