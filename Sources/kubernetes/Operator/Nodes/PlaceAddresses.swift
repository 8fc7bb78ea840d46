internal import Base
internal import NodeObjects
internal import Slices

/// The addresses of the places that have a NodeNetwork: for VXLAN, and in each slice.
struct PlaceAddresses: Sendable {
  /// The addresses of one slice, keyed by place.
  struct Allotment: Hashable, Sendable {
    var addresses: [String: IPAddress] = [:]
    var chunks: [String: IPPrefix] = [:]
  }

  /// The address of each place for VXLAN packets. IPv4 is preferred.
  private(set) var underlays: [String: IPAddress] = [:]
  private(set) var slices: [String: Allotment] = [:]
  /// The keys of `underlays`, ascending.
  private var names: [String] = []

  /// True if a place has no address in some slice.
  var lacksAddresses: Bool { slices.values.contains { $0.addresses.count < names.count } }

  /// Replaces the places, and returns those that came, went or moved.
  mutating func replace(_ places: [String: [IPAddress]]) -> Set<String> {
    let new = places.compactMapValues { all in all.first { $0.family == .v4 } ?? all.first }
    let changed = Self.differing(exchange(&underlays, with: new), new)
    if !changed.isEmpty { names = new.keys.sorted() }
    return changed
  }

  /// Gives all places their addresses, and returns those whose addresses changed. A chunk that is written stays.
  ///
  /// - Parameter linked: the slices in which Pods have addresses of their own.
  mutating func allot(
    _ all: [ClusterLayout.Slice], linked: Set<String>, _ allocators: [String: AddressAllocator],
    _ written: WrittenNetworks
  ) -> Set<String> {
    let old = exchange(&slices, with: [:])
    var changed: Set<String> = []
    for slice in all {
      var new = Allotment()
      let allocations = allocators[slice.name]?.allocations ?? [:]
      for name in names { new.addresses[name] = allocations[.node(name)] }
      if linked.contains(slice.name), let chunks = PodChunks(block: slice.block) {
        let known = names.reduce(into: [:]) { $0[$1] = written[$1, slice.name]?.chunk }
        new.chunks = chunks.allot(names, known: known, further: slice.furtherBlocks)
      }
      slices[slice.name] = new
      changed.formUnion(Self.differing(old[slice.name]?.addresses ?? [:], new.addresses))
      changed.formUnion(Self.differing(old[slice.name]?.chunks ?? [:], new.chunks))
    }
    return changed
  }

  private static func differing<Value: Equatable>(_ old: [String: Value], _ new: [String: Value])
    -> Set<String>
  {
    old == new ? [] : Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
  }
}
