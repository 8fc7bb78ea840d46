internal import HTTPTypes
internal import Hummingbird

/// The route on which the feeds of a cluster's nodes report, beside health and metrics.
struct NodeRoutes: Sendable {
  let service: any PeerService

  private static let bodyBytes = 200 << 10

  func add(to router: Router<APIContext>) {
    router.post("connections") { request, context in
      try await request.withBody(upTo: Self.bodyBytes, from: context.client) { body in
        try await service.takeCounts(body)
        return Response(status: .noContent)
      }
    }
  }
}
