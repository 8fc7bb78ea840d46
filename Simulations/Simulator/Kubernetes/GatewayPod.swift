internal import Base
internal import Kubernetes
internal import Operator
internal import Tunnel

/// The Pod of a gateway's Deployment. It runs the plan of its Secret, and its feed reports tunnels like `GatewayReporter`.
final class GatewayPod {
  let end: TunnelEnd
  private let replica: Int
  private let pod: ObjectID
  private let secret: ObjectID
  private let server: SimulatedAPIServer
  private let site: Site
  /// The digest of the running plan.
  private var digest: String?
  private var reported: [String] = []
  private var isStopped = false
  private lazy var loader = Worker(site) { [unowned self] in loadPlan(then: $0) }
  private lazy var feed = Worker(site) { [unowned self] in report(then: $0) }

  /// Creates the Pod on a node.
  init(
    _ deployment: KubernetesObject, replica: Int, node: Int, server: SimulatedAPIServer, site: Site
  ) {
    self.replica = replica
    self.server = server
    self.site = site
    end = TunnelEnd(cluster: site.name, replica: "\(replica)")
    secret = ObjectID(.secrets, deployment.key)
    // Each Pod of a Deployment has a new name.
    let name = "\(deployment.name)-\(deployment.uid)-\(Int((site.now - .zero).milliseconds))"
    pod = ObjectID(.pods, ObjectKey(namespace: deployment.namespace, name: name))
    server.apply(
      pod, labels: deployment.spec.at("template", "metadata", "labels")?.texts ?? [:],
      KubernetesCluster.pod(on: node, at: site.podAddress(node: node, 240 + replica)))
    end.onChange = { [unowned self] in feed.request() }
    site.tunnels.add(end)
    loader.request()
    repeatReports()
  }

  func stop() {
    isStopped = true
    site.tunnels.remove(end)
    server.delete(pod)
  }

  func objectChanged(_ id: ObjectID) {
    if id == secret { loader.request() }
    if id.type == .sliceGateways, server[id]?.json["status"] == nil {
      reported = []
      feed.request()
    }
  }

  private func loadPlan(then done: @escaping () -> Void) {
    let text = server[secret]?.json.at("data", GatewayWorkloads.planKey)?.string
    let codec = site.tunnels.codec
    guard let bytes = text.flatMap({ Base64.decode($0) }), let file = codec.decode(bytes) else {
      return done()
    }
    site.after(site.delay(upTo: .milliseconds(800))) { [self] in
      guard !isStopped else { return }
      digest = codec.digest(bytes)
      site.log("gateway \(replica) runs a plan with tunnels to \(file.plan.peers.map(\.cluster))")
      site.tunnels.run(file.plan, key: file.staticKey, at: end)
      done()
    }
  }

  private func repeatReports() {
    site.after(TunnelReports.interval) { [self] in
      guard !isStopped else { return }
      reported = []
      feed.request()
      repeatReports()
    }
  }

  private func report(then done: @escaping () -> Void) {
    site.after(site.delay(upTo: .milliseconds(250))) { [self] in
      guard !isStopped else { return }
      for slice in end.plan.slices.map(\.slice) { report(slice) }
      done()
    }
  }

  private func report(_ slice: String) {
    let tunnels = end.plan.peers.map {
      TunnelReport(
        remote: $0.cluster, replica: $0.replica,
        state: site.tunnels.answers($0, at: end) ? .established : .connecting)
    }
    let now = site.simulation.wallMilliseconds
    var report = SliceGatewayReport(
      slice: slice, gateway: end.replica, pod: pod.key.name, tunnels: tunnels,
      reported: CivilDate.rfc3339(now))
    report.plan = digest
    guard exchange(&reported, with: report.urgent) != report.urgent else { return }
    let id = ObjectID(.sliceGateways, ObjectKey(name: GatewayWorkloads.reportName(slice, replica)))
    server.patch(id, ["status": report.status(over: server[id]?.status["conditions"], now: now)])
  }
}
