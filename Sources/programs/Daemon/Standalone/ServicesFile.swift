internal import API
internal import Base
internal import Foundation
internal import Host
internal import POSIX
internal import PeerIO
internal import Slices

/// The services file of a standalone cluster, read again whenever it was replaced or written.
///
/// What was read last stays in force while the file is missing, empty, half written or not valid, also after a restart.
struct ServicesFile: Sendable {
  let path: String
  /// Of the last read.
  private var seen: FileStamp?
  /// The file behind `path`, which may be a symbolic link.
  private var target: URL?
  /// Written in place and not read yet, with the looks that found it unchanged.
  private var pending: (stamp: FileStamp, looks: Int)?
  private var isMissing = false
  private let writers = WriterWatch()

  struct Content: Sendable {
    var services: LocalServices
    /// Entries that are not in force as they are written.
    var problems: [LocatedError]
    /// Entries that are in force, but may not say what their writer meant.
    var warnings: [LocatedError]
    /// A valid file with `services`, for the next start.
    var text: [UInt8]
  }

  /// Where the text of the last valid file is in the store.
  static let storeName = "services"
  /// A file that is written in place is read once its writer has paused for this many looks.
  private static let pause = 3
  /// The pause, in looks, after which a file is read although its writer keeps it open.
  private static let openPause = 300

  init(path: String) {
    self.path = path
  }

  /// Blocks until the next look is due: soon after a change in the file's folder, and otherwise after a second, for the
  /// changes that cause no event there.
  func waitForNextLook() {
    usleep(100_000)
    if pending == nil { writers.wait(milliseconds: 900) }
  }

  /// The content, if it changed since the last call. Throws an error of the whole file, once.
  mutating func readIfChanged(keeping old: LocalServices) throws(LocatedError) -> Content? {
    // A ConfigMap's file is a link that stays, to a file that is replaced.
    let stamp = FileStamp(path)
    let target = (stamp == seen ? target : nil) ?? URL(filePath: path).resolvingSymlinksInPath()
    self.target = target
    let hasWriter = writers.hasWriter(target)
    defer { isMissing = stamp == nil }
    guard let stamp else {
      // A host that has no services needs no file.
      guard !isMissing, seen != nil || old != LocalServices() else { return nil }
      seen = nil
      throw LocatedError(file: path, reason: "is gone or cannot be read")
    }
    guard stamp != seen, isFinished(stamp, hasWriter: hasWriter) else { return nil }
    let before = exchange(&seen, with: stamp)
    let content: Files.Content
    do throws(SystemError) {
      content = try Files.read(path, limit: YAMLDocument.maximumBytes)
    } catch {
      throw LocatedError(
        file: path,
        reason: error.isTooLong
          ? "is larger than \(YAMLDocument.maximumBytes) bytes" : "cannot be read: \(error.reason)")
    }
    guard content.isRegular else { throw LocatedError(file: path, reason: "is not a regular file") }
    // A new file is empty and has no writer yet. Its first half can arrive between the look and the read.
    guard FileStamp(path) == stamp, hasWriter || !writers.hasWriter(target) else {
      seen = before
      return nil
    }
    return try Self.read(content.bytes, file: path, keeping: old)
  }

  private mutating func isFinished(_ stamp: FileStamp, hasWriter: Bool) -> Bool {
    guard hasWriter || seen?.inode == stamp.inode else { return true }
    let looks = pending?.stamp == stamp ? (pending?.looks ?? 0) + 1 : 0
    pending = looks < (hasWriter ? Self.openPause : Self.pause) ? (stamp, looks) : nil
    return pending == nil
  }

  static func read(
    _ text: [UInt8], file: String, keeping old: LocalServices
  ) throws(LocatedError) -> Content {
    let document = try YAMLDocument.parse(bytes: text, file: file)
    var problems: [FieldError] = []
    do throws(ManifestError) {
      let services = try LocalServices(document.value, keeping: old, &problems)
      let valid = problems.isEmpty ? nil : try? JSONEncoder().encode(services.document)
      return Content(
        services: services,
        problems: problems.map { document.error($0.path, $0.reason, allowed: $0.allowed) },
        warnings: LocalServices.emptyFields(in: document.value).map {
          document.error($0.path, $0.reason)
        },
        text: valid.map { [UInt8]($0) } ?? text)
    } catch {
      let first = error.errors.first ?? FieldError(path: "", reason: "is not valid")
      throw document.error(first.path, first.reason, allowed: first.allowed)
    }
  }

  /// What was in force before the start.
  func remembered(in store: ChangesetStore) -> LocalServices {
    guard let text = try? store.value(Self.storeName).flatMap({ $0 }) else {
      return LocalServices()
    }
    return Self.restore(text)
  }

  /// Reads `Content.text` of this or an earlier release.
  static func restore(_ text: [UInt8]) -> LocalServices {
    // JSON spells out every default, so it can exceed the limits that the file kept.
    let document =
      (try? YAMLDocument.parse(bytes: text, file: storeName).value)
      ?? (try? JSONDecoder().decode(Value.self, from: Data(text)))
      ?? (try? YAMLDocument.parse(String(decoding: text, as: UTF8.self), file: storeName).value)
    var problems: [FieldError] = []
    let services = try? LocalServices(
      asAccepted(document ?? .null), keeping: LocalServices(), &problems)
    return services ?? LocalServices()
  }

  /// Earlier releases read an empty field as an absent one, and a port with leading zeros as a decimal number.
  private static func asAccepted(_ value: Value) -> Value {
    if let items = value.list { return .list(items.map(asAccepted)) }
    guard let fields = value.fields else { return value }
    var kept: [String: Value] = [:]
    for field in fields where field.value != .null {
      let isPort = field.name == "port" || field.name == "targetPort"
      let number = isPort ? field.value.string.flatMap { Int64($0) } : nil
      kept[field.name] = number.map(Value.integer) ?? asAccepted(field.value)
    }
    return .map(fields: kept)
  }
}
