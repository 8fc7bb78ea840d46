internal import Base
internal import Foundation
internal import Kubernetes
internal import KubernetesIO
public import Logging
internal import NodeObjects
public import Nodes
internal import POSIX

/// Writes one document from a list as `kubectl get nodenetworks,nodetables -o json` prints it.
///
/// If the list lacks the NodeTables that the node needs, they are read from the API server that has this NodeNetwork.
public struct ListedCluster: Sendable {
  private let path: String
  private var objects = ClusterObjects()

  private static let patience: Duration = .seconds(10)

  public init(reading path: String) throws(NodeFeed.Problem) {
    self.path = path
    let bytes: [UInt8]
    do throws(SystemError) {
      bytes = try Files.read(path, limit: JSONLimits.page.bytes).bytes
    } catch {
      throw NodeFeed.Problem(text: "\(path): \(error.reason)")
    }
    guard let items = (try? JSON(parsing: bytes, limits: .page))?["items"]?.array else {
      throw NodeFeed.Problem(text: "\(path): not a list of NodeNetworks")
    }
    objects[.nodeNetworks] = ObjectStore()
    for object in items.compactMap({ KubernetesObject($0) }) {
      let isTable = object.json["kind"]?.string == ResourceType.nodeTables.kind
      objects.put(object, isTable ? .nodeTables : .nodeNetworks)
    }
    objects[.neighbours] = objects[.nodeNetworks]
  }

  /// Writes the document of a node or a gateway.
  ///
  /// - Parameter kubeconfig: empty: the one that `kubectl` uses.
  /// - Returns: `false` if the list has nothing for the subject.
  public func write(
    _ subject: NodeFeed.Subject, to document: String, kubeconfig: String, logger: Logger
  ) async throws -> Bool {
    var (composer, objects) = (NodeComposer(subject, checksConsent: false), objects)
    if objects[.nodeTables] == nil, var own = composer.ownObject.flatMap({ objects[$0] }),
      var spec = try? NodeNetworkSpec(own.spec), spec.table == .shared
    {
      objects[.nodeTables] = await Self.tables(beside: own, composer, kubeconfig)
      if objects[.nodeTables] == nil {
        let cure = "list them too: kubectl get nodenetworks,nodetables -o json"
        guard spec.slices.allSatisfy({ $0.rules == nil }) else {
          throw NodeFeed.Problem(text: "\(path): the access rules are in NodeTables; \(cure)")
        }
        logger.warning("the document lacks the diversions that NodeTables may have; \(cure)")
        spec.table = nil
        own.json["spec"] = spec.json
        objects.put(own, .nodeNetworks)
      }
    }
    guard let found = try composer.compose(objects, changed: .all) else {
      guard let slice = composer.awaited.first else { return false }
      throw NodeFeed.Problem(
        text: "\(path): the NodeTables of \(slice) do not go with the NodeNetwork; list both again")
    }
    try NodeFeed.write(found.bytes, to: document)
    return true
  }

  /// Returns `nil` unless the API server answers, and has the same object.
  private static func tables(
    beside network: KubernetesObject, _ composer: NodeComposer, _ kubeconfig: String
  ) async -> ObjectStore? {
    let environment = ProcessInfo.processInfo.environment
    let usual = environment["KUBECONFIG"] ?? environment["HOME"].map { "\($0)/.kube/config" } ?? ""
    let found = [kubeconfig.isEmpty ? usual : kubeconfig, kubeconfig].lazy.compactMap {
      try? AccessLoader.loadAttended(kubeconfig: $0, context: "", environment: environment)
    }
    guard let access = found.first else { return nil }
    let transport = APITransport(access)
    let quiet = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
    let watch = ClusterWatch(transport, logger: quiet) { _, _ in }
    await watch.start(composer.watched)
    let end = SystemClock.instant + patience
    while await watch.objects == nil, SystemClock.instant < end {
      try? await Task.sleep(for: .milliseconds(20))
    }
    let live = await watch.objects
    await watch.stop()
    await transport.shutdown()
    guard let live, live[ObjectID(.nodeNetworks, network.key)]?.uid == network.uid,
      NodeComposer.canReadTables(live)
    else { return nil }
    return live[.nodeTables]
  }
}
