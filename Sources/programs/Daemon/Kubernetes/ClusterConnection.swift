internal import Base
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Operator
internal import Synchronization

/// A peer's running clients of its API server: the watches, the Lease and the writer of objects.
final class ClusterConnection: Sendable {
  /// The events that the clients have reported since the last pass.
  private final class Inbox: Sendable {
    let changed = Mutex(Changes<ObjectID>.all)
    let reverted = Mutex<[ObjectID]>([])
  }

  let transport: APITransport
  let watch: ClusterWatch
  let lease: LeaseRunner
  let writer: ObjectWriter
  private let secrets: SecretWatches
  private let namespace: String
  private let inbox: Inbox

  /// - Parameter onChange: called when `operatorInputs` has news.
  init(
    _ transport: APITransport, _ configuration: Operator.Configuration, logger: Logger,
    onChange: @escaping @Sendable () -> Void
  ) {
    let inbox = Inbox()
    let namespace = configuration.cluster.namespace
    // Without keys, the type was listed for the first time, or its watch has failed or recovered.
    let changed: @Sendable (ResourceType, [ObjectKey]) -> Void = { type, keys in
      inbox.changed.withLock {
        $0.formUnion(keys.isEmpty ? .all : .only(Set(keys.map { ObjectID(type, $0) })))
      }
      onChange()
    }
    let lease = LeaseRunner(
      .init(
        lease: ObjectKey(namespace: namespace, name: "starling"), identity: configuration.node.hex),
      transport, logger: logger
    ) { _ in onChange() }
    (self.transport, self.namespace, self.inbox, self.lease) = (transport, namespace, inbox, lease)
    watch = ClusterWatch(transport, logger: logger, changed: changed)
    secrets = SecretWatches(
      transport, namespace: namespace,
      names: (0..<configuration.gateways.replicas).map { GatewayWorkloads.name($0) },
      logger: logger,
      changed: changed)
    writer = ObjectWriter(
      transport, logger: logger, mayWrite: { await lease.mayWrite }, compare: onChange,
      reverted: { id in
        inbox.reverted.withLock { $0.append(id) }
        onChange()
      })
  }

  func start() async {
    await watch.start(Operator.watches(in: namespace))
    await secrets.start()
  }

  func stop() async {
    await secrets.stop()
    await writer.clear()
    await lease.stop()
    await watch.stop()
    await transport.shutdown()
  }

  /// Returns the state of the cluster and the events since the last call.
  func operatorInputs() async -> [Operator.Input] {
    // In this order: the next pass finds an object that changes in between.
    let changed = inbox.changed.withLock { $0.drain() }
    var objects = await watch.objects
    await secrets.add(to: &objects)
    let leadership = await Operator.Leadership(
      holder: lease.holder, isLeader: lease.isHolder, mayWrite: lease.mayWrite)
    let reverted = inbox.reverted.withLock { exchange(&$0, with: []) }
    return [
      .objects(objects, changed: changed), .leadership(leadership), .refused(await writer.refused),
    ]
      + reverted.map { .reverted($0) }
  }
}
