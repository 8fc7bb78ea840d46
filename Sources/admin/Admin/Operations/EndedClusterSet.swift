internal import Base
internal import POSIX
internal import Replication

/// A ClusterSet whose last peer is gone must not start again from its genesis: revoked and replaced keys would be valid.
extension AdminSession {
  /// Renames the context file, and leaves the keys where they are. Returns the new path.
  package func retireContext() throws -> String? {
    guard let genesis = try genesis(), Files.exists(context.path) else { return nil }
    let path = retiredContext(of: genesis)
    try Files.replace(path, with: try Files.read(context.path).bytes, mode: 0o600)
    try Files.remove(context.path)
    return path
  }

  /// The directory for the keys of a new ClusterSet, beside those of retired ones.
  package var directoryForKeys: String {
    var (directory, seen) = (context.folder, Set<Digest>())
    while let genesis = try? ClusterSetMaker.read("\(directory)/genesis"),
      Files.exists(retiredContext(of: genesis)), seen.insert(genesis.id).inserted
    {
      directory = "\(context.folder)/after-\(genesis.id.short)"
    }
    return directory
  }

  private func retiredContext(of genesis: Genesis) -> String {
    "\(context.folder)/ended-\(genesis.id.short).yaml"
  }
}
