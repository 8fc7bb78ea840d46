internal import Base
internal import Kubernetes
internal import Slices

/// The cluster to which each hostname of a spanning headless Service belongs.
///
/// StatefulSets of several clusters may all have an `etcd-0`, and an endpoint is absent while its Pod is made again. So a
/// name stays with the cluster that had it first, and this cluster's own Pods always win. The record is an annotation,
/// which outlasts the peer.
/// A cluster loses its names when its export ends.
struct MemberOwners {
  static let annotation = "starling.dev/members"
  /// An entry has up to 128 bytes, and all annotations of an object have to fit into 256 KiB.
  private static let limit = 1_024

  private var owners: [String: String] = [:]
  private var present: Set<String> = []

  /// Updates a record.
  ///
  /// - Parameters:
  ///   - text: the previous record.
  ///   - remote: the exports of other clusters, the oldest first.
  ///   - local: this cluster's name and hostnames; `nil` for a stand-in.
  init(_ text: String, remote: [ServiceExport], local: (cluster: String, names: Set<String>)?) {
    let clusters = Set(remote.map(\.cluster) + (local.map { [$0.cluster] } ?? []))
    for entry in text.split(separator: ",") {
      let words = entry.split(separator: "=").map { String($0) }
      if words.count == 2, clusters.contains(words[1]) { owners[words[0]] = words[1] }
    }
    for export in remote {
      for name in export.endpoints.map(\.hostname) where !name.isEmpty {
        present.insert(name)
        if owners[name] == nil { owners[name] = export.cluster }
      }
    }
    for name in local?.names ?? [] { owners[name] = local?.cluster }
    present.formUnion(local?.names ?? [])
  }

  /// Returns the hostname under which an endpoint of another cluster may be listed; `nil` if there is none.
  func hostname(of endpoint: ServiceEndpoint, in cluster: String) -> String? {
    owners[endpoint.hostname] == cluster ? endpoint.hostname : nil
  }

  /// The record. If it is full, the names that no cluster has at present are dropped first.
  var text: String {
    let names = present.sorted() + owners.keys.filter { !present.contains($0) }.sorted()
    return names.prefix(Self.limit).sorted().map { "\($0)=\(owners[$0] ?? "")" }
      .joined(separator: ",")
  }
}
