import API
import Admin
import Base
import Daemon
import Host
import POSIX

/// The configuration file of the package's peer, with the settings of a command line over it.
struct HostConfiguration {
  /// The options that a command sets. An empty list leaves an option as it is.
  struct Settings {
    /// One empty text removes the option.
    var advertise: [String] = []
    var nameServers: [String] = []

    var isEmpty: Bool { advertise.isEmpty && nameServers.isEmpty }
  }

  static let directory = "/etc/starling"
  static let file = "\(directory)/starlingd.yaml"

  /// The text on disk; `nil` without a file.
  let old: String?
  let text: String
  let document: JSON
  /// True if the file has nothing but what `Settings` can give.
  let isGenerated: Bool
  /// True if writing `text` loses comments or the layout.
  private let isEdited: Bool
  private let hasSettings: Bool

  /// - Parameter isNew: true to ignore the file on disk.
  init(_ settings: Settings = Settings(), isNew: Bool = false) throws {
    old = !isNew && Files.exists(Self.file) ? try TextFile.read(Self.file) : nil
    let stored = try old.map { JSON(try YAMLDocument.parse($0, file: Self.file).value) }
    var json = stored?.members == nil ? Self.standard : stored ?? Self.standard
    if !settings.advertise.isEmpty {
      json["advertise"] =
        settings.advertise == [""] ? nil : .array(settings.advertise.map(JSON.string))
    }
    if !settings.nameServers.isEmpty {
      var standalone = json["standalone"]?.members == nil ? .empty : json["standalone"] ?? .empty
      var dns =
        standalone["dns"]?.members == nil ? ["clients": "all"] : standalone["dns"] ?? JSON.empty
      dns["listen"] = .array(settings.nameServers.map(JSON.string))
      standalone["dns"] = dns
      json["standalone"] = standalone
    }
    document = json
    hasSettings = !settings.isEmpty
    text = json == stored ? old ?? "" : json.yaml
    isEdited = old != nil && old != stored?.yaml
    json["advertise"] = nil
    json["standalone"]?["dns"]?["listen"] = Self.standard.at("standalone", "dns", "listen")
    isGenerated = !isEdited && json == Self.standard
  }

  private static var standard: JSON {
    let dns: JSON = ["listen": ["127.0.0.1:53"], "clients": "all"]
    return [
      "platform": "standalone",
      "standalone": ["services": .string("\(directory)/services.yaml"), "dns": dns],
    ]
  }

  var isChanged: Bool { text != old }

  /// Whether a running peer may lack the settings. Without any, a peer that an admin has started keeps its own file.
  func needsRestart(_ peer: APIStatus) -> Bool {
    let isLater =
      (FileStamp(Self.file)?.modified ?? 0) * 1000 > Double(peer.startedAt.milliseconds + 1000)
    return hasSettings && (isChanged || isLater)
  }

  /// Returns the options as the peer reads them from `text`.
  func options() throws -> DaemonConfiguration {
    var loader = try ConfigurationLoader.reading("/dev/null", flags: [:], environment: [:])
    loader.file = try YAMLDocument.parse(text, file: Self.file)
    do {
      return try DaemonConfiguration(loader)
    } catch {
      throw AdminError.usage("\(lines: error.description)", fix: "Nothing was changed.")
    }
  }

  /// Writes the file, and returns the path of the copy that keeps an admin's comments.
  func save() throws(AdminError) -> String? {
    do throws(SystemError) {
      try Files.makeDirectory(Self.directory)
      // The peer's user has to reach the services file, whatever the umask is.
      if try Files.names(in: Self.directory).isEmpty { try Files.share(Self.directory) }
      let copy = isEdited ? "\(Self.file).bak" : nil
      if let copy, let old { try Files.replace(copy, with: Array(old.utf8)) }
      try write(text)
      return copy
    } catch {
      throw AdminError(.failed, "\(error)", fix: "Use sudo.")
    }
  }

  /// Puts the earlier text back.
  func revert() throws(SystemError) {
    if let old { try write(old) }
  }

  private func write(_ text: String) throws(SystemError) {
    // The file can hold a token or a password.
    let mode = FileStamp(Self.file).map { $0.mode & 0o777 } ?? 0o644
    try Files.replace(Self.file, with: Array(text.utf8), mode: mode)
  }
}
