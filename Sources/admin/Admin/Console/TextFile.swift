internal import Base
internal import Glibc
internal import Host
internal import POSIX

/// `Files` for paths on the command line: `-` is standard input, pipes are fine, and errors address the user.
public enum TextFile {
  /// Room for a manifest of the greatest size that is parsed.
  public static let maximumBytes = YAMLDocument.maximumBytes

  /// Reads a file of at most `limit` bytes, or standard input if `path` is `-`.
  ///
  /// - Parameter isSecret: refused where others than the owner may read the file.
  /// - Throws: `AdminError` if the file is unreadable, too large or an exposed secret.
  public static func readBytes(
    _ path: String, limit: Int = maximumBytes, isSecret: Bool = false
  ) throws(AdminError) -> [UInt8] {
    let isInput = path == "-"
    let file = isInput ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else {
      throw .usage("\(path): cannot read the file: \(SystemError.last.reason)")
    }
    defer { if !isInput { close(file) } }
    // No other user can read a pipe (`<(pass show ...)`).
    if isSecret, FileStamp(open: file)?.isExposed == true {
      throw AdminError(
        .failed, "\(path): other users can read this secret",
        fix: "Run: chmod 600 \(path.shellWord)")
    }
    do {
      return try Files.read(file, limit: limit, path)
    } catch {
      throw error.isTooLong
        ? .usage("\(path): the file is larger than \(limit) bytes")
        : .usage("\(path): cannot read the file: \(error.reason)")
    }
  }

  /// The same as text, which `TextInput` decodes.
  public static func read(
    _ path: String, limit: Int = maximumBytes, isSecret: Bool = false
  ) throws(AdminError) -> String {
    try decode(try readBytes(path, limit: limit, isSecret: isSecret), of: path)
  }

  static func decode(_ bytes: [UInt8], of path: String) throws(AdminError) -> String {
    do {
      return try TextInput.decode(bytes, file: path == "-" ? "standard input" : path)
    } catch {
      throw .usage("\(error)")
    }
  }

  /// Whole or not at all, mode 0600. An existing file is an error unless `replacing`. Where `path` is a
  /// symbolic link the link stays, and a device or a pipe is written into.
  public static func write(
    _ bytes: [UInt8], to path: String, replacing: Bool = false
  ) throws(AdminError) {
    if !replacing { try checkIsNew(path) }
    do throws(SystemError) {
      if try Files.write(bytes, toDevice: path) { return }
      try Files.replace(try target(of: path), with: bytes)
    } catch {
      throw AdminError(.failed, "\(path): cannot write the file: \(error.reason)")
    }
  }

  /// Where symbolic links lead.
  private static func target(of path: String) throws(SystemError) -> String {
    guard let pointer = realpath(path, nil) else {
      let error = SystemError.last
      guard error.isMissing, !Files.exists(path) else { throw error }
      return path
    }
    defer { free(pointer) }
    return String(cString: pointer)
  }

  /// Throws `AdminError` if the file exists. Call this before work that would be lost if the file could not be written.
  public static func checkIsNew(_ path: String) throws(AdminError) {
    guard Files.exists(path) else { return }
    throw AdminError(.failed, "\(path): the file exists already; it is not overwritten")
  }

  /// Throws unless a new file can be created at `path`. Call it before a change whose result goes there.
  public static func checkCanCreate(_ path: String) throws(AdminError) {
    try checkIsNew(path)
    guard access(Files.directory(of: path), W_OK) != 0 else { return }
    throw AdminError(
      .failed, "\(SystemError("cannot create \(path)"))", fix: "Nothing was changed.")
  }

  static var currentDirectory: String {
    guard let pointer = getcwd(nil, 0) else { return "." }
    defer { free(pointer) }
    return String(cString: pointer)
  }

  /// Creates a directory and its parents with mode 0700.
  ///
  /// - Throws: `AdminError` if a directory cannot be created.
  public static func makeDirectory(_ path: String) throws(AdminError) {
    do {
      try Files.makeDirectory(path, mode: 0o700)
    } catch {
      throw AdminError(.failed, "\(error)")
    }
  }
}
