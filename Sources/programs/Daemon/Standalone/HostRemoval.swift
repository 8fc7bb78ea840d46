public import Base
internal import Glibc
internal import Host
internal import Identity
internal import Logging
internal import POSIX
internal import PeerIO
internal import Replication
internal import Wire

/// `starlingd --remove`.
public enum HostRemoval {
  public enum Refusal: Error, Equatable, CustomStringConvertible {
    case notPermitted
    case inUse(device: String)

    public var description: String {
      switch self {
      case .notPermitted: "--remove changes the host's network; run it as root"
      case .inUse(let device): "a peer or a gateway still serves \(device); stop it first"
      }
    }
  }

  /// Takes back all that a peer has changed in this host's network. Its data stays.
  ///
  /// - Returns: a line for each thing that was taken back.
  /// - Throws: `StorageError.inUse` or `Refusal` while the peer runs.
  public static func run(_ configuration: DaemonConfiguration) async throws -> String {
    let tables: [String]
    do throws(SystemError) {
      tables = try HostKernel.tables()
    } catch {
      throw error.code == EPERM ? Refusal.notPermitted : error as any Error
    }
    let directory = configuration.dataDir
    let lock = Files.exists("\(directory)/lock") ? try DirectoryLock(directory: directory) : nil
    defer { lock?.release() }
    if let device = try HostKernel.sliceDevices().first { throw Refusal.inUse(device: device) }
    let ranges = try HostKernel.guardedRanges()
    let keeper = HostKeeper(dataDirectory: directory, logger: Logger(label: "starlingd"))
    let settings = try await keeper.remove()
    try await CommandRunner.run("nft", ["-f", "-"], input: HostKeeper.removal)
    let lines =
      settings.map { "turned off net.\($0.split(separator: "/").joined(separator: "."))" }
      + ranges.sorted().map { "deleted the route and the routing rule for \($0)" }
      + tables.map { "deleted the nftables table \($0)" }
    return lines.isEmpty ? "nothing to undo" : lines.joined(separator: "\n")
  }

  /// Returns who the peer of a data directory is; `nil` if it has joined nothing.
  public static func identity(_ configuration: DaemonConfiguration) -> (
    cluster: String, clusterSet: Base.Digest, hasOthers: Bool
  )? {
    guard let bundle = try? IdentityFile.read(in: configuration.dataDir),
      let genesis = try? GenesisCodec.decode(bundle.genesis, crypto: .sodium)
    else { return nil }
    return (bundle.cluster, genesis.id, bundle.hasOthers)
  }

  /// Returns the paths of the peer's own files. The directory can hold others, such as an admin's keys.
  public static func dataFiles(_ configuration: DaemonConfiguration) -> [String] {
    let others = ["host.json", "primaries.json", "swept.json", "api.sock"]
    let names = ((try? Files.names(in: configuration.dataDir)) ?? []).filter { name in
      DataFiles.isOwn(name) || others.contains(where: name.hasPrefix)
    }
    return names.map { "\(configuration.dataDir)/\($0)" }
  }

  /// Deletes the files of a stopped peer, and its directory if that is empty then.
  public static func deleteData(_ configuration: DaemonConfiguration) throws {
    for file in dataFiles(configuration) { try Files.remove(file) }
    // With `DynamicUser=`, systemd makes the directory a link into /var/lib/private (systemd.exec(5)).
    guard let target = realpath(configuration.dataDir, nil) else { return }
    defer { free(target) }
    if rmdir(target) == 0 { unlink(configuration.dataDir) }
  }

  /// Renames a file so that no earlier copy is lost, and returns its new path.
  public static func setAside(_ path: String) throws -> String? {
    try DataFiles.setAside(path, as: "saved")
  }
}
