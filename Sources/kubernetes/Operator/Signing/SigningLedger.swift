public import Base
public import Replication

/// The record that a cluster's peers keep of their signatures. It is stored beside the key, and every change of it is
/// conditional on the Secret's version.
public struct SigningLedger: Hashable, Sendable {
  /// The write counter of the last signature. It is stored before a signature leaves the process, so two leaders, or a
  /// peer with an empty volume, never use a counter twice. It is at least the time in milliseconds, so neither does a
  /// cluster whose etcd was restored.
  public var sequence: UInt64 = 0
  /// The UID of the CRD under which the objects of `owned` existed.
  public var definition = ""
  /// The slices that may be deleted with their objects, each with the newest change that its object stands for.
  public var owned: [String: HybridTime] = [:]
  /// False if an earlier release stored `owned`, whose times then include changes that others made against the object.
  var isExact = true

  public init() {}

  /// Reads a stored ledger. Unreadable parts count as absent, which deletes no slice.
  public init(_ json: JSON) {
    let stored = json["sequence"]?.integer.flatMap { UInt64(exactly: $0) } ?? 0
    sequence = stored < StateLimits.counter / 2 ? stored : 0
    definition = json["definition"]?.string ?? ""
    owned = (json["owned"]?.texts ?? [:]).compactMapValues {
      UInt64($0).map { HybridTime(rawValue: $0) }
    }
    isExact = owned.isEmpty || json["exact"] == true
  }

  public var json: JSON {
    .object([
      "sequence": .integer(Int64(clamping: sequence)), "definition": .string(definition),
      "owned": .texts(owned.mapValues { "\($0.rawValue)" }),
      "exact": isExact && !owned.isEmpty ? .bool(true) : nil,
    ])
  }
}
