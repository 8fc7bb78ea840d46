internal import Host
internal import Logging
internal import POSIX
internal import PeerIO
internal import Slices

/// `starlingd --remove`.
public enum HostRemoval {
  /// Takes back all that a peer has changed in this host's network. Its data stays.
  ///
  /// - Throws: `StorageError.inUse` while the peer runs.
  public static func run(_ configuration: DaemonConfiguration) async throws {
    let directory = configuration.dataDir
    let lock = Files.exists("\(directory)/lock") ? try DirectoryLock(directory: directory) : nil
    defer { lock?.release() }
    try await HostKeeper(dataDirectory: directory, logger: Logger(label: "starlingd")).remove()
    try await CommandRunner.run("nft", ["-f", "-"], input: NodeRules.removal)
  }
}
