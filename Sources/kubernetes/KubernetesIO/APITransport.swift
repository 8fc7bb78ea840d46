internal import AsyncHTTPClient
internal import Base
internal import Foundation
internal import Host
internal import Identity
package import Kubernetes
internal import NIOCore
internal import NIOHTTP1
internal import NIOSSL
internal import POSIX
internal import Synchronization

/// Carries requests to one API server over TLS.
///
/// Watches have a client of their own: a pool's connections are few, and every watch holds one. A dead
/// peer is noticed by the time between two reads, since a deadline ends with the response's head.
///
/// Requests wait for a turn here and never in the pool, which fails them after the timeout for connecting
/// (`connectionDeadline` in async-http-client's HTTPClient+execute.swift).
package actor APITransport {
  private let source: CredentialSource
  private var clients: Clients?
  private var isShutDown = false
  private let requestTurns = Turns(APITransport.concurrency)
  /// The lists of watches come all at once, and must not delay a lease or a write.
  private let listTurns = Turns(APITransport.concurrency)
  /// Whether the server has answered since `lastLoss`.
  private var wasReached = false
  /// The last time that `sendPatiently` gave up on the server, and why.
  private var lastLoss: (at: ContinuousClock.Instant, failure: TransportFailure)?
  /// What the server has to carry for us.
  package nonisolated let sent = RequestCounts()

  /// A client has to be shut down before its last reference ends, or it stops the process; this one
  /// does so by itself.
  private final class Clients: Sendable {
    let generation: Int
    let requests: HTTPClient
    let watches: HTTPClient

    init(generation: Int, requests: HTTPClient, watches: HTTPClient) {
      self.generation = generation
      self.requests = requests
      self.watches = watches
    }

    func shutdown() async {
      try? await requests.shutdown()
      try? await watches.shutdown()
    }

    deinit {
      requests.shutdown { _ in }
      watches.shutdown { _ in }
    }
  }

  static let connectTimeout: TimeAmount = .seconds(5)
  /// Between two reads of a response that is not a watch's.
  static let readTimeout: TimeAmount = TimeAmount(writeTimeout)
  /// Above what a watch's own watchdog allows.
  static let watchReadTimeout: TimeAmount = .seconds(150)
  static let watchConnections = 64
  /// Requests in flight, and besides them as many lists of watches.
  static let concurrency = 8
  /// For one request with its whole answer.
  static let requestTimeout: Duration = .seconds(30)
  /// Outlasts an admission webhook that hangs, which may take 30 s. The server ends a write after 34 s
  /// (`requestTimeoutUpperBound` in k8s.io/apiserver, pkg/endpoints/handlers/rest.go).
  static let writeTimeout: Duration = .seconds(35)
  static let answerLimit = JSONLimits.page.bytes

  package init(_ access: ClusterAccess) {
    source = CredentialSource.of(access)
  }

  package func shutdown() async {
    isShutDown = true
    await clients.take()?.shutdown()
  }

  /// Sends one request and reads the whole answer, for callers that have their own rules for repeating it.
  ///
  /// - Parameter timeout: includes the wait for a turn.
  package func send(
    _ request: APIRequest, timeout: Duration = requestTimeout
  ) async throws(TransportFailure) -> APIResponse {
    try await exchange(request, timeout, in: requestTurns)
  }

  /// Reads one page of the list that precedes a watch.
  func list(_ request: APIRequest, timeout: Duration) async throws(TransportFailure) -> APIResponse
  {
    try await exchange(request, timeout, in: listTurns)
  }

  /// Sends a request of a command, and repeats it as `RequestRetry` says. It keeps its turn during the pauses, so a
  /// busy server gets fewer requests.
  ///
  /// - Parameter timeout: of each attempt. The wait for a turn does not count.
  package func sendPatiently(
    _ request: APIRequest, timeout: Duration = requestTimeout
  ) async throws(TransportFailure) -> APIResponse {
    let arrival = ContinuousClock.now
    try await translating { try await self.requestTurns.take() }
    defer { requestTurns.give() }
    // Otherwise each request of a long queue would wait for a dead server again.
    if let lastLoss, lastLoss.at > arrival, !wasReached { throw lastLoss.failure }
    return try await repeating(request, timeout)
  }

  private func repeating(
    _ request: APIRequest, _ timeout: Duration
  ) async throws(TransportFailure) -> APIResponse {
    var retry = RequestRetry(request, seed: Sodium.randomSeed())
    let start = ContinuousClock.now
    while true {
      let response: APIResponse
      do throws(TransportFailure) {
        response = try await exchange(request, timeout, in: nil)
      } catch {
        guard !Task.isCancelled, !isShutDown, error != .tooLarge else { throw error }
        let elapsed = start.duration(to: .now)
        guard let pause = retry.pause(after: error, elapsed: elapsed, wasReached: wasReached) else {
          wasReached = false
          lastLoss = (ContinuousClock.now, error)
          throw error
        }
        try await translating { try await Task.sleep(for: pause) }
        continue
      }
      guard let pause = retry.pause(after: response, elapsed: start.duration(to: .now)) else {
        guard let check = retry.check(after: response) else { return response }
        let stored = try await repeating(check, timeout)
        return retry.isWritten(in: stored) ? stored : response
      }
      try await translating { try await Task.sleep(for: pause) }
    }
  }

  /// After a 401 it tries once more if new credentials have arrived.
  ///
  /// - Parameter turns: `nil` if the caller has a turn.
  private func exchange(
    _ request: APIRequest, _ timeout: Duration, in turns: Turns?
  ) async throws(TransportFailure) -> APIResponse {
    let (response, token) = try await attempt(request, timeout, turns)
    wasReached = true
    guard response.status == 401 else {
      await source.accepted()
      return response
    }
    await source.refused()
    guard try await source.snapshot().token != token else { return response }
    return try await attempt(request, timeout, turns).0
  }

  private func attempt(
    _ request: APIRequest, _ timeout: Duration, _ turns: Turns?
  ) async throws(TransportFailure) -> (APIResponse, String?) {
    let snapshot = try await source.snapshot()
    let client = try current(snapshot).requests
    sent.add(request.method.rawValue)
    let message = try message(request, snapshot)
    return try await translating {
      try await withDeadline(timeout) {
        try await turns?.take()
        defer { turns?.give() }
        let head = try await client.execute(
          message, timeout: .nanoseconds(timeout.nanoseconds))
        let body = try await head.body.collect(upTo: Self.answerLimit)
        return (
          APIResponse(
            status: Int(head.status.code), retryAfter: head.headers.first(name: "retry-after"),
            body: Array(body.readableBytesView)), snapshot.token
        )
      }
    }
  }

  /// Opens a watch. `opened` comes once, then `received` for each piece; returns when the server has
  /// closed it. Cancelling the task ends it.
  ///
  /// - Returns: the answer where the server refused.
  func stream(
    _ request: APIRequest, headTimeout: Duration,
    opened: @escaping @Sendable () async -> Void,
    received: @escaping @Sendable ([UInt8]) async -> Void
  ) async throws(TransportFailure) -> APIResponse? {
    let snapshot = try await source.snapshot()
    let client = try current(snapshot).watches
    sent.add("WATCH")
    let message = try message(request, snapshot)
    let refusal: APIResponse? = try await translating {
      let head = try await client.execute(
        message, timeout: .nanoseconds(headTimeout.nanoseconds))
      guard head.status == .ok else {
        let body = try await head.body.collect(upTo: JSONLimits.object.bytes)
        return APIResponse(
          status: Int(head.status.code), retryAfter: head.headers.first(name: "retry-after"),
          body: Array(body.readableBytesView))
      }
      await opened()
      for try await piece in head.body { await received(Array(piece.readableBytesView)) }
      return nil
    }
    if refusal?.status == 401 { await source.refused() }
    return refusal
  }

  // MARK: Clients

  private func current(_ snapshot: CredentialSource.Snapshot) throws(TransportFailure) -> Clients {
    guard !isShutDown else { throw .unreachable("shut down") }
    if let clients, clients.generation == snapshot.generation { return clients }
    let tls = try Self.tls(snapshot)
    let tunnel = try ProxyTunnel(source.access, tls)
    let next = Clients(
      generation: snapshot.generation,
      requests: client(
        tls, tunnel, readTimeout: Self.readTimeout, connections: 2 * Self.concurrency),
      watches: client(
        tls, tunnel, readTimeout: Self.watchReadTimeout, connections: Self.watchConnections))
    if let old = clients {
      Task { await old.shutdown() }
    }
    clients = next
    return next
  }

  private func client(
    _ tls: TLSConfiguration, _ tunnel: ProxyTunnel?, readTimeout: TimeAmount, connections: Int
  ) -> HTTPClient {
    var configuration = HTTPClient.Configuration()
    configuration.tlsConfiguration = tls
    configuration.redirectConfiguration = .disallow
    configuration.httpVersion = .http1Only
    configuration.timeout = .init(connect: Self.connectTimeout, read: readTimeout)
    configuration.connectionPool.retryConnectionEstablishment = false
    configuration.connectionPool.idleTimeout = .seconds(60)
    configuration.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = connections
    configuration.http1_1ConnectionDebugInitializer = { [name = source.access.serverName] channel in
      KeepAlive.enable(on: channel).flatMapThrowing {
        if let tunnel { return try tunnel.install(on: channel) }
        // SwiftNIO SSL also accepts a certificate for the socket's address (IdentityVerification.swift).
        guard let name,
          let certificate = try channel.pipeline.syncOperations.nioSSL_peerCertificate()
        else { return }
        try ProxyTunnel.check(certificate, isFor: name)
      }
    }
    if tunnel == nil, let name = source.access.serverName,
      let host = Self.host(of: source.access.server)
    {
      configuration.dnsOverride = [name: host]
    }
    return HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
  }

  /// The given CA and nothing else, or without one those of the system; both names and addresses of the server are checked.
  static func tls(
    _ snapshot: CredentialSource.Snapshot
  ) throws(TransportFailure) -> TLSConfiguration {
    var configuration = TLSConfiguration.makeClientConfiguration()
    configuration.minimumTLSVersion = .tlsv12
    configuration.certificateVerification = .fullVerification
    do {
      let roots =
        try snapshot.authority.isEmpty
        ? SystemRoots.all : NIOSSLCertificate.fromPEMBytes(snapshot.authority)
      configuration.trustRoots = .certificates(roots)
      if let certificate = snapshot.certificate, let key = snapshot.key {
        configuration.certificateChain = try NIOSSLCertificate.fromPEMBytes(certificate)
          .map { .certificate($0) }
        configuration.privateKey = .privateKey(try NIOSSLPrivateKey(bytes: key, format: .pem))
      }
    } catch {
      throw .untrusted("\(error)")
    }
    return configuration
  }

  private func message(
    _ request: APIRequest, _ snapshot: CredentialSource.Snapshot
  ) throws(TransportFailure) -> HTTPClientRequest {
    var out = HTTPClientRequest(url: try url(request.target))
    out.method = HTTPMethod(rawValue: request.method.rawValue)
    out.headers.add(name: "accept", value: APIRequest.json)
    out.headers.add(contentsOf: Self.identity(source.access, snapshot))
    if source.access.proxy != nil {
      out.headers.add(name: "host", value: try ServerAddress(source.access).authority)
    }
    if let body = request.body {
      out.headers.add(name: "content-type", value: request.contentType ?? APIRequest.json)
      out.body = .bytes(ByteBuffer(bytes: body))
    }
    return out
  }

  /// Returns the headers that name the program and the user of a request.
  static func identity(_ access: ClusterAccess, _ snapshot: CredentialSource.Snapshot)
    -> HTTPHeaders
  {
    var out: HTTPHeaders = ["user-agent": "starling/\(StarlingVersion.current)"]
    if let token = snapshot.token { out.add(name: "authorization", value: "Bearer \(token)") }
    for header in access.impersonation?.headers ?? [] {
      out.add(name: header.name, value: header.value)
    }
    return out
  }

  /// `tls-server-name` stands in the URL's host, which is checked; the name is resolved to the
  /// real host. With a proxy the client only connects to that, and the `ProxyTunnel` adds TLS.
  private nonisolated func url(_ target: String) throws(TransportFailure) -> String {
    let access = source.access
    if let proxy = access.proxy {
      return try "http://\(proxy.endpoint)\(ServerAddress(access).path)\(target)"
    }
    guard let name = access.serverName, let host = Self.host(of: access.server),
      let range = access.server.range(of: host)
    else { return access.server + target }
    return access.server.replacingCharacters(in: range, with: name) + target
  }

  private static func host(of server: String) -> String? {
    let authority = server.dropFirst("https://".count).prefix { $0 != "/" }
    if authority.hasPrefix("[") {
      return authority.firstIndex(of: "]").map { String(authority[...$0]) }
    }
    return String(authority.prefix { $0 != ":" })
  }

  private nonisolated func translating<T: Sendable>(
    _ body: @Sendable () async throws -> T
  ) async throws(TransportFailure) -> T {
    do {
      return try await body()
    } catch {
      throw Self.failure(error, through: source.access.proxy)
    }
  }

  /// Returns the failure that an error of a connection stands for.
  static func failure(_ error: any Error, through proxy: APIProxy?) -> TransportFailure {
    let failure: TransportFailure =
      switch error {
      case let failure as TransportFailure: failure
      case let error as HTTPClientError where error == .connectTimeout && proxy != nil:
        .unreachable("timed out")
      case let error as HTTPClientError
      where [
        .connectTimeout, .tlsHandshakeTimeout, .getConnectionFromPoolTimeout, .readTimeout,
        .deadlineExceeded,
      ].contains(error):
        .timedOut
      case let error as IOError: .unreachable(SystemError(code: error.errnoCode).reason)
      case is NIOTooManyBytesError: .tooLarge
      case NIOSSLError.handshakeFailed where "\(error)".contains("CERTIFICATE_VERIFY_FAILED"):
        .untrusted("its certificate has expired, or is not of a trusted CA")
      // The connection ended, which says nothing about certificates.
      case NIOSSLError.uncleanShutdown: .unreachable("the connection was cut")
      case NIOSSLError.handshakeFailed(.sslError(let stack)) where stack == [.eofDuringHandshake]:
        .unreachable("the connection was cut during the TLS handshake")
      case is NIOSSLError, is NIOSSLExtraError: .untrusted("\(error)")
      default: .unreachable("\(error)")
      }
    // A user may not know that a proxy is in use.
    guard let proxy, case .unreachable(let reason) = failure else { return failure }
    return .unreachable("\(reason) (through the proxy \(proxy))")
  }
}

/// Requests by method, and watches.
package final class RequestCounts: Sendable {
  private let state = Mutex<[String: UInt64]>([:])

  package var counts: [String: UInt64] { state.withLock { $0 } }

  func add(_ method: String) {
    state.withLock { $0[method, default: 0] += 1 }
  }
}

extension Optional {
  fileprivate mutating func take() -> Wrapped? {
    defer { self = nil }
    return self
  }
}
