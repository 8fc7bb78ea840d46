public import Base
public import Replication

/// The operations that the HTTP API asks of the peer. Implemented by the host of the peer core; every method throws
/// `APIProblem` for what the caller can understand or mend.
public protocol PeerService: Sendable {
  func status() async throws -> APIStatus
  /// For `/healthz`: what hangs, or `nil` if the peer works. Waits for nothing.
  var hang: String? { get }
  /// For `/readyz`; never throws, since "not ready" is an answer.
  func readiness() async -> APIReadiness
  func members() async throws -> [APIMember]
  func slices() async throws -> [APISlice]
  /// Throws `notFound`.
  func slice(named name: String) async throws -> APISlice
  /// Registers of one scope, or of all that this peer holds, whose path starts with `prefix`.
  func registers(scope: Scope?, prefix: String) async throws -> APIRegisters
  func grants() async throws -> APIGrants
  func grant(id: Digest) async throws -> APIGrantDetail
  func conflicts() async throws -> [APIConflict]
  func log(_ query: APILogQuery) async throws -> [APIChangeset]
  func services() async throws -> [APIService]
  func tunnels() async throws -> [APITunnel]
  func spreads() async throws -> [APISpread]
  func explain(_ subject: APIExplainSubject) async throws -> APIExplanation
  /// Returns a type of the module `Diagnosis`, as the request's case says.
  func diagnose(_ request: APIDiagnosisRequest) async throws -> any Encodable & Sendable
  /// Takes a node's counts of connections. Throws unless the body has the secret of that node.
  func takeCounts(_ body: [UInt8]) async throws
  func genesis() async throws -> APIGenesis
  func changeset(id: Digest) async throws -> APIChangeset
  /// The body of a push: one `SignedChangeset`, or a `ChangesetBatch` of at most 256. Returns when what
  /// was accepted is durable. Throws only where the body as a whole cannot be read.
  ///
  /// - Parameter source: where it was sent from; `nil`: over the Unix socket.
  func push(_ body: [UInt8], from source: IPAddress?) async throws -> APIPushAnswer
  /// Ends after `done`, or when the consumer stops. Waits for at most `timeoutMilliseconds`.
  func progress(
    of id: Digest, timeoutMilliseconds: UInt64
  ) async throws -> AsyncStream<APIProgress>
  func join(token: String) async throws -> APIJoinAnswer
  func host() async throws -> APIHost
  /// Returns when the change is durable.
  func change(host: APIHostChange) async throws -> APIHost
  func backup() async throws -> APIBackup
  func memberEvents() async throws -> AsyncStream<APIMemberEvent>
  /// Whether the key holds `read` at present, through a valid grant (or is a root key).
  func mayRead(_ key: PublicKey) async -> Bool
}

/// `POST /v1/backup`: a consistent copy of the store.
public struct APIBackup: Sendable {
  public var fileName: String
  public var chunks: AsyncThrowingStream<[UInt8], any Error>

  public init(fileName: String, chunks: AsyncThrowingStream<[UInt8], any Error>) {
    self.fileName = fileName
    self.chunks = chunks
  }
}

/// A request that examines the running system instead of the state.
public enum APIDiagnosisRequest: Hashable, Sendable {
  /// The `DoctorReport` of all peers.
  case doctor
  /// The `ProbeResult`s of all peers for their paths through tunnels.
  case verify
  /// The `ProbeResult`s of this peer for a service's name.
  case probe(name: String, port: UInt16? = nil)
  /// The `Activity` of each cluster that answers.
  case activity
  /// The `AccessReport` of each cluster that shares a slice with this one.
  case access
  /// This peer's `Overview`, unless the client has this revision.
  case overview(revision: String)
  /// A `FlowPage` of a slice's members, or of one of them. `filter` has the parameters of a `FlowFilter`.
  case flows(slice: String, cluster: String?, after: String?, filter: [String: String])
}
