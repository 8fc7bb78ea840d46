internal import Base
internal import PeerIO
internal import Slices

/// Slice addresses that were given out, kept in the store so that they survive a restart: one line
/// for each, `slice block key address`. A line `slice block` names a further block; earlier releases skip it.
struct AllocationStore: Sendable {
  static let name = "allocations"

  /// The allocators of the last `text`, and their lines, keyed by slice.
  private var saved: [String: (allocator: AddressAllocator, lines: [IPAddress: String])] = [:]

  static func load(from store: ChangesetStore) throws(StorageError) -> [String: AddressAllocator] {
    let text = String(decoding: try store.value(name) ?? [], as: UTF8.self)
    var blocks: [String: IPPrefix] = [:]
    var further: [String: [IPPrefix]] = [:]
    var persisted: [String: [AddressAllocator.Key: IPAddress]] = [:]
    for line in text.split(separator: "\n") {
      let parts = line.split(separator: " ").map(String.init)
      if parts.count == 2, let block = IPPrefix(parts[1]) {
        further[parts[0], default: []].append(block)
      }
      guard parts.count == 4, let block = IPPrefix(parts[1]),
        let key = AddressAllocator.Key(parts[2]), let address = IPAddress(parts[3])
      else { continue }
      blocks[parts[0]] = block
      persisted[parts[0], default: [:]][key] = address
    }
    return blocks.reduce(into: [:]) { out, entry in
      out[entry.key] = AddressAllocator(
        block: entry.value, furtherBlocks: further[entry.key] ?? [],
        persisted: persisted[entry.key] ?? [:])
    }
  }

  /// Returns the value to store. It writes only the lines of the allocations that changed since the last call.
  mutating func text(_ allocators: [String: AddressAllocator]) -> [UInt8] {
    var old = exchange(&saved, with: [:])
    var out: [UInt8] = []
    for (slice, allocator) in allocators.sorted(by: { $0.key < $1.key }) {
      let last = old.removeValue(forKey: slice).flatMap {
        $0.allocator.block == allocator.block ? $0 : nil
      }
      for block in allocator.furtherBlocks { out += "\(slice) \(block)\n".utf8 }
      var lines: [IPAddress: String] = Dictionary(minimumCapacity: allocator.allocations.count)
      for (key, address) in allocator.allocations {
        let kept = last?.allocator.holder(of: address) == key ? last?.lines[address] : nil
        let line = kept ?? "\(slice) \(allocator.block) \(key) \(address)\n"
        lines[address] = line
        out += line.utf8
      }
      saved[slice] = (allocator, lines)
    }
    return out
  }
}
