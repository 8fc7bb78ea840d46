public import Base
public import Kubernetes

/// The NodeTables of a cluster, as its API server has them. A damaged object counts as missing.
public struct NodeTables: Sendable {
  /// The shards, keyed by slice, then by number.
  public private(set) var shards: [String: [Int: TableShard]] = [:]
  /// The rules, keyed by the name of their object.
  public private(set) var rules: [String: TableRules] = [:]
  /// The names of all objects, also of damaged ones, keyed by the slice of a shard. Other objects have the key `nil`.
  private var names: [String?: Set<String>] = [:]

  public init() {}

  /// Reads the objects that changed.
  public mutating func update(_ objects: ClusterObjects, changed: Changes<ObjectID>) {
    if changed == .all { self = NodeTables() }
    for key in changed.keys(of: .nodeTables, or: objects[.nodeTables]?.keys ?? []) {
      let spec = objects[ObjectID(.nodeTables, key)]?.spec
      let place = Self.place(of: key.name)
      names[place?.slice, default: []].insert(key.name)
      if spec == nil { names[place?.slice]?.remove(key.name) }
      if names[place?.slice]?.isEmpty == true { names[place?.slice] = nil }
      guard let (slice, number) = place else {
        let found = spec.flatMap { try? TableRules($0) }
        rules[key.name] = found?.name == key.name ? found : nil
        continue
      }
      let found = spec.flatMap { try? TableShard($0) }
      shards[slice, default: [:]][number] =
        found?.slice == slice && found?.number == number ? found : nil
      if shards[slice]?.isEmpty == true { shards[slice] = nil }
    }
  }

  /// Returns the objects that are not shards of these slices, each with its slice if it is a shard.
  public func others(than slices: Set<String>) -> [(name: String, slice: String?)] {
    names.filter { $0.key.map(slices.contains) != true }.flatMap { slice, names in
      names.map { ($0, slice) }
    }
  }

  /// Returns the slice and the number in the name of a shard; `nil` for any other name.
  public static func place(of name: String) -> (slice: String, number: Int)? {
    let parts = name.split(separator: ".")
    guard parts.count == 2, let number = Int(parts[1]), "\(number)" == parts[1],
      (1..<TableShard.numberLimit).contains(number)
    else { return nil }
    return (String(parts[0]), number)
  }

  /// Returns the shards that together have all of a slice; `nil` if one is missing. A shard that is being split counts
  /// until all of its parts exist.
  public func cover(of slice: String) -> [TableShard]? {
    let present = shards[slice] ?? [:]
    let split = Self.ancestors(of: present.keys)
    var out: [TableShard] = []
    func collect(_ number: Int) -> Bool {
      let count = out.count
      if split.contains(number), collect(2 * number), collect(2 * number + 1) { return true }
      out.removeLast(out.count - count)
      guard let shard = present[number] else { return false }
      out.append(shard)
      return true
    }
    return collect(1) ? out : nil
  }

  /// Returns the numbers of the shards that these are parts of.
  public static func ancestors(of numbers: some Sequence<Int>) -> Set<Int> {
    var out: Set<Int> = []
    for var number in numbers {
      while number > 1, out.insert(number / 2).inserted { number /= 2 }
    }
    return out
  }
}
