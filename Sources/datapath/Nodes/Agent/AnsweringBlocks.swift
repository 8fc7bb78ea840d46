public import Base
public import NodeObjects
internal import Slices

/// The blocks of a slice to which a tunnel answers. A gateway puts them into its pings of the nodes.
public struct AnsweringBlocks: Hashable, Sendable {
  /// The blocks' places in the slice's range, which are the same in both families.
  private var places: Set<Int> = []

  private static let magic = Array("blk1".utf8)

  /// Creates the state in which nothing answers.
  public init() {}

  /// Takes the ranges that lie in a slice.
  public init(_ ranges: [IPPrefix], in slice: SlicePart) {
    places = Set(ranges.compactMap { Self.place(of: $0.network, in: slice) })
  }

  /// Reads the data of a ping; `nil` if it has none of these.
  public init?(payload: ArraySlice<UInt8>) {
    guard payload.starts(with: Self.magic) else { return nil }
    let bytes = payload.dropFirst(Self.magic.count).prefix(Self.limit / 8)
    for (index, byte) in bytes.enumerated() where byte != 0 {
      places.formUnion((0..<8).filter { byte >> $0 & 1 == 1 }.map { 8 * index + $0 })
    }
  }

  /// One bit for each block.
  public var payload: [UInt8] {
    var bits = [UInt8](repeating: 0, count: places.max().map { $0 / 8 + 1 } ?? 0)
    for place in places { bits[place / 8] |= 1 << UInt8(place % 8) }
    return Self.magic + bits
  }

  public mutating func formUnion(_ other: AnsweringBlocks) { places.formUnion(other.places) }

  /// Returns true for an address of another cluster that does not answer.
  public func lacks(_ address: IPAddress, in slice: SlicePart) -> Bool {
    guard let place = Self.place(of: address, in: slice) else { return false }
    return !places.contains(place) && !slice.blocks.hold(address)
  }

  /// The most blocks of a slice.
  private static let limit = 1_024

  private static func place(of address: IPAddress, in slice: SlicePart) -> Int? {
    guard slice.cidr.contains(address) else { return nil }
    let shift = UInt128(address.family.bits - slice.block.length)
    let place = (address.value - slice.cidr.network.value) >> shift
    return place < limit ? Int(place) : nil
  }
}

/// The file in which a gateway's feed tells the agent beside it which ranges its tunnels reach, keyed by slice.
public enum AnsweringFile {
  /// The feed writes it at least this often.
  public static let interval: Duration = .seconds(3)
  /// An older file says nothing.
  public static let lifetimeSeconds = 10.0
  public static let limit = 8 << 20

  public static func path(forDocument path: String) -> String { path + ".answering" }

  public static func json(_ ranges: [String: Set<IPPrefix>]) -> JSON {
    .object(ranges.mapValues { JSON?(.array($0.sorted().map { .string("\($0)") })) })
  }

  /// Returns the blocks of each slice that the file has.
  public static func read(_ json: JSON, slices: [SlicePart]) -> [String: AnsweringBlocks] {
    slices.reduce(into: [:]) { out, slice in
      guard !slice.isTwin, let listed = json[slice.name]?.array else { return }
      let ranges = listed.compactMap { IPPrefix($0.string ?? "") }
      out[slice.name] = AnsweringBlocks(ranges, in: slice)
    }
  }
}
