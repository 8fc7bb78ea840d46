internal import FoundationEssentials
internal import Hummingbird
internal import Sockets

/// The routes that change what a host exports. They exist on the Unix socket only.
struct HostRoutes: Sendable {
  let service: any PeerService

  func add(to router: Router<APIContext>) {
    router.get("v1/host") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.host())
    }
    router.post("v1/host") { request, context in
      // Others can have the socket in order to read, and an export opens a port of this host.
      guard await context.client?.isOwner() == true else {
        throw APIProblem(
          code: "notOwner", status: 403, title: "Permission denied",
          detail: "Only root and the peer's own user can change this host's services.",
          fix: "Use sudo.")
      }
      return try await request.withBody(upTo: 1 << 20, from: context.client) { body in
        guard let change = try? JSONDecoder().decode(APIHostChange.self, from: Data(body)) else {
          throw APIProblem.badRequest("The body is not a change of the host.")
        }
        return try Response.json(try await service.change(host: change))
      }
    }
  }
}
