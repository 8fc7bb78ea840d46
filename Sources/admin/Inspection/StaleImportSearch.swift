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
    return await places.concurrentMap { cluster, context -> [Finding] in
      let objects = try? await firstAnswer(of: [context], limit: Self.timeLimit) {
        try await read($0)
      }
      guard let objects else {
        session.note(
          "cannot read the EndpointSlices of \(cluster), so the Services that lose requests there are not named"
        )
        return []
      }
      // Read earlier, they would lack an endpoint that has just been added.
      let (blocks, offered) = (try? await exports(outside: silent.union([cluster]))) ?? ([], [])
      return StaleImports.findings(
        in: cluster, context: context, objects, blocks: blocks, offered: offered)
    }.flatMap { $0 }
  }

  private func exports(outside clusters: Set<String>) async throws -> ([IPPrefix], Set<IPAddress>) {
    try await session.withPeer { peer in
      // A peer knows only the exports of its own slices.
      let slices = try await peer.get("/v1/slices", as: [APISlice].self).filter {
        $0.state == .active
      }
      let members = slices.flatMap(\.members).filter { !clusters.contains($0.cluster) }
      let blocks = members.compactMap(\.blockCIDR) + members.flatMap { $0.furtherBlockCIDRs ?? [] }
      let offered = try await peer.get("/v1/services", as: [APIService].self)
        .flatMap(\.exporters).flatMap(\.endpoints).filter { $0.ready && $0.health != "failing" }
      return (blocks.compactMap { IPPrefix($0) }, Set(offered.compactMap { IPAddress($0.address) }))
    }
  }

  private func read(_ context: String) async throws -> ClusterObjects {
    let client = ClusterClient(context, try session.clusterAccess(context))
    var objects = ClusterObjects()
    for type in StaleImports.types {
      for object in try await client.list(type, most: Self.objectLimit) {
        objects.put(object, type)
      }
    }
    return objects
  }
}
