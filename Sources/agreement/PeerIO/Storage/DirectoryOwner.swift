internal import Glibc
internal import POSIX

/// The user whose data directory root works in. A file that root left there would keep that user's daemon from
/// starting: systemd changes the owner of the files only if that of the directory is wrong (systemd.exec(5),
/// `StateDirectory=`).
///
/// That user can put links into the directory, so nothing here follows one.
struct DirectoryOwner {
  private let directory: String
  private let user: uid_t
  private let group: gid_t

  /// `O_PATH` and `AT_EMPTY_PATH` of open(2) and fchownat(2), which Glibc shows only with `_GNU_SOURCE`.
  private static let pathOnly: Int32 = 0o10000000
  private static let emptyPath: Int32 = 0x1000

  /// Returns `nil` unless this process is root and the directory is another user's.
  init?(_ directory: String) {
    var status = stat()
    guard geteuid() == 0, stat(directory, &status) == 0, status.st_uid != 0 else { return nil }
    self.directory = directory
    user = status.st_uid
    group = status.st_gid
  }

  /// Whether a file in the directory is this user's.
  func owns(_ name: String) -> Bool {
    var status = stat()
    return lstat("\(directory)/\(name)", &status) == 0 && status.st_uid == user
  }

  /// Gives the user a regular file of root that has no other name.
  func give(_ name: String) {
    // Closing another kind of descriptor would end SQLite's locks on the file (fcntl(2)).
    let file = open("\(directory)/\(name)", Self.pathOnly | O_NOFOLLOW | O_CLOEXEC)
    guard file >= 0 else { return }
    defer { close(file) }
    guard Self.plainFile(file)?.st_uid == 0 else { return }
    _ = fchownat(file, "", user, group, Self.emptyPath)
  }

  /// As `Files.protect`, for a regular file that has no other name.
  func protect(_ name: String) -> UInt32? {
    let file = open("\(directory)/\(name)", O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
    guard file >= 0 else { return nil }
    defer { close(file) }
    guard Self.plainFile(file) != nil, let stamp = FileStamp(open: file), stamp.isExposed,
      fchmod(file, 0o600) == 0
    else { return nil }
    return stamp.mode
  }

  /// Copies a regular file of the directory to a new path, if there is one.
  func copy(_ name: String, to target: String) throws(SystemError) {
    let source = open("\(directory)/\(name)", O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
    guard source >= 0 else { return }
    defer { close(source) }
    guard Self.plainFile(source) != nil else { return }
    try Self.copy(source, to: target, user: 0, group: getegid())
  }

  /// Copies a file into the directory, as this user's. It is on disk when this returns.
  func receive(_ path: String, as name: String) throws(SystemError) {
    let source = open(path, O_RDONLY | O_CLOEXEC)
    guard source >= 0 else { throw .reading(path) }
    defer { close(source) }
    try Files.remove("\(directory)/\(name)")
    try Self.copy(source, to: "\(directory)/\(name)", user: user, group: group)
  }

  /// Returns the status of an open file if it is a regular one with one name.
  private static func plainFile(_ file: Int32) -> stat? {
    var status = stat()
    guard fstat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_nlink == 1
    else { return nil }
    return status
  }

  private static func copy(
    _ source: Int32, to path: String, user: uid_t, group: gid_t
  ) throws(SystemError) {
    // `O_EXCL` follows no link.
    let target = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard target >= 0 else { throw .writing(path) }
    defer { close(target) }
    guard fchown(target, user, group) == 0 else { throw .writing(path) }
    var buffer = [UInt8](repeating: 0, count: 1 << 20)
    while true {
      let count = buffer.withUnsafeMutableBytes { read(source, $0.baseAddress, $0.count) }
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw .writing(path) }
      if count == 0 { break }
      try Files.write(Array(buffer[..<count]), to: target, path)
    }
    guard fsync(target) == 0 else { throw .writing(path) }
  }
}
