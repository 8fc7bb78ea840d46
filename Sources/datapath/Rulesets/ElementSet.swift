public import Base

/// A named set or map of nftables.
public struct ElementSet: Hashable, Sendable {
  /// The key or the value of an element.
  public enum Datum: Hashable, Sendable, CustomStringConvertible {
    case address(IPAddress)
    case prefix(IPPrefix)
    case pair(IPAddress, IPAddress)
    case endpoint(IPEndpoint)
    case port(IPEndpoint, transport: String)
    case link(device: String, IPAddress)
    case number(UInt16)
    case jump(String)

    public var description: String {
      switch self {
      case .address(let address): "\(address)"
      case .prefix(let prefix): "\(prefix)"
      case .pair(let first, let second): "\(first) . \(second)"
      case .endpoint(let endpoint): "\(endpoint.address) . \(endpoint.port)"
      case .port(let endpoint, let name): "\(endpoint.address) . \(name) . \(endpoint.port)"
      case .link(let device, let address): "\"\(device)\" . \(address)"
      case .number(let number): "\(number)"
      case .jump(let chain): "jump \(chain)"
      }
    }

    /// The last 12 bits of its address. They tell most keys apart, and are much cheaper than a hash.
    fileprivate var bucket: Int {
      switch self {
      case .address(let address), .pair(let address, _), .link(_, let address):
        Int(address.value & 4_095)
      case .endpoint(let endpoint), .port(let endpoint, _): Int(endpoint.address.value & 4_095)
      case .prefix, .number, .jump: 0
      }
    }
  }

  public struct Element: Hashable, Sendable, CustomStringConvertible {
    var key: Datum
    /// The value in a map.
    var value: Datum?

    public init(_ key: Datum, _ value: Datum? = nil) { (self.key, self.value) = (key, value) }

    public var description: String { value.map { "\(key) : \($0)" } ?? "\(key)" }
  }

  public var name: String
  /// The type and the options, such as `type ipv4_addr : ipv4_addr`.
  var declaration: [String]
  /// The elements; `nil` if rules fill the set. Of those with one key the first counts, because the kernel would refuse a second value.
  public var elements: [Element]?

  public init(_ name: String, _ declaration: [String], _ elements: [Element]?) {
    (self.name, self.declaration, self.elements) = (name, declaration, elements)
  }

  public init(_ name: String, _ family: IPAddress.Family, addresses: some Sequence<IPAddress>) {
    self.init(name, ["type \(family.nftType)"], addresses.map { Element(.address($0)) })
  }

  public init(_ name: String, _ family: IPAddress.Family, prefixes: [IPPrefix]) {
    self.init(
      name, ["type \(family.nftType)", "flags interval"], prefixes.map { Element(.prefix($0)) })
  }

  /// `set` or `map`.
  var kind: String { declaration.first?.contains(":") == true ? "map" : "set" }

  /// Returns the elements that count, keyed by their keys.
  static func effective(_ elements: [Element]) -> [Datum: Element] {
    Dictionary(elements.lazy.map { ($0.key, $0) }) { first, _ in first }
  }

  /// Returns the keys to delete and the elements to add. It hashes few elements if both sets have the rest in the same order.
  func changes(from old: ElementSet) -> (deleted: [Datum], added: [Element]) {
    var (before, after) = ((old.elements ?? [])[...], (elements ?? [])[...])
    while let first = before.first, first == after.first {
      (before, after) = (before.dropFirst(), after.dropFirst())
    }
    while let last = before.last, last == after.last {
      (before, after) = (before.dropLast(), after.dropLast())
    }
    // An element outside of the part that differs may have the same key.
    var isAffected = [Bool](repeating: false, count: 4_096)
    for element in before + after { isAffected[element.key.bucket] = true }
    let former = Self.effective((old.elements ?? []).filter { isAffected[$0.key.bucket] })
    let current = Self.effective((elements ?? []).filter { isAffected[$0.key.bucket] })
    return (
      former.filter { current[$0.key] != $0.value }.map(\.key),
      current.filter { former[$0.key] != $0.value }.map(\.value)
    )
  }
}

extension IPAddress.Family {
  /// The type of an address in a set.
  public var nftType: String { self == .v4 ? "ipv4_addr" : "ipv6_addr" }
  /// The name of the family's header in a rule.
  public var nftName: String { self == .v4 ? "ip" : "ip6" }
  public var nftICMP: String { self == .v4 ? "icmp" : "icmpv6" }
  /// The match for packets of the family.
  public var nftMatch: String { self == .v4 ? "meta nfproto ipv4" : "meta nfproto ipv6" }
}
