internal import Base
internal import Controller
internal import Host
internal import Logging
internal import POSIX
internal import Slices
internal import Synchronization

/// The nftables rules of a standalone host's slices: loads them, and notices when another program changes them.
///
/// `load` and `remember` are called one after the other.
final class PacketRules: Sendable {
  /// Beside the plan of a gateway process, which outlives the peer and keeps its slices too; `nil` without one.
  private let path: String?
  private let logger: Logger
  private let state = Mutex(State())

  private struct State {
    var loader = RuleLoader()
    /// How the kernel lists them, as long as no other program changes them; `nil` while they change.
    var listing: String?
    var areLost = false
    /// By slice, why the host loaded no packet rules at all.
    var failures: [String: String] = [:]
  }

  init(planFile: String?, logger: Logger) {
    path = planFile.map { $0 + ".rules" }
    self.logger = logger
  }

  /// Those that the last process had loaded.
  var inherited: InheritedRules {
    let content = path.flatMap { try? Files.read($0, limit: JSONLimits.page.bytes) }
    return InheritedRules(saved: (try? JSON(parsing: content?.bytes ?? [], limits: .page)) ?? .null)
  }

  /// By slice, why its rules are not in force.
  var failures: [String: String] {
    state.withLock { $0.failures.merging($0.loader.refused.mapValues(\.reason)) { $1 } }
  }

  /// - Returns: `false` if it failed for a reason of this machine.
  func load(_ slices: [NodeSlice]) async -> Bool {
    let (before, listing, areLost) = state.withLock { state in
      defer { (state.listing, state.areLost) = (nil, false) }
      return (state.loader, state.listing, state.areLost)
    }
    var loader = before
    if areLost { loader.forget() }
    let known = loader.inForce
    var failure: CommandError?
    do throws(CommandError) {
      try await loader.load(slices, run: Self.run)
    } catch {
      logger.error("cannot load packet rules", metadata: ["error": "\(error)"])
      failure = error
    }
    for (slice, refusal) in loader.refused where before.refused[slice] != refusal {
      logger.error(
        "slice not served", metadata: ["slice": "\(slice)", "reason": "\(refusal.reason)"])
    }
    let isChanged = loader.inForce != known
    state.withLock { state in
      state.loader = loader
      state.listing = isChanged ? nil : listing
      state.failures = loader.lagging(behind: slices).reduce(into: [:]) {
        $0[$1] = failure?.description
      }
    }
    if isChanged { save(Array(loader.inForce.values)) }
    return failure == nil
  }

  /// Notes how the kernel lists the rules, once no more changes wait.
  func remember() async {
    guard state.withLock({ $0.listing == nil && !$0.loader.inForce.isEmpty }) else { return }
    // Without a listing the rules are gone already, and the next check has to differ.
    let listing = await list() ?? ""
    state.withLock { $0.listing = listing }
  }

  /// Returns whether the kernel has other rules than those that were loaded. The next `load` puts them back.
  func areLost() async -> Bool {
    guard let expected = state.withLock({ $0.loader.inForce.isEmpty ? nil : $0.listing }),
      await list() != expected
    else { return false }
    return state.withLock { state in
      // A load in the meantime has changed them itself.
      state.areLost = state.listing == expected
      return state.areLost
    }
  }

  func remove() async {
    guard state.withLock({ !$0.loader.inForce.isEmpty }) else { return }
    try? await Self.run(.load, NodeRules.removal)
  }

  private static func run(_ action: RuleLoader.Action, _ script: String) async throws(CommandError)
  {
    let arguments = action == .check ? ["-c", "-f", "-"] : ["-f", "-"]
    try await CommandRunner.run("nft", arguments, input: script)
  }

  private func save(_ loaded: [NodeSlice]) {
    guard let path else { return }
    do {
      try Files.replace(path, with: InheritedRules.saved(loaded).bytes)
    } catch {
      logger.error("cannot save packet rules for a restart", metadata: ["error": "\(error.reason)"])
    }
  }

  /// Without counters and without the elements of sets.
  private func list() async -> String? {
    let isFiltered = state.withLock { $0.loader.inForce.values.contains { $0.access != nil } }
    var out = ""
    for table in [NodeRules.table] + (isFiltered ? ["inet \(AccessScript.table)"] : []) {
      guard
        let text = try? await CommandRunner.run(
          "nft", ["--stateless", "--terse", "list table \(table)"])
      else { return nil }
      out += text
    }
    return out
  }
}
