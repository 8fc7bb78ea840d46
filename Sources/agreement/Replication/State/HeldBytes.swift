public import Base

// How much memory decoded content takes. Small nodes cost many times their encoded size, so quotas count
// this and not the bytes on the wire.

extension Value {
  /// The approximate space that the tree takes on the heap, in bytes: 6 encoded bytes can take 90.
  public var heldBytes: Int {
    switch self {
    case .null, .bool, .integer: 0
    case .string(let text): Self.heapBytes(ofString: text)
    case .bytes(let raw): Self.heapBytes(raw.count)
    case .list(let items):
      items.reduce(Self.heapBytes(items.capacity * MemoryLayout<Value>.stride)) {
        $0 + $1.heldBytes
      }
    case .map(let fields):
      fields.reduce(Self.heapBytes(fields.capacity * MemoryLayout<Field>.stride)) {
        $0 + Self.heapBytes(ofString: $1.name) + $1.value.heldBytes
      }
    }
  }

  /// An array's or string's object: its header and what the allocator adds.
  static func heapBytes(_ count: Int) -> Int { count == 0 ? 0 : count + 48 }

  /// Up to 15 bytes lie in the string itself.
  static func heapBytes(ofString text: String) -> Int {
    text.utf8.count <= 15 ? 0 : heapBytes(text.utf8.count)
  }
}

extension Write {
  /// The write itself, and its register's record, path and place in the indexes.
  var heldBytes: Int {
    384 + 2 * Value.heapBytes(ofString: path) + (value?.heldBytes ?? 0)
      + Value.heapBytes(context.entries.count * MemoryLayout<VersionVector.Entry>.stride)
  }
}

extension Changeset {
  /// The approximate space that the changeset takes in memory while the state holds it, in bytes.
  public var heldBytes: Int {
    var total = 768 + Value.heapBytes(body.count) + Value.heapBytes(ofString: message)
    total += endorsements.count * MemoryLayout<Endorsement>.stride
    for write in writes { total += write.heldBytes }
    for floor in floors { total += 384 + 2 * Value.heapBytes(floor.keep.count * 32) }
    if grant != nil || rootChange != nil { total += 1_024 }
    return total + Value.heapBytes((rootChange?.keep.count ?? 0) * 64)
  }
}
