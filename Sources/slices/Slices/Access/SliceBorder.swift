public import Base

/// One family of a slice, at a place where connections leave for other clusters: a node, a host or a gateway.
public struct SliceBorder: Hashable, Sendable {
  public var cidr: IPPrefix
  /// Those of this cluster.
  public var blocks: [IPPrefix]
  /// The addresses that may enter the slice here.
  public var members: [IPAddress]
  /// The prefixes that may do so too.
  public var memberRanges: [IPPrefix] = []
  public var filter: AccessFilter?
  /// The Pods, as `namespace/name`, of the members whose addresses a peer does not know.
  public var pods: [IPAddress: String] = [:]
  /// The members that stand for the callers of front doors.
  public var doors: Set<IPAddress> = []

  public init(cidr: IPPrefix, blocks: [IPPrefix], members: [IPAddress], filter: AccessFilter?) {
    (self.cidr, self.blocks, self.members, self.filter) = (cidr, blocks, members, filter)
  }

  /// Returns true for an address of another cluster.
  public func isRemote(_ address: IPAddress) -> Bool {
    cidr.contains(address) && !blocks.hold(address)
  }
}
