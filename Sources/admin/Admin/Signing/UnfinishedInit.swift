internal import POSIX

/// What an unfinished `starling init` has made, so that its next run takes over these files and no others.
///
/// A file beside the genesis. Its first line is the path of the context. Each further line has a public key or the ID
/// of a genesis, and is written before the file with that key or genesis.
struct UnfinishedInit: Sendable {
  private let path: String
  private let contextFile: String

  init(in folder: String, contextFile: String) {
    path = "\(folder)/init.unfinished"
    self.contextFile = contextFile
  }

  func has(_ hex: String) -> Bool { entries.contains(hex) }

  func add(_ hex: String) throws(AdminError) {
    let lines: [String] = [contextFile] + entries + [hex]
    let text = lines.joined(separator: "\n") + "\n"
    try TextFile.write(Array(text.utf8), to: path, replacing: true)
  }

  /// Removes the file, unless it belongs to another context.
  func remove() {
    if !entries.isEmpty { try? Files.remove(path) }
  }

  private var entries: [String] {
    guard Files.exists(path), let text = try? TextFile.read(path, limit: 1 << 20) else { return [] }
    let lines: [String] = text.split(separator: "\n").map { String($0) }
    return lines.first == contextFile ? Array(lines.dropFirst()) : []
  }
}
