internal import Base
internal import Slices

/// The Deployments of one cluster, and their Pods. On a host, a deployment tool does the same with processes.
///
/// A rollout has `maxSurge: 1` and `maxUnavailable: 0`: an old Pod terminates as soon as a new one is ready.
final class Workloads {
  struct Pod {
    var name: String
    var service: TrafficPlan.Service
    var revision: Int
    var node: Int
    var address: IPAddress
    /// True from its first successful probe on.
    var isServing: Bool
    var isTerminating = false
    /// True after its process has ended. The kubelet reports that up to 3 s later.
    var hasExited = false
    /// True from a crash of its process until the restart.
    var hasCrashed = false
    /// False once the Service selects other Pods.
    var isSelected = true

    var isLive: Bool { isSelected && !isTerminating }
    var isReady: Bool { isServing && isLive }
  }

  struct Deployment {
    var replicas = 0
    var revision = 0
    /// The time from a Pod's start until it serves. With zero, the cluster never lists the Pod as not ready.
    var readinessDelay = Duration.zero
    var isExported = false
  }

  /// The Pods, oldest first.
  private(set) var pods: [Pod] = []
  /// The most Pods of each service that were ready at once.
  private(set) var mostReady: [TrafficPlan.Service: Int] = [:]
  /// Called after a Pod or the export of a service has changed.
  var onChange: (TrafficPlan.Service) -> Void = { _ in }
  let transport: TransportProtocol
  /// The fault of the cluster's probes, and its start.
  var wrongProbes: (fault: TrafficPlan.WrongProbes, since: Instant)?
  /// True while the namespace is deleted. Its Pods end at once.
  var isSuspended = false {
    didSet {
      pods = []
      for service in TrafficPlan.Service.allCases { changed(service) }
    }
  }

  private let site: Site
  private let nodes: Int
  /// How long a terminating Pod serves.
  private let grace: Duration
  private var deployments: [TrafficPlan.Service: Deployment] = [:]
  private var created = 0

  init(_ site: Site, nodes: Int, grace: Duration, transport: TransportProtocol) {
    self.transport = transport
    self.site = site
    self.nodes = nodes
    self.grace = grace
  }

  subscript(service: TrafficPlan.Service) -> Deployment {
    get { deployments[service] ?? Deployment() }
    set {
      deployments[service] = newValue
      changed(service)
    }
  }

  func pod(at address: IPAddress) -> Pod? { pods.first { $0.address == address } }

  func answersProbe(at address: IPAddress) -> Bool {
    if let (fault, since) = wrongProbes, fault.isWrong(after: site.now - since) { return false }
    return pod(at: address).map { $0.isServing && !$0.hasExited && !$0.hasCrashed } ?? false
  }

  /// Returns true if the service is exported and has a ready Pod.
  func offers(_ service: TrafficPlan.Service) -> Bool {
    self[service].isExported && pods.contains { $0.service == service && $0.isReady }
  }

  /// Ends the processes of a service's Pods. Nothing reports that.
  func kill(_ service: TrafficPlan.Service) {
    for index in pods.indices where pods[index].service == service { pods[index].hasExited = true }
  }

  /// Points the Service at a second set of ready Pods. The first set runs on for 12 s.
  func switchSelector(of service: TrafficPlan.Service) {
    var ready = self[service]
    ready.readinessDelay = .zero
    for pod in pods where pod.service == service && pod.isLive {
      start(service, ready)
      update(pod, "is not selected") { $0.isSelected = false }
      site.after(.seconds(12)) { [self] in terminate(pod) }
    }
  }

  /// Crashes one ready Pod. The kubelet reports that after `delay`, and restarts the Pod 5 s later.
  func crashPod(of service: TrafficPlan.Service, reportedAfter delay: Duration) {
    guard let pod = pods.first(where: { $0.service == service && $0.isReady && !$0.hasCrashed })
    else { return }
    update(pod, "crashes") { $0.hasCrashed = true }
    site.after(delay) { [self] in update(pod, "is not ready") { $0.isServing = false } }
    site.after(delay + .seconds(5)) { [self] in
      update(pod, "restarts") { ($0.hasCrashed, $0.isServing) = (false, !$0.isTerminating) }
    }
  }

  private func changed(_ service: TrafficPlan.Service) {
    mostReady[service] = max(
      mostReady[service] ?? 0, pods.count { $0.service == service && $0.isReady })
    onChange(service)
    site.after(site.delay(upTo: .milliseconds(40))) { [self] in reconcile(service) }
  }

  /// Starts or terminates one Pod, if the Deployment needs it.
  private func reconcile(_ service: TrafficPlan.Service) {
    guard !isSuspended else { return }
    let wanted = self[service]
    let live = pods.filter { $0.service == service && $0.isLive }
    let new = live.filter { $0.revision == wanted.revision }
    let old = live.filter { $0.revision != wanted.revision }
    if let pod = old.first(where: { !$0.isReady }) {
      terminate(pod)
    } else if new.count > wanted.replicas, let pod = new.last(where: { !$0.isReady }) ?? new.last {
      terminate(pod)
    } else if live.count(where: \.isReady) > wanted.replicas, let pod = old.first {
      terminate(pod)
    } else if new.count < wanted.replicas, live.count <= wanted.replicas {
      start(service, wanted)
    }
  }

  /// The Pod gets the lowest free address of its node, so addresses are reused as soon as possible.
  private func start(_ service: TrafficPlan.Service, _ deployment: Deployment) {
    let node = site.rng.below(nodes)
    let addresses = (2..<240).lazy.map { [site] in site.podAddress(node: node, $0) }
    guard let address = addresses.first(where: { self.pod(at: $0) == nil }) else { return }
    created += 1
    let pod = Pod(
      name: "\(service)-\(created)", service: service, revision: deployment.revision, node: node,
      address: address, isServing: deployment.readinessDelay == .zero)
    pods.append(pod)
    site.log("Pod \(pod.name) starts at \(address)\(pod.isServing ? ", ready" : "")")
    changed(service)
    guard !pod.isServing else { return }
    site.after(deployment.readinessDelay) { [self] in
      update(pod, "is ready") { if !$0.isTerminating { $0.isServing = true } }
    }
  }

  private func terminate(_ pod: Pod) {
    update(pod, "terminates") { $0.isTerminating = true }
    site.after(pod.isServing ? grace : .milliseconds(500)) { [self] in
      update(pod, "exits") { $0.hasExited = true }
      site.after(site.delay(upTo: .seconds(3))) { [self] in
        pods.removeAll { $0.name == pod.name }
        site.log("Pod \(pod.name) at \(pod.address) is deleted")
        changed(pod.service)
      }
    }
  }

  private func update(_ pod: Pod, _ event: String, _ change: (inout Pod) -> Void) {
    guard let index = pods.firstIndex(where: { $0.name == pod.name }) else { return }
    change(&pods[index])
    site.log("Pod \(pod.name) at \(pod.address) \(event)")
    changed(pod.service)
  }
}
