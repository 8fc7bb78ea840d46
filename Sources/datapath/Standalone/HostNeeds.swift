public import Base
internal import Slices

/// The needs of a standalone host's slices in its network, beside their devices and packet rules.
public struct HostNeeds: Hashable, Sendable {
  /// The device that each range leads to.
  public private(set) var ranges: [IPPrefix: String] = [:]
  /// Workloads that are not the host itself, such as containers: only their packets are forwarded.
  public private(set) var guests: Set<IPAddress> = []
  /// The prefixes of further guests.
  public private(set) var guestRanges: Set<IPPrefix> = []
  /// The families in which each slice has guests.
  public private(set) var forwarded: [String: Set<IPAddress.Family>] = [:]
  /// Devices of slices that exist and are not served; `nil`: not known, since the state may be an old one.
  private var unserved: Set<String>?

  /// Finds the needs of these slices.
  ///
  /// - Parameters:
  ///   - own: the host's addresses.
  ///   - unserved: the names of slices that the host has to leave alone.
  ///   - isConfirmed: `false`: the host may have slices that are missing here.
  public init(
    _ slices: [HostSlice] = [], own: Set<IPAddress> = [], unserved: Set<String> = [],
    isConfirmed: Bool = true
  ) {
    if isConfirmed {
      self.unserved = Set(slices.filter { unserved.contains($0.slice) }.map(\.device))
    }
    for slice in slices where !unserved.contains(slice.slice) {
      ranges[slice.cidr] = slice.device
      if let prefix = slice.ipv6Cidr { ranges[prefix.embedding(slice.cidr)] = slice.device }
      let others = (slice.sources + slice.endpoints.map(\.target)).filter {
        !own.contains($0) && !$0.isLoopback
      }
      guests.formUnion(others)
      let wide = slice.sourceRanges.filter { !$0.network.isLoopback }
      guestRanges.formUnion(wide)
      forwarded[slice.slice] = Set(others.map(\.family) + wide.map(\.network.family))
    }
  }

  /// Returns the ranges whose packets must not leave outside a tunnel.
  ///
  /// Clients still have addresses in a range that was guarded before, for as long as its slice may exist. It is given up
  /// only where that would cut off a part of one of the host's own networks.
  public func guarded(before: [IPPrefix: String], attached: Set<IPPrefix>) -> [IPPrefix: String] {
    let held = before.filter { range, device in
      unserved?.contains(device) != false && !ranges.keys.contains(where: range.overlaps)
        && !attached.contains { $0.contains(range) }
    }
    return ranges.merging(held) { served, _ in served }
  }
}
