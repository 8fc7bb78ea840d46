internal import API
internal import Admin
internal import Base
internal import Slices

/// Finds the slice that a namespace of the asked peer's cluster belongs to.
enum SliceChoice {
  /// A slice that lists the namespace comes before one of all namespaces.
  ///
  /// - Parameter wanted: the slice that the user has named, which has to be that one.
  static func slice(of namespace: String, wanted: String?, _ client: PeerClient) async throws
    -> String
  {
    let status = try await client.get("/v1/status", as: APIStatus.self)
    guard status.phase == .joined else {
      throw AdminError(
        .failed, "the peer has not joined a ClusterSet: its phase is \(status.phase)",
        fix:
          "Run `starling up` on the first host, and `starling up INVITATION` on the others."
      )
    }
    let (cluster, slices) = (
      status.cluster, try await client.get("/v1/slices", as: [APISlice].self)
    )
    func listed(in slice: APISlice) -> [String]? {
      slice.members.first { $0.cluster == cluster }?.namespaces
    }
    let owner = [namespace, SliceMember.everyNamespace].lazy.compactMap { name in
      slices.first { listed(in: $0)?.contains(name) == true }
    }.first
    if let owner, wanted ?? owner.name == owner.name { return owner.name }
    if let wanted, !slices.contains(where: { $0.name == wanted }) {
      let near = NameRules.nearest(to: wanted, among: slices.map(\.name))
      throw AdminError.usage(
        "slice \"\(wanted)\" not found\(near.map { "; did you mean \($0)?" } ?? "")",
        fix: "See `starling get slices`.")
    }
    if let owner, listed(in: owner)?.contains(namespace) == true {
      throw AdminError(
        .failed, "namespace \(namespace) of \(cluster) belongs to slice \(owner.name)",
        fix: "Leave out --slice.")
    }
    guard let slice = slices.first(where: { $0.name == wanted ?? $0.name }) else {
      throw AdminError(
        .failed, "no slice exists", fix: "With an admin's key, run: starling slice create default")
    }
    let flags = ((listed(in: slice) ?? []) + [namespace]).map { " --namespace \($0.shellWord)" }
    throw AdminError(
      .failed,
      "namespace \(namespace) of \(cluster) is not part of \(wanted.map { "slice \($0)" } ?? "a slice")",
      fix: "With an admin's key, run: starling slice join \(slice.name) \(cluster)\(flags.joined())"
    )
  }
}
