internal import Base
internal import Identity
package import POSIX

/// 32 random bytes in a private file.
package enum SecretKey {
  package static let bytes = 32

  /// Reads the key of a file, or makes one where the file is missing or holds something else.
  static func openOrCreate(_ path: String) throws(StorageError) -> [UInt8] {
    do throws(SystemError) {
      guard let content = try read(path) else {
        let made = Sodium.randomBytes(bytes)
        try Files.replace(path, with: made)
        return made
      }
      if !content.isExposed { return content.bytes }
    } catch {
      throw StorageError(error, at: path)
    }
    throw .unusable(
      path: path, reason: "other users can read this key; run: chmod 600 \(path.shellWord)")
  }

  /// `nil`: the file is missing or holds something else.
  package static func read(_ path: String) throws(SystemError) -> Files.Content? {
    do throws(SystemError) {
      let content = try Files.read(path, limit: bytes)
      return content.bytes.count == bytes ? content : nil
    } catch {
      guard error.isMissing || error.isTooLong else { throw error }
      return nil
    }
  }
}
