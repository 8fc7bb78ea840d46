internal import Base
internal import Host
internal import Identity
public import Logging
internal import PeerIO
internal import Wire

/// Gives a new peer the key of a founding token, before it would make one of its own.
public enum FoundingKey {
  /// Does nothing for a peer that has joined, or whose cluster has another peer. `PeerHost` reports an unreadable token.
  public static func install(_ configuration: DaemonConfiguration, logger: Logger) async throws {
    let text =
      configuration.joinTokenFile.map { try? TextInput.read($0, limit: YAMLDocument.maximumBytes) }
      ?? configuration.joinToken
    guard let token = text.flatMap({ try? JoinToken.list($0) })?.first, token.kind == .founding,
      let key = SigningKey(seed: token.privateKey)
    else { return }
    let store = try PeerStore.open(configuration, logger: logger)
    defer { store.close() }
    guard try store.value(PeerIdentity.genesisKey) == nil,
      case .alone = await IdentityVault.findSibling(configuration, of: token, logger: logger)
    else { return }
    try KeyFile.write(key, to: "\(store.directory)/peer.key", passphrase: nil, replacing: true)
  }
}
