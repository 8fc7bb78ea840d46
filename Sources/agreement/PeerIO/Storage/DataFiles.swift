internal import Foundation
package import POSIX

/// The files of a peer's data directory. They are for their owner alone, regardless of the mode of the
/// directory is: systemd makes it readable for all, and a Kubernetes volume writable for its group.
package enum DataFiles {
  /// See `IdentityFile`.
  package static let identity = "identity.json"
  /// See `CommandedServices`.
  package static let commandedServices = "commanded-services.json"

  /// How the names of the daemon's own files begin.
  private static let prefixes = [
    StoreSchema.fileName, "store.key", "peer.key", "ca.pem", identity, "gateway-key",
    commandedServices, "lock",
  ]

  /// Returns true for the name of one of those files, or of a copy of it.
  package static func isOwn(_ name: String) -> Bool { prefixes.contains(where: name.hasPrefix) }

  struct Exposure: Sendable {
    /// Files that had rights for others, with their modes; sorted.
    var files: [(name: String, mode: UInt32)] = []
    /// Every user of this machine may look into the directory.
    var isDirectoryOpen = false

    /// Whether every user of this machine could read a file.
    func isPublic(_ name: String) -> Bool {
      isDirectoryOpen && files.contains { $0.name == name && $0.mode & 0o004 != 0 }
    }

    /// `nil` if no file had rights for others.
    var sentence: String? {
      guard !files.isEmpty else { return nil }
      let list = files.map { "\($0.name) (0\(String($0.mode, radix: 8)))" }
      return "other users had access to \(list.joined(separator: ", ")); the mode is now 0600"
    }
  }

  /// Takes away the rights of others on the daemon's files, and removes temporary files that a killed
  /// daemon left.
  static func protect(_ directory: String) -> Exposure {
    let manager = FileManager.default
    let owner = DirectoryOwner(directory)
    var exposure = Exposure()
    exposure.isDirectoryOpen = (FileStamp(directory)?.mode ?? 0) & 0o001 != 0
    for name in ((try? manager.contentsOfDirectory(atPath: directory)) ?? []).sorted()
    where prefixes.contains(where: { name.hasPrefix($0) }) {
      let path = "\(directory)/\(name)"
      if isTemporary(name) {
        try? manager.removeItem(atPath: path)
      } else if FileStamp(path)?.isRegular == true,
        let mode = owner.map({ $0.protect(name) }) ?? (try? Files.protect(path))
      {
        exposure.files.append((name, mode))
      }
    }
    return exposure
  }

  /// Renames a file to `PATH.REASON`, or to `PATH.REASON-2` and so on, so that no earlier one is lost.
  ///
  /// - Returns: the new path; `nil` if the file is missing.
  package static func setAside(_ path: String, as reason: String) throws(SystemError) -> String? {
    guard Files.exists(path) else { return nil }
    var (kept, count): (String, Int) = ("\(path).\(reason)", 1)
    while Files.exists(kept) {
      count += 1
      kept = "\(path).\(reason)-\(count)"
    }
    guard rename(path, kept) == 0 else { throw SystemError("cannot rename \(path)") }
    return kept
  }

  /// Returns the user whose peer lives in a directory, if this process is root and that user is not. A peer whose key
  /// is root's stays root's, also in another user's directory.
  static func otherUser(of directory: String) -> DirectoryOwner? {
    DirectoryOwner(directory).flatMap { $0.owns("peer.key") ? $0 : nil }
  }

  /// Gives that user the daemon's files that root has made.
  static func handOver(_ directory: String, to owner: DirectoryOwner?) {
    guard let owner else { return }
    for name in (try? Files.names(in: directory)) ?? []
    where prefixes.contains(where: { name.hasPrefix($0) }) {
      owner.give(name)
    }
  }

  /// `peer.key.0123456789ab.new`. Earlier builds wrote up to 16 digits.
  private static func isTemporary(_ name: String) -> Bool {
    let parts = name.split(separator: ".")
    return parts.count > 2 && parts.last == "new"
      && (12...16).contains(parts[parts.count - 2].count)
      && parts[parts.count - 2].allSatisfy(\.isHexDigit)
  }
}
