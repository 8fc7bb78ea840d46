public import Base

/// One entry of `workloads` in the services file: clients of a namespace.
public struct LocalWorkload: Hashable, Sendable {
  public var namespace: String
  public var addresses: [IPAddress]
  /// The prefixes among the entry's `addresses`.
  public var ranges: [IPPrefix]

  static let addressLimit = 4096

  public init(namespace: String, addresses: [IPAddress], ranges: [IPPrefix] = []) {
    self.namespace = namespace
    self.addresses = addresses
    self.ranges = ranges
  }

  init?(_ value: Value, at path: String, errors: FieldErrors) {
    var reader = FieldReader(value, at: path, errors: errors)
    let namespace = reader.requiredLabel("namespace")
    let all = reader.texts(
      "addresses", limit: Self.addressLimit,
      allowed: "an IP address, or a prefix without host bits such as 172.17.0.0/16"
    ) { text in
      IPAddress(text).flatMap { IPPrefix($0, length: $0.family.bits) } ?? IPPrefix(text)
    }
    reader.refuseUnknownFields()
    guard let namespace else { return nil }
    self.namespace = namespace
    addresses = all.filter { $0.length == $0.network.family.bits }.map(\.network)
    ranges = all.filter { $0.length < $0.network.family.bits }
  }

  var entry: Value {
    let texts = addresses.map(\.description) + ranges.map(\.description)
    return ["namespace": .string(namespace), "addresses": .list(texts.map(Value.string))]
  }
}

extension LocalServices {
  /// Returns the prefixes of each namespace, ascending. They overlap neither each other nor the addresses of other
  /// namespaces, because the narrowest entry decides.
  public func rangesByNamespace() -> [String: [IPPrefix]] {
    let listed = workloads.flatMap(\.ranges)
    guard !listed.isEmpty else { return [:] }
    let addresses = addressesByNamespace()
    var out: [String: [IPPrefix]] = [:]
    for workload in workloads {
      for range in workload.ranges {
        let foreign = addresses.filter { $0.key != workload.namespace }.values.joined()
          .filter(range.contains).compactMap { IPPrefix($0, length: $0.family.bits) }
        out[workload.namespace, default: []] += range.subtracting(
          foreign + listed.filter { $0.length > range.length })
      }
    }
    return out.mapValues { $0.sorted() }
  }
}

extension IPPrefix {
  /// Returns the fewest prefixes that have the addresses of this one without those of `holes`, ascending.
  public func subtracting(_ holes: [IPPrefix]) -> [IPPrefix] {
    let holes = holes.filter(overlaps)
    guard !holes.isEmpty else { return [self] }
    guard !holes.hold(self) else { return [] }
    let halves = [network, address(at: 1 << UInt128(network.family.bits - length - 1))]
    return halves.compactMap { $0.flatMap { IPPrefix($0, length: length + 1) } }
      .flatMap { $0.subtracting(holes) }
  }
}
