/// The ReplicaSets of one Deployment, sized by the rules of pkg/controller/deployment (rolling.go, recreate.go, sync.go).
struct SimulatedRollout {
  enum Strategy: CaseIterable, Sendable {
    /// A surge and an unavailability of 25 % each.
    case standard
    /// `maxSurge: 0`, `maxUnavailable: 1`.
    case oldFirst
    /// `maxSurge: 1`, `maxUnavailable: 0`.
    case newFirst
    case recreate

    func surge(of count: Int) -> Int {
      self == .standard ? (count + 3) / 4 : self == .newFirst ? 1 : 0
    }

    func unavailable(of count: Int) -> Int {
      switch self {
      case .standard: count / 4
      case .oldFirst: min(1, count)
      case .newFirst: 0
      case .recreate: count
      }
    }
  }

  let strategy: Strategy
  /// The version in the template.
  var version = 1
  var isPaused = false
  /// The sizes above 0, keyed by version.
  private(set) var sizes: [Int: Int] = [:]
  private var count = 0

  init(_ strategy: Strategy) { self.strategy = strategy }

  private var total: Int { sizes.values.reduce(0, +) }

  /// Takes one step.
  ///
  /// - Parameter ready: the ready Pods, keyed by version.
  mutating func step(replicas: Int, ready: [Int: Int]) {
    defer { sizes = sizes.filter { $0.value > 0 } }
    guard replicas == count else { return scale(to: replicas) }
    guard !isPaused else { return }
    let (size, old) = (sizes[version] ?? 0, sizes.keys.filter { $0 != version }.sorted())
    guard strategy != .recreate else { return sizes = old.isEmpty ? [version: count] : [:] }
    let grown = min(count, size + max(0, count + strategy.surge(of: count) - total))
    guard grown == size else { return sizes[version] = grown }
    let least = count - strategy.unavailable(of: count)
    let spare = total - least - (size - (ready[version] ?? 0))
    guard spare > 0 else { return }
    remove(spare, from: old, keeping: ready)
    remove(ready.values.reduce(0, +) - least, from: old, keeping: [:])
  }

  private mutating func remove(_ number: Int, from versions: [Int], keeping kept: [Int: Int]) {
    var left = number
    for version in versions {
      let taken = max(0, min(left, (sizes[version] ?? 0) - (kept[version] ?? 0)))
      sizes[version]? -= taken
      left -= taken
    }
  }

  /// Several ReplicaSets keep their proportions, and the largest takes what rounding leaves.
  private mutating func scale(to replicas: Int) {
    defer { count = replicas }
    guard sizes.count > 1, replicas > 0 else {
      return sizes = [sizes.keys.min() ?? version: replicas]
    }
    let (before, after) = (
      count + strategy.surge(of: count), replicas + strategy.surge(of: replicas)
    )
    let sign = after > total ? 1 : -1
    let order = sizes.sorted { ($0.value, sign * $0.key) > ($1.value, sign * $1.key) }
    for (version, size) in order where total != after {
      let (change, left) = ((2 * size * after + before) / (2 * before) - size, after - total)
      sizes[version] = size + (sign > 0 ? min(change, left) : max(change, left))
    }
    let left = after - total
    sizes[order[0].key]? += left
  }
}
