internal import Base
internal import Foundation
internal import Identity
internal import Logging
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication

/// `identity.json` in the data directory: what makes this peer the one that it is. With it the peer needs
/// no new token after it has lost its store, its key file or its CA. Kubernetes keeps the same text in a
/// Secret.
enum IdentityFile {
  static let name = DataFiles.identity

  private static func path(_ directory: String) -> String { "\(directory)/\(name)" }

  static func read(in directory: String) throws -> IdentityBundle {
    try IdentityBundle(json: Files.read(path(directory), limit: IdentityBundle.limit).bytes)
  }

  // MARK: Before the peer starts

  /// Restores the missing identity files of a data directory.
  ///
  /// - Parameter hasDamagedRows: the store may have lost this peer's grants, or the addresses of other peers.
  static func restore(to store: ChangesetStore, hasDamagedRows: Bool = false, logger: Logger) throws
  {
    let bundle: IdentityBundle
    do {
      bundle = try read(in: store.directory)
    } catch {
      if (error as? SystemError)?.isMissing != true {
        logger.warning("identity file not usable", metadata: ["error": "\(error)"])
      }
      return
    }
    guard let own = try? KeyFile(parsing: bundle.key, path: name).unlock().publicKey,
      try restoreKeys(of: bundle, own, in: store.directory, logger),
      try isLost(bundle, in: store, hasDamagedRows)
    else { return }
    do {
      try bundle.restore(to: store, now: SystemClock.now)
      logger.notice("identity restored from file", metadata: ["cluster": "\(bundle.cluster)"])
    } catch let error where error is IdentityBundle.Damaged || error is WireError {
      logger.error("identity file not usable", metadata: ["error": "\(error)"])
    }
  }

  /// Restores `peer.key` and `ca.pem` where they are missing or damaged.
  ///
  /// - Returns: `false` if the directory has the key of another peer.
  private static func restoreKeys(
    of bundle: IdentityBundle, _ own: PublicKey, in directory: String, _ logger: Logger
  ) throws -> Bool {
    let (key, authority) = ("\(directory)/peer.key", "\(directory)/ca.pem")
    do throws(KeyFileError) {
      guard try KeyFile(reading: key).unlock().publicKey == own else { return false }
    } catch {
      guard error.isDamage else { throw error }
      try restore(bundle.key, to: key)
      logger.warning("peer key restored from file", metadata: ["error": "\(error)"])
    }
    if !isAuthority(
      (try? Files.read(authority, limit: IdentityBundle.fileLimit))?.bytes ?? []),
      isAuthority(bundle.authority)
    {
      try restore(bundle.authority, to: authority)
      logger.warning("cluster CA restored from file")
    }
    return true
  }

  static func restore(_ bytes: [UInt8], to path: String) throws(StorageError) {
    do throws(SystemError) {
      try Files.replace(path, with: bytes)
    } catch {
      throw StorageError(error, at: path)
    }
  }

  private static func isAuthority(_ pem: [UInt8]) -> Bool {
    (try? ClusterCA(pem: String(decoding: pem, as: UTF8.self), path: name)) != nil
  }

  /// Whether the store does not know which peer it belongs to. After `starling restore` the backup is right.
  private static func isLost(
    _ bundle: IdentityBundle, in store: ChangesetStore, _ hasDamagedRows: Bool
  ) throws -> Bool {
    if store.wasSalvaged { return true }
    guard let genesis = try store.value(PeerIdentity.genesisKey),
      let cluster = try store.value(PeerIdentity.clusterKey)
    else { return true }
    let isSame = genesis == bundle.genesis && cluster == Array(bundle.cluster.utf8)
    return try isSame ? hasDamagedRows : store.restoredMilliseconds() == nil
  }

  // MARK: While the peer runs

  /// Writes the file unless it has the peer's present identity already.
  static func update(_ engine: PeerEngine, seeds: [String], logger: Logger) async {
    let (identity, store) = (engine.identity, engine.store)
    do {
      let secrets = try IdentityBundle.Secrets(store)
      let known = try? Files.read(path(store.directory), limit: IdentityBundle.limit).bytes
      let json = try await engine.read { peer -> [UInt8] in
        let bundle = IdentityBundle(identity, peer, secrets, seeds: seeds)
        guard !peer.isJoining, let known else { return bundle.json }
        // A damaged store may have lost the grant.
        guard identity.hasGrant(in: peer.state) else { return known }
        return peer.isBare ? bundle.keepingOthers(of: known).json : bundle.json
      }
      guard json != known else { return }
      try Files.replace(path(store.directory), with: json)
      store.handOverFiles()
    } catch {
      logger.warning("identity file not written", metadata: ["error": "\(error)"])
    }
  }
}

enum PeerStore {
  /// Opens the store of a peer that is about to start, logs what was wrong with it, and restores the peer's
  /// identity where that is lost.
  static func open(
    _ configuration: DaemonConfiguration, logger: Logger
  ) throws -> ChangesetStore {
    let store = try ChangesetStore(
      directory: configuration.dataDir, maximumBytes: configuration.limits.storeBytes)
    defer { store.handOverFiles() }
    for finding in store.findings { logger.warning("\(finding)") }
    // On Kubernetes the store is opened again before the state is loaded.
    if store.wasSalvaged { try store.markDamaged() }
    try IdentityFile.restore(to: store, logger: logger)
    return store
  }
}

extension PeerHost {
  /// Loads the state. If rows are damaged, the identity file first returns what the peer needs to reach the others.
  func loadState(of identity: PeerIdentity, now: Now) throws -> StateLoading.Loaded {
    func load() throws -> StateLoading.Loaded {
      try StateLoading.load(
        from: store, genesis: identity.genesis, cluster: identity.cluster, now: now)
    }
    var loaded = try load()
    guard loaded.isDamaged || !loaded.report.unverified.isEmpty else { return loaded }
    let isDamaged = loaded.isDamaged
    do {
      // `PeerStore.open` has done that for a salvage.
      if !store.wasSalvaged || loaded.lost > 0 || !loaded.report.unverified.isEmpty {
        try IdentityFile.restore(to: store, hasDamagedRows: true, logger: logger)
        loaded = try load()
      }
    } catch StorageError.diskFull {
      logger.warning("identity not restored from file", metadata: ["error": "the disk is full"])
    }
    if isDamaged, hasLostPeers(identity, in: loaded.state) { loaded.missing = .all }
    try store.whereThereIsRoom { () throws(StorageError) in
      try store.setValue(loaded.missing.map { Array($0.rawValue.utf8) }, for: StoreMeta.missing)
      try store.setValue(nil, for: StoreMeta.salvaged)
    }
    return loaded
  }

  /// A peer that has lost the admission of all others would confirm its damaged state by itself, and remove their services.
  private func hasLostPeers(_ identity: PeerIdentity, in state: ReplicatedState) -> Bool {
    guard state.admittedPeers.keys.allSatisfy({ $0 == identity.key.publicKey }),
      let bundle = try? IdentityFile.read(in: store.directory)
    else { return false }
    return bundle.hasOthers && bundle.genesis == identity.genesis.bytes
  }

  /// Keeps the identity file up to date until the peer leaves. A peer that comes back without its store finds
  /// the others by the addresses in the file.
  func keepIdentity(_ engine: PeerEngine) async {
    await IdentityFile.update(engine, seeds: engine.seeds, logger: logger)
    Task { [logger] in
      for await _ in engine.peerChanges.stream {
        await IdentityFile.update(engine, seeds: engine.seeds, logger: logger)
      }
    }
  }
}
