internal import API
internal import Admin
internal import Base
internal import Diagnosis
internal import Dispatch
internal import Glibc
internal import Host
internal import Installer
internal import InstallerIO
internal import Kubernetes
internal import Slices

/// Throw-away Pods in several clusters, exported into one slice.
struct TestBed: Sendable {
  struct Site: Sendable {
    var cluster: String
    var pods: ProbePods
    /// The exported Pod, and its Service.
    var member: ObjectKey
    var objects: [InstallObject] = []
    /// The reason why the Service is not exported, if it is not.
    var objection: String?

    /// A Pod that has opted out of the slice.
    var outsider: ObjectKey {
      ObjectKey(namespace: member.namespace, name: member.name + "-outside")
    }
    var target: String {
      "\(member.name).\(member.namespace).svc.clusterset.local:\(ProbePods.port)"
    }
    var address: PeerAddress { .kubernetes(context: pods.client.context) }
    var end: TestRequest.End {
      (cluster, ServiceName(namespace: member.namespace, name: member.name))
    }
  }

  private let session: AdminSession
  let slice: APISlice
  private let view: ClustersetView
  private(set) var sites: [Site] = []

  /// Plans the objects, and creates none.
  ///
  /// - Parameter namespace: an existing one; `nil`: a temporary one, if the slice takes all namespaces.
  init(_ session: AdminSession, contexts: [String], slice name: String?, namespace: String?)
    async throws
  {
    self.session = session
    var clusters: [String] = []
    for context in contexts {
      clusters.append(
        try await session.withPeer(at: .kubernetes(context: context)) {
          try await $0.get("/v1/status", as: APIStatus.self).cluster
        })
    }
    let slices = try await session.withPeer(at: .kubernetes(context: contexts[0])) {
      try await $0.get("/v1/slices", as: [APISlice].self)
    }
    // A slice that names the namespace takes it from one that has all namespaces.
    let naming = slices.filter {
      $0.members.contains { $0.namespaces.contains { $0 == namespace } }
    }
    let fitting = (naming + slices).first { slice in
      let members = slice.members.filter {
        $0.namespaces.contains { $0 == namespace || $0 == SliceMember.everyNamespace }
      }
      return (name ?? slice.name) == slice.name
        && Set(members.map(\.cluster)).isSuperset(of: clusters)
    }
    guard let fitting, Set(clusters).count == clusters.count else {
      throw AdminError.usage(
        "no slice connects \(namespace ?? "a new namespace") in \(clusters.joined(separator: " and "))",
        fix: "Name a namespace of the slice with --namespace; see `starling describe slice NAME`.")
    }
    slice = fitting
    // Without the view, every request is sent.
    view = (try? await session.view(at: .kubernetes(context: contexts[0]))) ?? ClustersetView()
    let run = "starling-probe-\(UInt16.random(in: 0...UInt16.max))"
    var space = KubernetesObject(.namespaces, ObjectKey(name: run))
    space.json["metadata"]?["labels"] = .texts([ObjectNames.slice: fitting.name])
    for (index, context) in contexts.enumerated() {
      let pods = try await ProbePods(context, session)
      var site = Site(
        cluster: clusters[index], pods: pods,
        member: ObjectKey(namespace: namespace ?? run, name: "\(run)-\(index)"))
      if namespace == nil { site.objects = [InstallObject(.namespaces, space)] }
      site.objects += [pods.pod(site.member), pods.pod(site.outsider, isOptedOut: true)]
      site.objection = TestRequest.objection(toExporting: site.end, into: fitting.name, in: view)
      if site.objection == nil { site.objects += try await pods.export(site.member) }
      sites.append(site)
    }
  }

  var pairs: [(from: Site, to: Site)] {
    sites.flatMap { from in sites.filter { $0.cluster != from.cluster }.map { (from, $0) } }
  }

  /// Returns the results of a request between two sites. One that the slice forbids is skipped.
  func echo(_ from: Site, _ to: Site) async throws -> [ProbeResult] {
    let ports = [TransportProtocol.tcp, .udp].map {
      ServicePort(port: UInt16(ProbePods.port), transport: $0)
    }
    let request = TestRequest(from: from.end, to: to.end, ports: ports)
    if let reason = to.objection
      ?? request.objection(of: slice.name, in: view, at: session.now.milliseconds)
    {
      return [ProbeResult("tcp", .skipped, "the slice forbids the test request: \(reason)")]
    }
    return try await from.pods.probe(in: from.member, ["echo", to.target])
  }

  /// Starts the Pods for the time of `body`. It removes them after an error or Ctrl-C too.
  func run(_ body: @escaping @Sendable () async throws -> [ProbeResult]) async throws
    -> [ProbeResult]
  {
    session.note(
      "starting test Pods in the namespace \(sites[0].member.namespace), in slice \(slice.name)")
    let work = Task {
      _ = try await sites.concurrentMap { site in
        for object in site.objects { try await site.pods.client.applyPods([object]) }
        for pod in [site.member, site.outsider] {
          try await site.pods.wait(for: pod, until: \.isReady)
        }
      }
      return try await body()
    }
    let interrupts = [SIGINT, SIGTERM].map { number in
      signal(number, SIG_IGN)
      let source = DispatchSource.makeSignalSource(signal: number)
      source.setEventHandler {
        signal(number, SIG_DFL)
        work.cancel()
      }
      source.activate()
      return source
    }
    defer { for source in interrupts { source.cancel() } }
    let result = await work.result
    for site in sites {
      for object in site.objects.reversed() {
        do {
          try await site.pods.client.delete(object.type, object.id.key)
        } catch {
          session.note("\(site.cluster): delete \(object.id) yourself: \(error)")
        }
      }
    }
    if work.isCancelled { throw CancellationError() }
    return try result.get()
  }
}
