internal import Base
internal import Slices

/// Remembers how many endpoints the exports of one slice have had, so that traffic leaves at once and returns calmly.
/// All times are milliseconds.
///
/// Each process has its own history, so two peers of a cluster can answer a headless name differently.
struct CapacityTracker: Sendable {
  /// How long endpoints have to stay ready before they replace borrowed ones.
  static let hold: UInt64 = 20_000
  /// A complete recovery counts at once, unless the previous one is younger than this.
  static let flapWindow: UInt64 = 60_000
  /// How long deleted endpoints count as missing if the export does not say how many there should be.
  static let memory: UInt64 = 300_000
  /// How far a clock may be set back without an effect.
  private static let clockSlack: UInt64 = 1_500

  private(set) var capacities: [ServiceName: [String: Capacity]] = [:]
  private var histories: [ServiceName: [String: History]] = [:]
  private var deadlines: [ServiceName: UInt64] = [:]
  private var last: UInt64 = 0

  /// The time at which `capacities` changes by itself.
  var nextDeadline: UInt64? { deadlines.values.min() }

  /// - Parameter changed: the services that changed since the last call.
  mutating func update(
    _ slice: SliceView, own: OwnCapacity, changed: Changes<ServiceName>, now: UInt64
  ) {
    // After a clock was set back, every deadline would be far away.
    guard now + Self.clockSlack >= last else {
      self = CapacityTracker()
      return update(slice, own: own, changed: .all, now: now)
    }
    last = now
    let names = changed.elements(or: Set(slice.services.map(\.service)).union(histories.keys))
    for name in names.union(own.changed).union(deadlines.filter { $0.value <= now }.keys) {
      let exports = slice.service(name)?.exports ?? []
      var next: [String: History] = [:]
      for export in exports where exports.count > 1 && !own.hasEnded(export) {
        let current = own.current(export)
        var history = histories[name]?[export.cluster] ?? History(current)
        history.observe(current, followsReplicas: slice.traffic.followsReplicas, now: now)
        next[export.cluster] = history
      }
      let unusual = next.compactMapValues(\.capacity)
      histories[name] = next.isEmpty ? nil : next
      capacities[name] = unusual.isEmpty ? nil : unusual
      deadlines[name] = next.values.compactMap(\.deadline).min()
    }
  }

  private struct History: Sendable {
    private var ready: Int
    private var listed: Int
    private var peak: Int
    /// A deletion before this time shows that `peak` includes the extra Pod of a rolling update.
    private var surgeEnd: UInt64 = 0
    /// The size without that Pod. The next one is not missing while it starts.
    private var withoutSurge: Int?
    private var forgetAt: UInt64?
    /// The export's count of wanted Pods, if it covers all endpoints of `peak`.
    private var replicas: Int?
    private var steady: Int
    /// The least number of ready endpoints since it exceeded `steady`, and when it replaces that.
    private var rise: (count: Int, at: UInt64)?
    private var hasFallen = false
    private var calmAt: UInt64 = 0

    init(_ export: ServiceExport) {
      (ready, listed) = Self.count(export)
      (steady, peak) = (ready, listed)
    }

    /// A rolling update adds one endpoint and deletes one, and that is not a loss.
    private var usual: Int { listed == peak - 1 ? listed : min(peak, withoutSurge ?? peak) }

    var capacity: Capacity? {
      usual == ready && steady == ready ? nil : Capacity(usual: usual, steady: steady)
    }

    var deadline: UInt64? { [forgetAt, rise?.at].compactMap { $0 }.min() }

    mutating func observe(_ export: ServiceExport, followsReplicas: Bool, now: UInt64) {
      let (wasComplete, readyBefore) = (steady >= usual, ready)
      (ready, listed) = Self.count(export)
      // Endpoints beyond the former size count at once, or growth would look like a loss.
      steady += max(0, ready - peak)
      if ready == min(peak, withoutSurge ?? peak) + 1 { surgeEnd = now + CapacityTracker.hold }
      peak = max(peak, ready)
      // A count that appears while endpoints are missing may be that of the survivors alone.
      replicas = followsReplicas && (replicas != nil || listed >= peak) ? export.replicas : nil
      // With 0, other clusters take over and need the former size.
      if let replicas, replicas > 0 {
        (peak, forgetAt) = (min(peak, max(replicas, ready)), nil)
      } else {
        if let forgetAt, forgetAt <= now { peak = min(peak, listed) }
        forgetAt = listed < peak ? forgetAt ?? now + CapacityTracker.memory : nil
      }
      followSurge(in: export, readyBefore: readyBefore, now: now)

      if ready < steady, ready < usual { hasFallen = true }
      if ready <= steady || wasComplete || (ready >= usual && calmAt <= now) {
        (steady, rise) = (ready, nil)
      } else if let rise, rise.at <= now {
        (steady, self.rise) = (max(steady, min(ready, rise.count)), nil)
      }
      if ready > steady {
        rise = (min(ready, rise?.count ?? ready), rise?.at ?? now + CapacityTracker.hold)
      }
      if hasFallen, steady >= usual {
        (hasFallen, calmAt) = (false, now + CapacityTracker.flapWindow)
      }
    }

    private mutating func followSurge(in export: ServiceExport, readyBefore: Int, now: UInt64) {
      if ready >= peak || listed < peak - 1 || replicas != nil {
        withoutSurge = nil
      } else if readyBefore == peak, now < surgeEnd,
        listed < peak || export.endpoints.contains(where: \.isTerminating)
      {
        withoutSurge = peak - 1
      }
    }

    private static func count(_ export: ServiceExport) -> (ready: Int, listed: Int) {
      let ready = export.podCount { $0.ready && !$0.isTerminating && $0.health == .answering }
      return (ready, export.podCount { !$0.isTerminating })
    }
  }
}
