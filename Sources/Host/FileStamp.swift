internal import Glibc

/// Tells cheaply whether a file has changed. `FileManager` would also look up the names of its owner and group.
package struct FileStamp: Equatable, Sendable {
  package let inode: UInt64
  private let size: Int
  /// Seconds since 1970.
  package let modified: Double

  /// Follows symbolic links; `nil` if the file does not exist.
  package init?(_ path: String) {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    (inode, size) = (UInt64(status.st_ino), Int(status.st_size))
    modified = Double(status.st_mtim.tv_sec) + Double(status.st_mtim.tv_nsec) / 1e9
  }
}
