public import API
internal import Base
internal import Identity
internal import POSIX
public import Replication
internal import Synchronization

/// One command's surroundings: the context with flags and environment over it, the key once it is
/// unlocked, and where notes go.
public final class AdminSession: Sendable {
  public struct Options: Hashable, Sendable {
    public var config: String?
    public var peer: String?
    /// The kubeconfig context of the cluster whose peer is used.
    public var cluster: String?
    /// Files, separated by colons; `nil`: as kubectl finds them.
    public var kubeconfig: String?
    public var key: String?
    public var ca: String?
    public var genesis: String?
    public var passphraseFile: String?
    public var timeout: Duration
    public var isColourWanted: Bool
    /// If it is set, the command changes nothing.
    public var preview: Preview?

    public init(
      config: String? = nil, peer: String? = nil, cluster: String? = nil,
      kubeconfig: String? = nil, key: String? = nil, ca: String? = nil,
      genesis: String? = nil, passphraseFile: String? = nil, timeout: Duration = .seconds(10),
      isColourWanted: Bool = true
    ) {
      self.config = config
      self.peer = peer
      self.cluster = cluster
      self.kubeconfig = kubeconfig
      self.key = key
      self.ca = ca
      self.genesis = genesis
      self.passphraseFile = passphraseFile
      self.timeout = timeout
      self.isColourWanted = isColourWanted
    }
  }

  public let context: AdminContext
  public let options: Options
  public let environment: [String: String]
  public let passphrase: PassphraseSource
  public let output: TextStyle
  public let errors: TextStyle
  private let key = Mutex<AdminKey?>(nil)
  /// The output of the current round of `watch`.
  let captured = Mutex<TerminalText?>(nil)

  public init(_ options: Options, environment: [String: String]) throws(AdminError) {
    self.options = options
    self.environment = environment
    context = try AdminContext(
      reading: AdminContext.path(flag: options.config, environment: environment))
    passphrase = PassphraseSource(file: options.passphraseFile, environment: environment)
    output = TextStyle(for: .output, environment: environment, wanted: options.isColourWanted)
    errors = TextStyle(for: .error, environment: environment, wanted: options.isColourWanted)
  }

  /// With the context as it is in its file now, and the key as it is unlocked here.
  package func reloaded() throws(AdminError) -> AdminSession {
    try with { _ in }
  }

  /// Returns a session with other options, and the key as it is unlocked here.
  public func with(_ change: (inout Options) -> Void) throws(AdminError) -> AdminSession {
    var options = options
    change(&options)
    let next = try AdminSession(options, environment: environment)
    next.key.withLock { [known = key.withLock { $0 }] key in key = known }
    return next
  }

  /// Asks for the passphrase of new keys, and returns a session that does not ask again.
  package func withNewPassphrase() throws(AdminError) -> AdminSession {
    var (options, environment) = (options, environment)
    environment["STARLING_PASSPHRASE"] = try passphrase.new(for: "the keys in \(context.folder)")
    (options.passphraseFile, environment["STARLING_PASSPHRASE_FILE"]) = (nil, nil)
    return try AdminSession(options, environment: environment)
  }

  /// Runs a step of a larger command, and drops its standard output.
  package func quietly<T>(_ body: () async throws -> T) async rethrows -> T {
    captured.withLock { $0 = "" }
    defer { captured.withLock { $0 = nil } }
    return try await body()
  }

  public var now: APITime { APITime.now }

  /// A remark for the person at the terminal; never on standard output.
  public func note(_ text: TerminalText) {
    Terminal.write("\(text)\n", to: .error)
  }

  // MARK: - Key and genesis

  private var namedKey: String? { options.key ?? setting("STARLING_KEY") ?? context.key }

  public func keyPath() throws(AdminError) -> String {
    if let namedKey { return expanded(namedKey) }
    throw .usage(
      "no key is configured",
      fix:
        "Run the command where an admin's key is. Or use --key FILE, STARLING_KEY, or the line `key:` in \(context.path)."
    )
  }

  /// Replaces a leading `~/`, as git does in the name of its signing key.
  func expanded(_ path: String) -> String {
    guard path.hasPrefix("~/"), let home = setting("HOME") else { return path }
    return home + path.dropFirst()
  }

  /// The admin key; asks for its passphrase once.
  public func signingKey() throws(AdminError) -> AdminKey {
    if let known = key.withLock({ $0 }) { return known }
    let unlocked = try unlock(try keyPath())
    key.withLock { $0 = unlocked }
    return unlocked
  }

  func unlock(_ path: String) throws(AdminError) -> AdminKey {
    let fingerprint: String
    switch try KeyName(path) {
    case .file: return AdminKey(signer: try unlock(file: path).signer)
    case .fingerprint: fingerprint = path
    case .ssh(let key):
      // A key of the wrong type is reported also without an agent.
      _ = try PublicKey.named(path)
      fingerprint = key.fingerprint
    }
    let agent = try SSHAgent(environment: environment, timeout: options.timeout)
    return AdminKey(signer: try agent.signer(for: fingerprint))
  }

  private func unlock(file path: String) throws(AdminError) -> SigningKey {
    do {
      let file = try KeyFile.ofAdmin(path)
      guard file.isEncrypted else { return try file.unlock() }
      return try file.unlock(trying: try passphrase.existing(for: path))
    } catch {
      throw AdminError.from(error)
    }
  }

  private func setting(_ name: String) -> String? {
    environment[name].flatMap { $0.isEmpty ? nil : $0 }
  }

  /// Reads the genesis from the file that the options, `STARLING_GENESIS` or the context name; `nil` if none is named.
  ///
  /// - Throws: `AdminError` if the file is unreadable or is not a genesis.
  public func genesis() throws(AdminError) -> Genesis? {
    guard let path = options.genesis ?? setting("STARLING_GENESIS") ?? context.genesis else {
      return nil
    }
    return try ClusterSetMaker.read(path)
  }

  // MARK: - The peer

  /// The peer that is named somewhere, else the local daemon's socket.
  public func peerAddress() throws(AdminError) -> PeerAddress {
    try namedPeer() ?? .local
  }

  /// Returns the address of the named peer, or else of the local daemon; `nil` if no peer is named and the local
  /// daemon's socket is not there.
  public func reachablePeer() throws(AdminError) -> PeerAddress? {
    if let named = try namedPeer() { return named }
    guard case .unix(let path) = PeerAddress.local, Files.exists(path) else { return nil }
    return .local
  }

  func namedByFlag() throws(AdminError) -> PeerAddress? {
    if let cluster = options.cluster { return .kubernetes(context: cluster) }
    return try options.peer.map { text throws(AdminError) in try PeerAddress(text) }
  }

  private func namedPeer() throws(AdminError) -> PeerAddress? {
    if let named = try namedByFlag() { return named }
    guard let text = setting("STARLING_PEER") ?? context.peer else { return nil }
    return try PeerAddress(text)
  }

  /// Opens a client to the peer for the time of `body`. Requests over the network are signed, so the key
  /// is unlocked first. The Unix socket needs none, and neither does reading through an API server.
  ///
  /// - Parameters:
  ///   - judgesAll: `body` takes nothing on the peer's word but judges it from the genesis down. With a
  ///     genesis available that needs no CA yet.
  ///   - silence: how long the peer may send nothing.
  public func withPeer<T: Sendable>(
    judgesAll: Bool = false, silence: Duration = .seconds(60),
    _ body: (PeerClient) async throws -> T
  ) async throws -> T {
    try await withPeer(
      at: try peerAddress(), judgesAll: judgesAll, silence: silence, body)
  }

  /// The same with a peer that is not the session's own.
  ///
  /// - Parameter isFirstContact: the CAs that are known here may not be those of that peer's cluster.
  package func withPeer<T: Sendable>(
    at address: PeerAddress, judgesAll: Bool = false, isFirstContact: Bool = false,
    silence: Duration = .seconds(60),
    _ body: (PeerClient) async throws -> T
  ) async throws -> T {
    var signer: (any AdminSigner)?
    var authorities: String?
    var isVerified = true
    if address.isRemote {
      // Without a key, the API server vouches for the user and for the Pod.
      let isAnonymous = if case .kubernetes = address { namedKey == nil } else { false }
      signer = isAnonymous ? nil : try signingKey().signer
      if judgesAll, isFirstContact, try genesis() != nil {
        isVerified = false
      } else if let path = options.ca ?? setting("STARLING_CA") ?? context.ca {
        authorities = try TextFile.read(path)
      } else if try isAnonymous || (judgesAll && genesis() != nil) {
        isVerified = false
      }
    }
    return try await withPeer(
      at: address, signer: signer, authorities: authorities, isVerified: isVerified,
      silence: silence,
      body)
  }

  /// The same with the given proofs of both sides.
  func withPeer<T: Sendable>(
    at address: PeerAddress, signer: (any AdminSigner)?, authorities: String?, isVerified: Bool,
    silence: Duration = .seconds(60), _ body: (PeerClient) async throws -> T
  ) async throws -> T {
    guard case .kubernetes(let context) = address else {
      return try await PeerClient.with(
        address, environment: environment, authorities: authorities, isVerified: isVerified,
        signer: signer,
        timeout: options.timeout, silence: silence, body)
    }
    let access = try KubernetesPeer.access(
      context, kubeconfig: options.kubeconfig, environment: environment)
    return try await KubernetesPeer.with(address, access) { socket in
      try await PeerClient.with(
        address, through: socket, authorities: authorities, isVerified: isVerified, signer: signer,
        timeout: options.timeout, silence: silence, body)
    }
  }
}
