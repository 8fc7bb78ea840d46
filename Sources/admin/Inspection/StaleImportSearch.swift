internal import API
internal import Admin
internal import Base
internal import Diagnosis
internal import Host
internal import InstallerIO
internal import Kubernetes
internal import KubernetesIO

/// Reads what `StaleImports` needs: the exports from a peer, and the objects of each cluster whose peers may not write.
struct StaleImportSearch: Sendable {
  private typealias Listing = (cluster: String, context: String, objects: ClusterObjects)
  private struct TooManyObjects: Error {}

  let session: AdminSession

  private static let (clusterLimit, objectLimit) = (8, 20_000)
  /// The API server may be what is down.
  private static let timeLimit: Duration = .seconds(8)

  func findings(after found: [Finding]) async -> [Finding] {
    let suspects = Set(found.filter(StaleImports.mayFollow).map(\.cluster))
    let known = (try? session.genesis()).map { session.knownContexts(of: $0) } ?? []
    let places = Array(known.filter { suspects.contains($0.cluster) }.prefix(Self.clusterLimit))
    let silent = Set(
      found.filter { $0.code == FindingCode.peerUnreachable.rawValue }.map(\.cluster))
    let listed = await places.concurrentMap { cluster, context -> Listing? in
      let objects = try? await firstAnswer(of: [context], limit: Self.timeLimit) {
        try await read($0)
      }
      if objects == nil { noteGap("all EndpointSlices of \(cluster)") }
      return objects.map { (cluster, context, $0) }
    }.compactMap { $0 }
    guard !listed.isEmpty else { return [] }
    // Read earlier, they would lack an endpoint that has just been added.
    let exports = try? await exports()
    if exports == nil { noteGap("the exports") }
    return listed.flatMap { cluster, context, objects in
      let others = (exports?.blocks ?? [:]).filter { $0.key != cluster && !silent.contains($0.key) }
      return StaleImports.findings(
        in: cluster, context: context, objects, blocks: others.flatMap(\.value),
        offered: exports?.offered ?? [])
    }
  }

  private func noteGap(_ what: String) {
    session.note("cannot read \(what), so Services that lose requests may not be named")
  }

  /// The blocks are keyed by cluster.
  private func exports() async throws -> (blocks: [String: [IPPrefix]], offered: Set<IPAddress>) {
    try await session.withPeer { peer in
      // A peer knows only the exports of its own slices.
      let slices = try await peer.get("/v1/slices", as: [APISlice].self).filter {
        $0.state == .active
      }
      var blocks: [String: [IPPrefix]] = [:]
      for member in slices.flatMap(\.members) {
        let texts: [String] = [member.blockCIDR ?? ""] + (member.furtherBlockCIDRs ?? [])
        blocks[member.cluster, default: []] += texts.compactMap { IPPrefix($0) }
      }
      let offered = try await peer.get("/v1/services", as: [APIService].self)
        .flatMap(\.exporters).flatMap(\.endpoints).filter { $0.ready && $0.health != "failing" }
      return (blocks, Set(offered.compactMap { IPAddress($0.address) }))
    }
  }

  private func read(_ context: String) async throws -> ClusterObjects {
    let client = ClusterClient(context, try session.clusterAccess(context))
    var objects = ClusterObjects()
    for type in StaleImports.types {
      let found = try await client.list(type, most: Self.objectLimit + 1)
      guard found.count <= Self.objectLimit else { throw TooManyObjects() }
      for object in found { objects.put(object, type) }
    }
    return objects
  }
}
