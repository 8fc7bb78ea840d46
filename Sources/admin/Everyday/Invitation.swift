internal import API
package import Admin
internal import Base
internal import Slices

/// `starling invite`: a join token for a new cluster, and its place in a slice.
package struct Invitation: Sendable {
  /// `nil`: the only one, or `default`.
  package var slice: String?
  /// Empty: those that all members have.
  package var namespaces: [String] = []
  private let request: TokenRequest
  private let session: AdminSession

  package init(_ request: TokenRequest, _ session: AdminSession) {
    (self.request, self.session) = (request, session)
  }

  /// Returns the token and its slice.
  package func run() async throws -> (token: MadeToken, slice: String) {
    try ArgumentRules.check(name: request.cluster, "the host's name")
    let (name, membership) = try await session.withPeer { client in
      let members = try await client.get("/v1/members", as: [APIMember].self)
      guard !members.contains(where: { $0.cluster == request.cluster }) else {
        throw AdminError(
          .failed, "\(request.cluster) has joined already; nothing was sent",
          fix:
            "Choose another name. If that host was rebuilt, use the token of: starling replace \(request.cluster)"
        )
      }
      return try choose(in: try await session.signingState(client).snapshot.admitting(request))
    }
    func join() async throws {
      try await session.change(ChangeRequest(isConfirmed: true)) { snapshot throws(AdminError) in
        let isPreview = session.options.preview != nil
        return try SliceWork.join(
          name, membership, isPreview ? try snapshot.admitting(request) : snapshot)
      }
    }
    if session.options.preview != nil {
      session.note("it would also create a join token for \(request.cluster)")
      try await join()
    }
    let token = try await session.makeToken(request)
    try await session.quietly(join)
    return (token, name)
  }

  private func choose(in snapshot: RegisterSnapshot) throws(AdminError) -> (String, SliceMembership)
  {
    let all = SlicePath.sliceNames(in: snapshot.table)
    guard let name = slice ?? (all.count == 1 ? all[0] : all.first { $0 == "default" }) else {
      throw all.isEmpty
        ? AdminError(.failed, "no slice exists", fix: "Create one: starling slice create default")
        : .usage(
          "there are several slices",
          fix: "Name one with --slice: \(all.prefix(16).joined(separator: ", ")).")
    }
    let members = try SliceWork.manifest(name, snapshot).members
    let lists = Set(members.map(\.namespaces))
    let present = members.first { $0.cluster == request.cluster }?.namespaces
    let usual = lists.count > 1 ? nil : lists.first ?? [SliceMember.everyNamespace]
    guard let chosen = namespaces.isEmpty ? present ?? usual : namespaces, !chosen.isEmpty else {
      throw .usage(
        "the members of slice \(name) do not have the same namespaces",
        fix: "Name those of \(request.cluster) with --namespace, or all with --namespace '*'.")
    }
    let membership = SliceMembership(cluster: request.cluster, namespaces: chosen)
    _ = try SliceWork.join(name, membership, snapshot)
    return (name, membership)
  }
}
