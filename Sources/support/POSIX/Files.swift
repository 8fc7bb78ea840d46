internal import Base
internal import Glibc

/// Reads files up to a limit, and replaces them whole or not at all. Each error names the path.
public enum Files {
  public struct Content: Sendable {
    public var bytes: [UInt8]
    /// The permission bits.
    public var mode: UInt32
    public var isRegular: Bool

    /// Whether other users than the owner may read or write the file.
    public var isExposed: Bool { mode & 0o077 != 0 }
  }

  // MARK: Reading

  /// Reads a regular file. A directory, a device or a pipe has no bytes.
  ///
  /// - Throws: `SystemError`, with `EFBIG` if the file exceeds `limit` bytes.
  public static func read(_ path: String, limit: Int = 32 << 20) throws(SystemError) -> Content {
    let file = try Descriptor(reading: path)
    guard let stamp = FileStamp(open: file.number) else { throw .reading(path) }
    guard stamp.isRegular else { return Content(bytes: [], mode: stamp.mode, isRegular: false) }
    guard stamp.size <= limit else { throw SystemError("cannot read \(path)", EFBIG) }
    let bytes = try read(file.number, limit: limit, path, expecting: stamp.size)
    return Content(bytes: bytes, mode: stamp.mode, isRegular: true)
  }

  /// Reads an open file, pipe or socket to its end.
  ///
  /// - Parameter size: bytes to allocate at once. Files in `/proc` state no size, and others may grow.
  /// - Throws: `SystemError`, with `EFBIG` if more than `limit` bytes arrive.
  public static func read(
    _ file: Int32, limit: Int, _ name: String, expecting size: Int = 0
  ) throws(SystemError) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: max(size + 1, 4096))
    var count = 0
    while true {
      if count == bytes.count {
        bytes += [UInt8](repeating: 0, count: min(count - 1, limit - count) + 1)
      }
      let new = bytes.withUnsafeMutableBytes { buffer in
        Glibc.read(file, buffer.baseAddress.map { $0 + count }, buffer.count - count)
      }
      if new < 0, errno == EINTR { continue }
      guard new >= 0 else { throw .reading(name) }
      if new == 0 { break }
      count += new
      guard count <= limit else { throw SystemError("cannot read \(name)", EFBIG) }
    }
    bytes.removeLast(bytes.count - count)
    return bytes
  }

  public static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

  // MARK: Writing

  /// Replaces a file atomically. The file is on disk, under its name, before this returns.
  ///
  /// - Parameter isOnlyWriter: the temporary file is `PATH.new`, so the next call removes what a crash left. Otherwise
  ///   its name has 12 random hex digits before `.new`, and several processes may write at once.
  public static func replace(
    _ path: String, with bytes: [UInt8], mode: UInt32 = 0o600, isOnlyWriter: Bool = false
  ) throws(SystemError) {
    let random = String(UInt64.random(in: 1 << 44..<1 << 48), radix: 16)
    let temporary = isOnlyWriter ? "\(path).new" : "\(path).\(random).new"
    if isOnlyWriter { try remove(temporary) }
    // Others may write to the directory: `O_EXCL` follows no link of theirs.
    let file = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
    guard file >= 0 else { throw .writing(path) }
    do throws(SystemError) {
      defer { close(file) }
      try write(bytes, to: file, path)
      guard fsync(file) == 0, rename(temporary, path) == 0 else { throw .writing(path) }
    } catch {
      unlink(temporary)
      throw error
    }
    try syncDirectory(of: path)
  }

  /// Writes into a device, a terminal or a pipe, which `replace` would remove.
  ///
  /// - Returns: `false` if `path` names none; nothing was written.
  public static func write(_ bytes: [UInt8], toDevice path: String) throws(SystemError) -> Bool {
    let file = open(path, O_WRONLY | O_CLOEXEC | O_NOCTTY)
    guard file >= 0 else {
      // A socket. Other errors are those of a file that is missing or may only be replaced.
      if errno == ENXIO { throw .writing(path) }
      return false
    }
    defer { close(file) }
    guard let stamp = FileStamp(open: file) else { throw .writing(path) }
    if !stamp.isRegular { try write(bytes, to: file, path) }
    return !stamp.isRegular
  }

  /// Writes all bytes to an open file, pipe or socket.
  public static func write(_ bytes: [UInt8], to file: Int32, _ name: String) throws(SystemError) {
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { throw .writing(name) }
      sent += count
    }
  }

  /// Writes one printable line to standard error.
  public static func complain(_ text: String, as program: String) {
    try? write(Array("\(program): \(text.printable())\n".utf8), to: STDERR_FILENO, "stderr")
  }

  /// Gives a regular file the mode 0600 if other users have rights to it.
  ///
  /// - Returns: the mode before; `nil` if nothing changed.
  public static func protect(_ path: String) throws(SystemError) -> UInt32? {
    let file = try Descriptor(reading: path)
    guard let stamp = FileStamp(open: file.number), stamp.isExposed else { return nil }
    guard fchmod(file.number, 0o600) == 0 else { throw .writing(path) }
    return stamp.mode
  }

  /// Removes a file, if it exists.
  public static func remove(_ path: String) throws(SystemError) {
    guard unlink(path) == 0 || errno == ENOENT else { throw SystemError("cannot remove \(path)") }
  }

  /// Sets the time of the last write to now.
  public static func touch(_ path: String) throws(SystemError) {
    guard utimensat(AT_FDCWD, path, nil, 0) == 0 else { throw .writing(path) }
  }

  // MARK: Directories

  /// Returns the directory that holds `path`: `/a` for `/a/b`, `.` for `b`.
  public static func directory(of path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
  }

  /// Creates a directory and its missing parents.
  public static func makeDirectory(_ path: String, mode: UInt32 = 0o755) throws(SystemError) {
    var made = path.hasPrefix("/") ? "/" : ""
    for part in path.split(separator: "/") {
      made += part
      guard mkdir(made, mode) == 0 || errno == EEXIST else {
        throw SystemError("cannot create \(made)")
      }
      made += "/"
    }
  }

  /// Lets all users read a file, or list and enter a directory.
  public static func share(_ path: String) throws(SystemError) {
    guard chmod(path, exists("\(path)/.") ? 0o755 : 0o644) == 0 else { throw .writing(path) }
  }

  /// Makes the creation or renaming of a file durable.
  public static func syncDirectory(of path: String) throws(SystemError) {
    let handle = open(directory(of: path), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard handle >= 0 else { throw .writing(path) }
    defer { close(handle) }
    // `EINVAL`: the file system cannot sync directories.
    guard fsync(handle) == 0 || errno == EINVAL else { throw .writing(path) }
  }

  /// Returns the names in a directory, ascending; none if it does not exist.
  public static func names(in directory: String) throws(SystemError) -> [String] {
    guard let handle = opendir(directory) else {
      if errno == ENOENT { return [] }
      throw .reading(directory)
    }
    defer { closedir(handle) }
    var out: [String] = []
    while let entry = readdir(handle) {
      let name = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
        pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
      }
      if name != ".", name != ".." { out.append(name) }
    }
    return out.sorted()
  }
}
