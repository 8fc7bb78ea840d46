package import Base
internal import Controller
internal import Foundation
internal import Host
internal import Kubernetes
internal import KubernetesIO
package import Logging
internal import NIOCore
internal import NIOPosix
internal import Naming
internal import Operator
internal import Slices
internal import Synchronization

/// Answers the names of imported services from the cluster's objects, for when no peer does.
/// It has no key and no state, and denies no name. `StandbyFailover` runs beside it.
package enum StandbyNameServer {
  /// Changes that come closer together than this make one table.
  private static let rest: Duration = .milliseconds(100)
  /// A large table takes at most a tenth of the time. Only peers change the objects, and they answer while they do.
  private static let restPerWork = 9

  /// Listens once the objects are known, and runs until the task is cancelled.
  ///
  /// - Parameter kubeconfig: empty for the Pod's ServiceAccount.
  /// - Throws: if the kubeconfig cannot be read or the address is in use.
  package static func run(
    at address: IPEndpoint, zones: [String], kubeconfig: String = "", logger: Logger
  ) async throws {
    let access = try AccessLoader.load(
      kubeconfig: kubeconfig, context: "", environment: ProcessInfo.processInfo.environment)
    let transport = APITransport(access)
    let (wakeUps, wake) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let changes = Mutex(Changes<ObjectID>.all)
    let watch = ClusterWatch(transport, logger: logger) { type, keys in
      changes.withLock { $0.formUnion(.only(Set(keys.map { ObjectID(type, $0) }))) }
      wake.yield()
    }
    let versions = MCS.versions.map { ResourceType.serviceImports.version($0) }
    await watch.start(
      Operator.configurations([.endpointSlices] + versions, home: access.namespace).map {
        configuration in
        var ours = configuration
        ours.labelSelector = "\(ObjectNames.managedBy)=\(ObjectNames.manager)"
        return ours
      })
    let dns = DNSServer(
      on: MultiThreadedEventLoopGroup.singleton.next(), registry: MetricsRegistry(),
      setting: "--port", logger: logger)
    async let failover: Void = StandbyFailover.run(transport, logger: logger)
    var reader = ImportReader()
    var last: (services: InheritedServices, table: NamingTable)?
    for await _ in wakeUps {
      let snapshot = await watch.objects { changes.withLock { $0.drain() } }
      guard let (objects, changed) = snapshot else { continue }
      guard let imports = versions.first(where: objects.isServed) else {
        reader = ImportReader()
        continue
      }
      let start = ContinuousClock.now
      let services = reader.read(objects, changed: changed, imports: imports)
      let table = NamingTable(services, .init(cluster: "", zones: zones), after: last)
      dns.serve(table)
      let work = start.duration(to: .now)
      if last == nil { try await dns.start([address], zones: zones) }
      last = (services, table)
      try? await Task.sleep(for: min(max(rest, work * restPerWork), .seconds(5)))
    }
    await failover
    await dns.stop()
    await watch.stop()
    await transport.shutdown()
  }
}
