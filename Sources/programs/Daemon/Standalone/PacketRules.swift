internal import Base
internal import Host
internal import Logging
internal import Netlink
internal import NetlinkIO
internal import POSIX
internal import Slices
internal import Standalone
internal import Synchronization

/// The nftables rules of a standalone host's slices: loads them, and notices when another program changes them.
final class PacketRules: Sendable {
  /// Beside the plan of a gateway process, which outlives the peer and keeps its slices too; `nil` without one.
  private let path: String?
  private let logger: Logger
  private let state = Mutex(State())

  private struct State {
    var loader = RuleLoader()
    /// Those of the tables right after the last change; `nil` while they change.
    var fingerprints: [Int?]?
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

  /// The loaded rules, keyed by slice.
  var inForce: [String: HostSlice] { state.withLock { $0.loader.inForce } }

  /// By slice, why its rules are not in force.
  var failures: [String: String] {
    state.withLock { $0.failures.merging($0.loader.refused.mapValues(\.reason)) { $1 } }
  }

  /// - Returns: `false` if it failed for a reason of this machine.
  func load(_ slices: [HostSlice]) async -> Bool {
    // A load may only edit the tables, so they have to be intact.
    if slices.contains(where: { inForce[$0.slice] != $0 }) { _ = self.areLost() }
    let (before, fingerprints, areLost) = state.withLock {
      ($0.loader, $0.fingerprints.take(), exchange(&$0.areLost, with: false))
    }
    var loader = before
    if areLost { loader.forget() }
    let known = loader.inForce
    let failure = await Self.run(&loader, slices).map { CommandError(command: "nft", reason: $0) }
    if let failure { logger.error("cannot load packet rules", metadata: ["error": "\(failure)"]) }
    for (slice, refusal) in loader.refused where before.refused[slice] != refusal {
      logger.error(
        "slice not served", metadata: ["slice": "\(slice)", "reason": "\(refusal.reason)"])
    }
    let isChanged = loader.inForce != known
    let present = isChanged ? Self.fingerprints(loader) : fingerprints
    state.withLock { state in
      (state.loader, state.fingerprints) = (loader, present)
      state.failures = loader.lagging.reduce(into: [:]) {
        $0[$1] = failure?.description
      }
    }
    if isChanged {
      save(Array(loader.inForce.values))
      forgetOutdatedFlows(from: known, to: loader.inForce)
    }
    return failure == nil
  }

  private func forgetOutdatedFlows(from old: [String: HostSlice], to new: [String: HostSlice]) {
    for change in MemberRules.changes(
      from: old.values.flatMap(\.memberRules), to: new.values.flatMap(\.memberRules))
    {
      do {
        try TrackedFlow.forget(change.rules.family) {
          change.outdates(
            source: $0.source, destination: $0.destination, translated: $0.translated,
            target: $0.target)
        }
      } catch {
        logger.warning("UDP flows may keep an old source address", metadata: ["error": "\(error)"])
      }
    }
  }

  /// Returns whether the kernel has other rules than those that were loaded. The next `load` puts them back.
  func areLost() -> Bool {
    state.withLock { state in
      guard let expected = state.fingerprints else { return false }
      state.areLost = expected.contains(nil) || Self.fingerprints(state.loader) != expected
      return state.areLost
    }
  }

  func remove() async {
    guard state.withLock({ !$0.loader.inForce.isEmpty }) else { return }
    _ = await Self.nft(["-f", "-"], HostSliceRules.removal)
  }

  /// Runs the loader's steps.
  ///
  /// - Returns: the reason why no rules could be loaded.
  private static func run(_ loader: inout RuleLoader, _ slices: [HostSlice]) async -> String? {
    var step = loader.begin(slices)
    while true {
      let failure: String?
      switch step {
      case .load(let script): failure = await nft(["-f", "-"], script)
      case .check(let script): failure = await nft(["-c", "-f", "-"], script)
      case .done(let failure): return failure
      }
      step = loader.advance(failure: failure)
    }
  }

  /// - Returns: the reason of a failure.
  private static func nft(_ arguments: [String], _ script: String) async -> String? {
    do throws(CommandError) {
      try await CommandRunner.run("nft", arguments, input: script)
      return nil
    } catch {
      return error.reason.hasSuffix("\n") ? String(error.reason.dropLast()) : error.reason
    }
  }

  private func save(_ loaded: [HostSlice]) {
    guard let path else { return }
    do {
      try Files.replace(path, with: InheritedRules.saved(loaded).bytes)
    } catch {
      logger.error("cannot save packet rules for a restart", metadata: ["error": "\(error.reason)"])
    }
  }

  private static func fingerprints(_ loader: RuleLoader) -> [Int?] {
    let isFiltered = loader.inForce.values.contains { $0.access != nil }
    let tables = [HostSliceRules.table] + (isFiltered ? [AccessTable.name] : [])
    return loader.inForce.isEmpty ? [] : tables.map(HostKernel.fingerprint)
  }
}
