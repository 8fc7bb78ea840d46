internal import API
public import Base
internal import Identity
internal import POSIX
internal import Replication

/// The arguments of `starling init`.
public struct ClusterSetRequest: Hashable, Sendable {
  public var name: String
  /// The folder for the files; `nil` means the context's folder.
  public var folder: String?
  public var threshold: Int
  /// Root keys besides the one that is made here.
  public var otherKeys: [PublicKey]
  /// The file of the next root key; `nil`: beside the genesis.
  public var nextKey: String?
  /// Next root keys besides the one that is made here.
  public var otherNextKeys: [PublicKey]
  public var zones: [String]
  public var isEncrypted: Bool

  public init(
    name: String, folder: String? = nil, threshold: Int = 1, otherKeys: [PublicKey] = [],
    nextKey: String? = nil, otherNextKeys: [PublicKey] = [], zones: [String] = ["slice.local"],
    isEncrypted: Bool = true
  ) {
    self.name = name
    self.folder = folder
    self.threshold = threshold
    self.otherKeys = otherKeys
    self.nextKey = nextKey
    self.otherNextKeys = otherNextKeys
    self.zones = zones
    self.isEncrypted = isEncrypted
  }
}

/// The result of `starling init`, as `-o json` shows it. Field names are stable.
public struct ClusterSetReport: Codable, Hashable, Sendable {
  public var id: Digest
  public var name: String
  public var rootKeys: [PublicKey]
  public var rootThreshold: Int
  public var keyFile: String
  public var nextKeyFile: String
  public var genesisFile: String
  public var contextFile: String

  public var nextKeyAdvice: TerminalText {
    NextRootKey.advice(nextKeyFile, holders: rootKeys.count)
  }

  public var text: TerminalText {
    """
    ClusterSet \(name), \(id.hex)
      root key       \(keyFile)  (keep a copy of it offline)
      next root key  \(nextKeyFile)
      genesis        \(genesisFile)
      context        \(contextFile)
    \(nextKeyAdvice)
    Next, beside the first peer once it runs: starling admit NAME
    Then for each further cluster: starling token create --cluster NAME > NAME.token

    """
  }
}

/// A key, as `-o json` shows it.
public struct KeyReport: Codable, Hashable, Sendable {
  public var file: String
  public var key: PublicKey
  public var isEncrypted: Bool
}

extension AdminSession {
  public func makeClusterSet(_ request: ClusterSetRequest) throws(AdminError) -> ClusterSetReport {
    let folder = request.folder ?? context.folder
    let genesisFile = "\(folder)/genesis"
    let mark = UnfinishedInit(in: folder, contextFile: Self.absolute(context.path))
    let exists = AdminError(
      .failed,
      "\(context.genesis == nil ? genesisFile : context.path): a ClusterSet already exists",
      fix: "Create another one with its own context: --config FILE --out DIRECTORY.")
    guard context.genesis == nil else {
      mark.remove()
      throw exists
    }
    var left: Genesis?
    if Files.exists(genesisFile) {
      guard let found = try? ClusterSetMaker.read(genesisFile), mark.has(found.id.hex) else {
        throw exists
      }
      left = found
    }
    let hasGenesis = left != nil
    func ownKey(at path: String) throws(AdminError) -> PublicKey {
      if let key = try resumedKey(at: path, mark, isEncrypted: request.isEncrypted) { return key }
      try TextFile.checkIsNew(path)
      guard !hasGenesis else {
        throw AdminError(
          .failed, "\(path): key not found, and \(genesisFile) exists already; no key was made",
          fix: "Bring the key's file back, and repeat the interrupted command.")
      }
      let key = SigningKey()
      try mark.add(key.publicKey.hex)
      return try store(key, at: path, isEncrypted: request.isEncrypted).key
    }
    func make(_ key: PublicKey, _ next: PublicKey) throws(AdminError) -> (Genesis, RootKeys) {
      let root = try ClusterSetMaker.rootKeys(
        request.otherKeys + [key], threshold: request.threshold)
      let nextRoot = try ClusterSetMaker.nextRootKeys(
        next, others: request.otherNextKeys, of: root, threshold: request.threshold)
      let genesis = try ClusterSetMaker.make(
        name: request.name, keys: root.keys, threshold: root.threshold, next: nextRoot,
        zones: request.zones, nowMilliseconds: now.milliseconds)
      return (genesis, nextRoot)
    }
    // Everything is checked before a key is made.
    _ = try make(SigningKey().publicKey, SigningKey().publicKey)
    try TextFile.makeDirectory(folder)
    let keyFile: String
    let key: PublicKey
    if let given = options.key {
      (keyFile, key) = (expanded(given), try showKey(given).key)
    } else {
      keyFile = "\(folder)/root.key"
      key = try ownKey(at: keyFile)
    }
    let nextKeyFile = request.nextKey ?? "\(folder)/root-2.key"
    let nextKey: PublicKey
    if !KeyName.isPath(nextKeyFile) || nextKeyFile.hasSuffix(".pub") {
      nextKey = try existingOrNewKey(nextKeyFile)
    } else if Files.exists(nextKeyFile) {
      // The user may have made this key beforehand.
      let found = try showKey(nextKeyFile).key
      if mark.has(found.hex) { _ = try ownKey(at: nextKeyFile) }
      nextKey = found
    } else {
      nextKey = try ownKey(at: nextKeyFile)
    }
    let (fresh, nextRoot) = try make(key, nextKey)
    if let left {
      guard left.name == fresh.name, left.zones == fresh.zones, left.root == fresh.root,
        left.nextRoot == fresh.nextRoot
      else { throw exists }
    } else {
      try NextRootKey.write(nextRoot, besides: nextKeyFile)
      try mark.add(fresh.id.hex)
      try TextFile.write(fresh.bytes, to: genesisFile)
    }
    let genesis = left ?? fresh
    var context = context
    context.clusterSet = genesis.name
    context.genesis = Self.absolute(genesisFile)
    context.key = Self.absolute(key: keyFile)
    context.peer = try namedByFlag()?.description ?? context.peer
    try context.save()
    mark.remove()
    return ClusterSetReport(
      id: genesis.id, name: genesis.name, rootKeys: genesis.root.keys,
      rootThreshold: genesis.root.threshold, keyFile: keyFile, nextKeyFile: nextKeyFile,
      genesisFile: genesisFile, contextFile: context.path)
  }

  /// Returns the key that an interrupted run has written to a file; `nil` for any other file.
  ///
  /// - Throws: `AdminError` if the passphrase does not unlock the key.
  private func resumedKey(
    at path: String, _ mark: UnfinishedInit, isEncrypted: Bool
  ) throws(AdminError) -> PublicKey? {
    guard Files.exists(path), let found = try? showKey(path), mark.has(found.key.hex),
      found.isEncrypted == isEncrypted
    else { return nil }
    note("continuing an interrupted run, with its key \(path)")
    if isEncrypted { _ = try unlock(found.file) }
    return found.key
  }

  public func makeKey(at path: String, isEncrypted: Bool) throws(AdminError) -> KeyReport {
    try store(SigningKey(), at: path, isEncrypted: isEncrypted)
  }

  private func store(
    _ key: SigningKey, at path: String, isEncrypted: Bool
  ) throws(AdminError) -> KeyReport {
    if Files.exists(path) {
      throw AdminError(.failed, "\(path): the file exists already; it is not overwritten")
    }
    let passphrase = isEncrypted ? try self.passphrase.new(for: path) : nil
    do throws(KeyFileError) {
      try KeyFile.write(key, to: path, passphrase: passphrase)
    } catch {
      throw AdminError.from(error)
    }
    return KeyReport(file: path, key: key.publicKey, isEncrypted: isEncrypted)
  }

  public func showKey(_ path: String?) throws(AdminError) -> KeyReport {
    let path = if let path { expanded(path) } else { try keyPath() }
    switch try KeyName(path) {
    case .file: break
    case .ssh: return KeyReport(file: path, key: try .named(path), isEncrypted: false)
    case .fingerprint:
      return KeyReport(file: path, key: try unlock(path).publicKey, isEncrypted: false)
    }
    do throws(KeyFileError) {
      let file = try KeyFile.ofAdmin(path)
      return KeyReport(file: path, key: file.publicKey, isEncrypted: file.isEncrypted)
    } catch {
      throw AdminError.from(error)
    }
  }

  /// Writes the peer, key and CA that flags name into the context.
  public func saveContext() throws(AdminError) {
    var context = context
    if let peer = try namedByFlag() { context.peer = peer.description }
    if let key = options.key { context.key = Self.absolute(key: try showKey(key).file) }
    if let ca = options.ca { context.ca = Self.absolute(ca) }
    try context.save()
  }

  static func absolute(key: String) -> String { KeyName.isPath(key) ? absolute(key) : key }

  static func absolute(_ path: String) -> String {
    path.hasPrefix("/") ? path : "\(TextFile.currentDirectory)/\(path)"
  }
}
