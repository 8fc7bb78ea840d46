public import API
internal import AsyncHTTPClient
public import Base
internal import FoundationEssentials
internal import Glibc
internal import Host
internal import Identity
internal import NIOCore
internal import NIOHTTP1
internal import NIOSSL
internal import POSIX
public import Replication
internal import Wire

/// Asks one peer's API, on its Unix socket or over TLS 1.3.
///
/// Over TLS the server's certificate has to chain to one of the given CA certificates: those of the
/// clusters, which stand in signed registers. It names the peer by a SPIFFE URI and no host, so the host
/// is not compared; requests carry an HTTP message signature (RFC 9421) by the admin key.
public struct PeerClient: Sendable {
  public let address: PeerAddress
  /// A Unix socket of this machine that leads to the peer's port.
  private let socket: String?
  private let http: HTTPClient
  private let proxy: ProxyRoute?
  private let signer: (any AdminSigner)?
  /// For one request, except streams.
  private let timeout: Duration

  static let answerBytes = 256 << 20

  /// Opens a client for the time of `body`.
  ///
  /// - Parameters:
  ///   - socket: leads to the peer's port, for a peer that the network does not reach.
  ///   - environment: may name a proxy.
  ///   - authorities: PEM; needed for TLS.
  ///   - isVerified: `false` accepts any server; the caller verifies everything that it receives.
  ///   - signer: signs requests over TLS.
  ///   - timeout: for one request, until its answer begins.
  ///   - silence: how long the peer may send nothing.
  public static func with<T: Sendable>(
    _ address: PeerAddress, through socket: String? = nil, environment: [String: String] = [:],
    authorities: String?,
    isVerified: Bool = true, signer: (any AdminSigner)?,
    timeout: Duration = .seconds(10), silence: Duration = .seconds(60),
    _ body: (PeerClient) async throws -> T
  ) async throws -> T {
    var configuration = HTTPClient.Configuration()
    configuration.redirectConfiguration = .disallow
    configuration.httpVersion = .http1Only
    configuration.timeout = .init(
      connect: .nanoseconds(timeout.nanoseconds), read: .nanoseconds(silence.nanoseconds))
    // An answer now is worth more than one after a minute of trying.
    configuration.connectionPool.retryConnectionEstablishment = false
    if address.isRemote {
      configuration.tlsConfiguration =
        isVerified ? try tls(authorities, for: address) : unverified
      if let signer {
        configuration.http1_1ConnectionDebugInitializer = { channel in
          RequestSigningHandler.add(to: channel, signer)
        }
      }
    }
    let http = HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
    let proxy = ProxyRoute(to: address, environment: environment, configuration)
    let client = PeerClient(
      address: address, socket: socket, http: http, proxy: proxy, signer: signer, timeout: timeout)
    do {
      let result = try await body(client)
      await client.shutdown()
      return result
    } catch {
      await client.shutdown()
      throw error
    }
  }

  private func shutdown() async {
    try? await http.shutdown()
    await proxy?.shutdown()
  }

  private static var unverified: TLSConfiguration {
    var configuration = TLSConfiguration.makeClientConfiguration()
    configuration.minimumTLSVersion = .tlsv13
    configuration.certificateVerification = .none
    return configuration
  }

  private static func tls(
    _ authorities: String?, for address: PeerAddress
  ) throws(AdminError) -> TLSConfiguration {
    guard let authorities else {
      throw AdminError(
        .usage, "\(address): cannot verify the peer's certificate: no CA is configured",
        fix:
          "Use --ca FILE, or save the clusters' CAs with `starling context pin`. On a machine without "
          + "the genesis, run `starling context restore` with the same --key and peer.")
    }
    var configuration = unverified
    configuration.certificateVerification = .noHostnameVerification
    do {
      configuration.trustRoots = .certificates(
        try NIOSSLCertificate.fromPEMBytes(Array(authorities.utf8)))
    } catch {
      throw .usage("the CA file holds no certificates in PEM")
    }
    return configuration
  }

  // MARK: - Requests

  public func get<T: Decodable & Sendable>(
    _ target: String, as type: T.Type = T.self
  ) async throws -> T {
    try decode(try await body(of: try await send(.GET, target)), type)
  }

  /// Returns the body of an answer as it came.
  public func bytes(_ target: String) async throws -> [UInt8] {
    Array(try await body(of: try await send(.GET, target)).readableBytesView)
  }

  public func post<T: Decodable & Sendable>(
    _ target: String, _ body: [UInt8], mediaType: String, as type: T.Type = T.self
  ) async throws -> T {
    let response = try await send(.POST, target, body: body, mediaType: mediaType)
    return try decode(try await self.body(of: response), type)
  }

  private func decode<T: Decodable>(_ bytes: ByteBuffer, _ type: T.Type) throws -> T {
    do {
      return try JSONDecoder().decode(type, from: Data(bytes.readableBytesView))
    } catch {
      throw AdminError(
        .failed, "cannot parse the answer of \(address): \(error)",
        fix: "Compare `starling version` with the peer's.")
    }
  }

  private func body(of response: HTTPClientResponse) async throws -> ByteBuffer {
    do {
      return try await response.body.collect(upTo: Self.answerBytes)
    } catch {
      throw unreachable(error)
    }
  }

  private func send(
    _ method: HTTPMethod, _ target: String, body: [UInt8] = [], mediaType: String? = nil,
    timeout: Duration? = nil
  ) async throws -> HTTPClientResponse {
    if case .unix(let path) = address { try checkAccess(to: path) }
    var request = HTTPClientRequest(url: address.url(target, through: socket))
    request.method = method
    request.headers.add(name: "host", value: address.authority)
    request.headers.add(name: "user-agent", value: "starling/\(StarlingVersion.current)")
    if let mediaType { request.headers.add(name: "content-type", value: mediaType) }
    if !body.isEmpty { request.body = .bytes(ByteBuffer(bytes: body)) }
    let response = try await execute(request, target, within: timeout ?? self.timeout)
    guard response.status.code >= 300 else { return response }
    throw try await problem(of: response)
  }

  /// A client needs the right to write to a socket, and to search its folders (unix(7)).
  private func checkAccess(to socket: String) throws(AdminError) {
    guard access(socket, W_OK) != 0 else { return }
    if errno == EACCES {
      throw AdminError(
        .unreachable, "permission denied: \(socket)",
        fix: "Use sudo, or name another peer with --peer.")
    }
    guard !Files.exists(socket) else { return }
    throw AdminError(
      .unreachable, "no peer listens at \(address)",
      fix: address == .local
        ? "`starling up` starts this host's peer, and `journalctl -u starlingd` shows why it has ended. "
          + "Name another peer with --context or --peer."
        : "Check that starlingd runs with that socket, or name another peer with --peer.")
  }

  /// Sends the request. A key in ssh-agent signs here, once the connection has shown the peer's certificate.
  private func execute(
    _ request: HTTPClientRequest, _ target: String, within limit: Duration
  ) async throws -> HTTPClientResponse {
    var request = request
    // An address can lead to several peers.
    for _ in 0..<8 {
      do {
        let timeout = TimeAmount.nanoseconds(limit.nanoseconds)
        let proxied = try await proxy?.send(describe: Self.reason) {
          try await $0.execute(request, timeout: timeout)
        }
        if let proxied { return proxied }
        return try await http.execute(request, timeout: timeout)
      } catch {
        guard let unsigned = error as? RequestSigningHandler.Unsigned, let signer else {
          throw unreachable(error)
        }
        let signable = SignableRequest(
          method: request.method.rawValue, authority: address.authority, target: target)
        request.headers.add(
          contentsOf: try RequestSigningHandler.prepare(
            signable, for: unsigned.certificate, by: signer))
      }
    }
    throw AdminError(
      .unreachable, "cannot reach \(address): each connection shows another certificate",
      fix: "Name a single peer with --peer.")
  }

  private func problem(of response: HTTPClientResponse) async throws -> AdminError {
    let bytes = try await response.body.collect(upTo: 1 << 20)
    guard
      let problem = try? JSONDecoder().decode(APIProblem.self, from: Data(bytes.readableBytesView))
    else {
      return AdminError(
        .failed, "\(address) answered \(response.status.code)",
        fix: "Check that the address is a Starling peer's.")
    }
    let detail = problem.detail.isEmpty ? "" : ": \(problem.detail)"
    let reason =
      if case .kubernetes = address {
        "this peer is older than 0.3.0, or its api.unsignedReads is off"
      } else { "requests over the network need a signature" }
    let hint =
      problem.status == 401 && signer == nil
      ? "Name your admin key with --key: \(reason)." : problem.fix
    return AdminError(.failed, "\(problem.title)\(detail)", fix: "\(hint)")
  }

  private func unreachable(_ error: any Error) -> AdminError {
    if let error = error as? AdminError { return error }
    if error is NIOSSLError {
      return AdminError(
        .unreachable, "cannot reach \(address): TLS failed (\(error))",
        fix:
          "If the peer is new, its CA is not known here yet: starling context pin --peer PEER, with a "
          + "peer that can be reached.")
    }
    let reasons = [Self.reason(error), proxy?.failure].compactMap { $0 }
    return AdminError(
      .unreachable, "cannot reach \(address): \(reasons.joined(separator: "; "))",
      fix: "Check that starlingd runs there, or name another peer with --peer.")
  }

  private static func reason(_ error: any Error) -> String {
    switch error {
    case let error as HTTPClientError: words(error)
    case let error as IOError: SystemError(code: error.errnoCode).reason
    default: "\(error)"
    }
  }

  private static func words(_ error: HTTPClientError) -> String {
    switch error {
    case .connectTimeout, .deadlineExceeded, .readTimeout, .getConnectionFromPoolTimeout:
      "no answer"
    case .remoteConnectionClosed: "the peer closed the connection"
    case .tlsHandshakeTimeout: "the TLS handshake timed out"
    default: error.shortDescription
    }
  }
}

// MARK: - Long calls

extension PeerClient {
  /// Sends changesets; each gets a result, in their order.
  public func push(_ changesets: [Changeset]) async throws -> APIPushAnswer {
    var results: [APIPushResult] = []
    for batch in Self.batches(changesets) {
      let answer: APIPushAnswer = try await post(
        "/v1/changesets", ChangesetCodec.encodeBatch(batch), mediaType: "application/x-protobuf")
      results += answer.results
    }
    return APIPushAnswer(results: results)
  }

  /// What one request carries: no more than a peer takes, or than a slow connection sends in time.
  static func batches(
    _ changesets: [Changeset], count: Int = 256, bytes: Int = 256 << 10
  ) -> [[Changeset]] {
    var batches: [[Changeset]] = []
    var size = 0
    for changeset in changesets {
      size += changeset.body.count
      if batches.last.map({ $0.count == count }) ?? true || size > bytes {
        batches.append([])
        size = changeset.body.count
      }
      batches[batches.count - 1].append(changeset)
    }
    return batches
  }

  /// Follows a changeset until every cluster acts by it or the time is over.
  public func progress(
    of id: Digest, timeout: Duration, _ step: (APIProgress) -> Void
  ) async throws -> APIProgressDone {
    let milliseconds = max(1, min(600_000, timeout.nanoseconds / 1_000_000))
    let target = "/v1/changesets/\(id.hex)/progress?timeoutMilliseconds=\(milliseconds)"
    let response: HTTPClientResponse
    do {
      response = try await send(.GET, target)
    } catch let error as AdminError where signer is SSHAgentSigner {
      throw AdminError(
        error.status, "the change is stored, but cannot be followed: \(error.message)",
        fix: "\(error.fix)")
    }
    var parser = ServerEventParser()
    do {
      for try await chunk in response.body {
        for event in try parser.read(chunk.readableBytesView) {
          guard let progress = try Self.progress(event) else { continue }
          step(progress)
          if case .done(let done) = progress { return done }
        }
      }
    } catch {
      throw unreachable(error)
    }
    throw AdminError(
      .failed, "\(address) closed the connection before the change was in all clusters",
      fix: "The change is stored. Check `starling status`, or push it again, which is safe.")
  }

  private static func progress(_ event: ServerEventParser.Event) throws -> APIProgress? {
    let data = Data(event.data.utf8)
    let decoder = JSONDecoder()
    switch event.name {
    case "expected":
      return .expected(try decoder.decode(APIProgressExpected.self, from: data))
    case "confirmed":
      return .confirmed(try decoder.decode(APIProgressConfirmed.self, from: data))
    case "inForce":
      return .inForce(try decoder.decode(APIProgressConfirmed.self, from: data))
    case "done": return .done(try decoder.decode(APIProgressDone.self, from: data))
    default: return nil
    }
  }

  /// How long a peer may take to copy its store before it sends the first byte.
  static let backupTimeout: Duration = .seconds(600)

  /// A consistent copy of the peer's store, as it comes.
  func backup(_ chunk: ([UInt8]) throws -> Void) async throws {
    let response = try await send(.POST, "/v1/backup", timeout: Self.backupTimeout)
    do {
      for try await bytes in response.body { try chunk(Array(bytes.readableBytesView)) }
    } catch {
      throw unreachable(error)
    }
  }

  /// The signed bytes of a changeset, checked against its ID.
  public func changeset(_ id: Digest) async throws -> (Changeset, APIChangeset) {
    let answer = try await get("/v1/changesets/\(id.hex)", as: APIChangeset.self)
    guard let raw = answer.raw.flatMap({ [UInt8](hex: $0) }),
      let changeset = try? ChangesetCodec.decode(raw, crypto: .sodium), changeset.id == id
    else {
      throw AdminError(.failed, "\(address) does not hold the signed bytes of \(id.short)")
    }
    return (changeset, answer)
  }
}
