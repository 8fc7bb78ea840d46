internal import Foundation
internal import GRDB
internal import POSIX

/// The cluster whose store a backup or a data directory holds.
public struct BackupOwner: Equatable, Sendable {
  public let cluster: String
  private let genesis: [UInt8]

  private struct Identity: Decodable {
    let key: Data
    let genesis: Data
    let cluster: String
  }

  /// Returns `nil` if the backup cannot be read, or its peer had not joined.
  public init?(backup path: String) {
    var readOnly = Configuration()
    readOnly.readonly = true
    guard let queue = try? DatabaseQueue(path: path, configuration: readOnly) else { return nil }
    defer { try? queue.close() }
    guard let name = try? queue.inDatabase({ try StoreMeta.get(PeerIdentity.clusterKey, $0) }),
      let genesis = try? queue.inDatabase({ try StoreMeta.get(PeerIdentity.genesisKey, $0) })
    else { return nil }
    self.cluster = String(decoding: name, as: UTF8.self)
    self.genesis = genesis
  }

  /// Reads the identity file, because the store is usually damaged. Returns `nil` without a usable one, as after another
  /// peer's key was copied into the directory.
  public init?(directory: String) {
    guard let text = try? Files.read("\(directory)/\(DataFiles.identity)").bytes,
      let identity = try? JSONDecoder().decode(Identity.self, from: Data(text))
    else { return nil }
    if let key = try? Files.read("\(directory)/peer.key").bytes, key != [UInt8](identity.key) {
      return nil
    }
    cluster = identity.cluster
    genesis = [UInt8](identity.genesis)
  }

  public func sharesClusterSet(with other: BackupOwner) -> Bool { genesis == other.genesis }
}
