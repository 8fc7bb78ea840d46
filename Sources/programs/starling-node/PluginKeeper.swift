import Base
import Glibc
import NodeHost
import Nodes
internal import POSIX

/// Keeps `starling-cni` in the runtime's folders while a slice needs it and the runtime can run it, and out of them at
/// all other times. A list never names the plugin without its program.
struct PluginKeeper {
  private let options: NodeOptions
  private var history = PluginHistory()
  /// Of the copy that was compared and run last.
  private var tested: FileStamp?
  /// Why the plugin cannot be taken out; empty if it can.
  private(set) var problem = ""

  init(_ options: NodeOptions) { self.options = options }

  private var program: String { "\(options.pluginFolder)/\(PluginChain.plugin)" }
  /// The list without the plugin, so that it is restored byte for byte.
  private var original: String { "\(options.stateFolder)/original.conflist" }
  private var namespaces: [String] {
    (try? Files.names(in: Files.directory(of: options.namespacePath))) ?? []
  }

  /// - Parameter now: in seconds.
  /// - Returns: why Pods cannot have the plugin; `nil` if they have it, or do not need it.
  mutating func keep(isNeeded: Bool, now: Int) -> PluginObstacle? {
    guard !options.cniFolder.isEmpty else { return nil }
    problem = ""
    var obstacle: PluginObstacle?
    if isNeeded {
      do {
        try join(now)
        return nil
      } catch {
        let found = error as? PluginObstacle ?? .failed("\(error)")
        if history.waits(for: found, at: now) { return nil }
        obstacle = found
      }
    } else {
      history.dismissed()
    }
    do {
      try unchain()
      if try namingFile() == nil, history.isUnused(at: now, namespaces: namespaces) {
        // A program that no list names does no harm, so it may stay in a read-only folder.
        try? deleteProgram()
      }
    } catch {
      problem = "cannot take \(PluginChain.plugin) out of the CNI configuration: \(error)"
    }
    return obstacle
  }

  /// Takes the plugin out for good.
  func remove() throws {
    // The runtime reads the new list, and its running calls end.
    if try unchain(), !options.pluginFolder.isEmpty { sleep(2) }
    if let path = try namingFile() {
      throw AgentProblem("\(path) still names \(PluginChain.plugin); take that entry out")
    }
    guard !options.pluginFolder.isEmpty, Files.exists(program) else { return }
    guard PluginHistory.callers(among: namespaces).isEmpty else {
      return say("\(program) stays, because CRI-O needs it to delete the running Pods")
    }
    do throws(SystemError) {
      try deleteProgram()
    } catch {
      guard error.code == EROFS else { throw error }
      say("\(program) stays, unused, because its directory is read-only")
    }
  }

  // MARK: The list

  private mutating func join(_ now: Int) throws {
    guard let path = try configurations().first else {
      throw PluginObstacle.noList(folder: options.cniFolder)
    }
    // The runtime watches this folder only, and would miss a change of the link's target.
    guard !ForeignFiles.isSymbolicLink(path) else { throw PluginObstacle.symbolicLink(path: path) }
    let bytes = content(path)
    let chained = PluginChain.adding(
      to: try PluginChain.list(bytes, at: path), agentSocket: options.socket,
      stateFolder: options.stateFolder, agentNamespace: options.namespacePath)
    if chained != nil { history.missed(at: now) }
    guard !history.hasGivenUp else { throw PluginObstacle.rewritten(path: path) }
    try installProgram(beside: PluginChain.others(in: try JSON(parsing: bytes)))
    if let chained {
      try unchain()
      try Files.makeDirectory(options.stateFolder)
      try Files.replace(original, with: bytes, isOnlyWriter: true)
      guard try ForeignFiles.edit(path, from: bytes, to: chained.bytes + [0x0a]) else {
        throw PluginObstacle.invalid(path: path)
      }
      say("added \(PluginChain.plugin) to \(path)")
    }
    history.chained()
  }

  /// Takes the plugin out of every file, also of one that another program has renamed and may bring back.
  ///
  /// - Returns: whether it was in one.
  @discardableResult
  private func unchain() throws -> Bool {
    var isChanged = false
    for name in try Files.names(in: options.cniFolder) {
      let path = "\(options.cniFolder)/\(name)"
      let bytes = content(path)
      guard !ForeignFiles.isSymbolicLink(path), let list = try? JSON(parsing: bytes),
        let without = PluginChain.removing(from: list)
      else { continue }
      let saved = content(original)
      let restored = (try? JSON(parsing: saved)) == without ? saved : without.bytes + [0x0a]
      guard try ForeignFiles.edit(path, from: bytes, to: restored) else { continue }
      say("took \(PluginChain.plugin) out of \(path)")
      isChanged = true
    }
    if Files.exists(original), try namingFile() == nil { try Files.remove(original) }
    return isChanged
  }

  private func configurations() throws -> [String] {
    PluginChain.configurations(among: try Files.names(in: options.cniFolder)).map {
      "\(options.cniFolder)/\($0)"
    }
  }

  /// A configuration that still names the plugin: it is half written, or a copy such as Multus makes.
  private func namingFile() throws -> String? {
    try configurations().first { PluginChain.isNamed(in: content($0)) }
  }

  /// Empty if the file cannot be read.
  private func content(_ path: String) -> [UInt8] {
    (try? Files.read(path, limit: PluginChain.limit).bytes) ?? []
  }

  // MARK: The program

  /// - Parameter others: the plugins of the list, whose place shows that the runtime uses this folder.
  private mutating func installProgram(beside others: [String]) throws {
    guard !options.pluginFolder.isEmpty else { return }
    let names = try Files.names(in: options.pluginFolder)
    if let missing = others.first(where: { !names.contains($0) }) {
      throw PluginObstacle.otherFolder(plugin: missing, folder: options.pluginFolder)
    }
    let isExecutable = ForeignFiles.isExecutable(program)
    if isExecutable, tested == FileStamp(program) { return }
    let source = "\(ForeignFiles.ownFolder)/\(PluginChain.plugin)"
    if try !isExecutable || !ForeignFiles.areEqual(source, program) {
      let draft = ForeignFiles.draft(of: program)
      defer { unlink(draft) }
      try ForeignFiles.copyProgram(source, toDraftOf: program)
      do throws(Command.Failure) {
        try Command.run([draft], environment: ["CNI_COMMAND=VERSION"])
      } catch {
        throw PluginObstacle.failed("it does not run in \(options.pluginFolder) (\(error.reason))")
      }
      try ForeignFiles.publish(draft, as: program)
    }
    tested = FileStamp(program)
  }

  private func deleteProgram() throws(SystemError) {
    guard !options.pluginFolder.isEmpty else { return }
    for path in [program, ForeignFiles.draft(of: program)] where Files.exists(path) {
      try Files.remove(path)
    }
  }

  private func say(_ text: String) { Files.complain(text, as: "starling-node") }
}
