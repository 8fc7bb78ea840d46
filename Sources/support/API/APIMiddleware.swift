internal import Base
internal import HTTPTypes
package import Host
internal import Hummingbird
internal import Identity
package import Logging
internal import NIOCore
internal import POSIX
internal import Sockets

/// Turns every error into a problem document, counts and times every request.
package struct ProblemMiddleware: RouterMiddleware {
  package let registry: MetricsRegistry
  /// The listener's name as a metric label: `unix`, `network`, `metrics`.
  let listener: String
  package let logger: Logger

  package init(
    registry: MetricsRegistry, listener: String, logger: Logger
  ) {
    self.registry = registry
    self.listener = listener
    self.logger = logger
  }

  func handle(
    _ request: Request, context: APIContext,
    next: (Request, APIContext) async throws -> Response
  ) async throws -> Response {
    let start = ContinuousClock.now
    var response: Response
    do {
      try Self.checkBody(of: request)
      response = try await next(request, context)
    } catch {
      let problem = problem(error, of: request)
      if problem.isRefusal { countRefusal(problem.code) }
      response = problem.response()
      // The rest of an unread body is not worth waiting for, and an error is the end for a stranger.
      if Self.mayHaveBody(request) || context.client?.isStranger == true {
        response.headers[.connection] = "close"
      }
    }
    count(request, response, context, start.duration(to: .now))
    return response
  }

  private static func mayHaveBody(_ request: Request) -> Bool {
    request.headers[.transferEncoding] != nil || (request.headers[.contentLength] ?? "0") != "0"
  }

  private static func checkBody(of request: Request) throws(APIProblem) {
    guard request.method == .post || !mayHaveBody(request) else {
      throw .badRequest("\(request.method) cannot have a body.")
    }
  }

  private func problem(_ error: any Error, of request: Request) -> APIProblem {
    switch error {
    case let problem as APIProblem: return problem
    case let error as HTTPError where error.status == .notFound:
      return .notFound("\(request.method) \(request.uri.path.prefix(200)) does not exist.")
    case let error as any HTTPResponseError:
      return APIProblem(
        code: "http\(error.status.code)", status: Int(error.status.code),
        title: error.status.reasonPhrase)
    case is CancellationError:
      return .unavailable("The daemon is stopping.")
    default:
      logger.error(
        "request failed",
        metadata: ["path": "\(request.uri.path.prefix(200))", "error": "\(error)"])
      return .internalError
    }
  }

  private func countRefusal(_ reason: String) {
    registry.counter(
      "starling_api_refused_total",
      help:
        "Requests without permission (unsigned, otherPeer, replayed, forbidden, localOnly) or above a limit (rateLimited, tooLarge, outOfMemory).",
      labels: ["listener": listener, "reason": reason]
    ).increment()
  }

  private func count(
    _ request: Request, _ response: Response, _ context: APIContext, _ duration: Duration
  ) {
    // Never the path itself: a client could create any number of series.
    let route = context.endpointPath ?? "none"
    let method = [.get, .post].contains(request.method) ? request.method.rawValue : "other"
    registry.counter(
      "starling_api_requests_total", help: "HTTP requests by listener, route and status.",
      labels: [
        "listener": listener, "method": method, "route": route,
        "status": String(response.status.code),
      ]
    ).increment()
    registry.histogram(
      "starling_api_request_seconds",
      help: "Time to the first byte of the answer, by listener and route.",
      labels: ["listener": listener, "route": route]
    ).record(duration)
    logger.debug(
      "request",
      metadata: [
        "method": "\(method)", "path": "\(request.uri.path.prefix(200))",
        "status": "\(response.status.code)",
        "milliseconds": "\(duration.milliseconds.rounded())",
      ])
  }
}

/// Lets readers through on the network, who sign each request, and changesets of anyone: these carry
/// signatures of their own, and each source address may send them at a bounded rate.
struct NetworkAccessMiddleware: RouterMiddleware {
  let service: any PeerService
  let verifier: SignatureVerifier
  let pushes: RateLimiter
  /// Whether a client on loopback may read without a signature.
  let trustsLoopback: Bool

  func handle(
    _ request: Request, context: APIContext,
    next: (Request, APIContext) async throws -> Response
  ) async throws -> Response {
    var reader: PublicKey?
    if request.method == .post {
      try await admitPost(request, context)
    } else if trustsLoopback,
      !request.headers.contains(where: { $0.name.canonicalName == "signature" }),
      let client = context.client, client.isOverLoopback
    {
      client.identify(as: Self.loopbackReader)
    } else {
      reader = try await admitReader(request, context)
    }
    let response = try await next(request, context)
    guard let client = context.client, !client.isStranger else { return response }
    guard let reader else { return try response.held(by: client) }
    return try response.held(by: client).streamed { await service.mayRead(reader) }
  }

  private static let loopbackReader = Sodium.sha256(Array("loopback".utf8))

  private func admitPost(_ request: Request, _ context: APIContext) async throws(APIProblem) {
    guard request.uri.path == "/v1/changesets" else {
      throw APIProblem(
        code: "localOnly", status: 403, title: "Not allowed over the network",
        detail: "POST \(request.uri.path.prefix(200)) works on the Unix socket only.",
        fix: "Use the Unix socket on the peer's own machine.")
    }
    // Limits on unauthenticated clients do not apply to a reader.
    if (try? await admitReader(request, context)) != nil { return }
    guard let source = context.client?.source, pushes.admits(source, at: SystemClock.instant) else {
      throw .rateLimited("Too many changesets from this address.")
    }
  }

  /// The right comes first: keys without it cost no verification and no place among the nonces.
  private func admitReader(
    _ request: Request, _ context: APIContext
  ) async throws(APIProblem) -> PublicKey {
    let signable = SignableRequest(
      method: request.method.rawValue, scheme: "https", authority: request.head.authority ?? "",
      target: request.head.path ?? "/",
      fields: request.headers.map { ($0.name.rawName, $0.value) })
    let now = Int64(APITime.now.milliseconds / 1000)
    do throws(SignatureProblem) {
      let claim = try verifier.claim(
        of: signable, at: ServerEndPoint(context.client), nowSeconds: now)
      guard await service.mayRead(claim.key) else { throw .mayNotRead(claim.key) }
      try verifier.admit(claim, nowSeconds: now)
      context.client?.identify(as: Sodium.sha256(claim.key.bytes))
      return claim.key
    } catch {
      throw error.problem
    }
  }
}

extension ClientConnection {
  /// A container runtime forwards a Pod's port by connecting to localhost inside of the Pod (`portForward` in containerd's
  /// internal/cri/server/sandbox_portforward_linux.go). Both ends count: Istio's sidecar passes on a stranger's connection from
  /// 127.0.0.6, but to the Pod's own address (istio.io/latest/blog/2021/upcoming-networking-changes).
  fileprivate var isOverLoopback: Bool {
    let ends = [localAddress, remoteAddress].map { $0?.address.description }
    return ends.allSatisfy { $0 == "127.0.0.1" || $0 == "::1" }
  }
}
