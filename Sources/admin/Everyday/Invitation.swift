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
  ///
  /// A slice with a primary or further blocks takes no member whose release is unknown. Then `remaining` is the command
  /// that adds the cluster once it has joined.
  package func run() async throws -> (token: MadeToken, slice: String, remaining: String?) {
    try ArgumentRules.check(name: request.cluster, "the host's name")
    let (name, membership, mustJoinFirst) = try await session.withPeer { client in
      let members = try await client.get("/v1/members", as: [APIMember].self)
      guard !members.contains(where: { $0.cluster == request.cluster }) else {
        throw AdminError(
          .failed, "\(request.cluster) has joined already; nothing was sent",
          fix:
            "Choose another name. If that host was rebuilt, use the token of: starling replace \(request.cluster)"
        )
      }
      let snapshot = try await session.signingState(client).snapshot.admitting(request)
      let (name, membership) = try choose(in: snapshot)
      let mustJoinFirst = (try? SliceWork.join(name, membership, snapshot)) == nil
      if mustJoinFirst {
        _ = try SliceWork.join(name, membership, snapshot.joining(request.cluster))
      }
      return (name, membership, mustJoinFirst)
    }
    func join() async throws {
      try await session.change(ChangeRequest(isConfirmed: true)) { snapshot throws(AdminError) in
        var snapshot = snapshot
        if session.options.preview != nil { snapshot = try snapshot.admitting(request) }
        if mustJoinFirst { snapshot = snapshot.joining(request.cluster) }
        return try SliceWork.join(name, membership, snapshot)
      }
    }
    if session.options.preview != nil {
      session.note(
        mustJoinFirst
          ? "it would only create a join token; this change is a second step, once \(request.cluster) has joined"
          : "it would also create a join token for \(request.cluster)")
      try await join()
    }
    let token = try await session.makeToken(request)
    if mustJoinFirst {
      let options = (membership.namespaces ?? []).map { " --namespace '\($0)'" }.joined()
      return (token, name, "starling slice join \(name) \(request.cluster)\(options)")
    }
    try await session.quietly(join)
    return (token, name, nil)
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
    return (name, SliceMembership(cluster: request.cluster, namespaces: chosen))
  }
}
