package import API
internal import FoundationEssentials
internal import Host

extension PeerClient {
  /// Returns what commands have set on the peer's host.
  package func host() async throws -> APIHost {
    guard !address.isRemote else {
      throw AdminError.usage(
        "this works on the peer's own host, and \(address) is not its socket",
        fix: "Run the command there, with --peer \(PeerAddress.local).")
    }
    do {
      return try await get("/v1/host", as: APIHost.self)
    } catch let error as AdminError where error.message.hasPrefix(APIProblem.notFound("").title) {
      throw AdminError(
        .failed, "the peer is older than 0.3.0, and takes no such command",
        fix: "Upgrade it, or edit its services file.")
    }
  }

  /// Sends a change to the peer's host. It asks `host()` first, for its clear errors on a remote or old peer.
  package func change(host change: APIHostChange) async throws {
    _ = try await host()
    let body = [UInt8](try JSONEncoder().encode(change))
    _ = try await post("/v1/host", body, mediaType: "application/json", as: APIHost.self)
  }
}
