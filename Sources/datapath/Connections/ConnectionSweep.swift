public import Base
public import Slices

/// Chooses the open connections that a change of the access rules ends, in slices with `access.endConnections`.
///
/// Only the loss of a rule starts a sweep, so a caller or an endpoint that is missing for a moment loses no connection.
public struct ConnectionSweep: Sendable {
  /// Each slice's `AccessFilter.ending`, keyed by its range.
  public typealias Digests = [String: String]

  /// The value to keep once the sweep is done.
  public private(set) var digests: Digests
  private var borders: [(border: SliceBorder, judge: AccessJudge)] = []

  /// Takes the slices whose rules are in force, and the digests of the last sweep. Slices that are missing keep theirs.
  public init(_ all: [SliceBorder], after last: Digests) {
    digests = last
    for border in all {
      let key = "\(border.cidr)"
      digests[key] = border.filter?.ending
      guard let filter = border.filter, let ending = filter.ending, ending != last[key] else {
        continue
      }
      let rules = Set(ending.split(separator: " "))
      if last[key]?.split(separator: " ").allSatisfy(rules.contains) != true {
        borders.append((border, AccessJudge(filter)))
      }
    }
  }

  /// The families in which connections have to be checked.
  public var families: Set<IPAddress.Family> { Set(borders.map(\.border.cidr.network.family)) }

  /// Returns true if a new connection with these addresses would be refused.
  ///
  /// - Parameters:
  ///   - dialled: the destination of its first packet.
  ///   - target: the same after its translation.
  public func ends(
    from source: IPAddress, dialled: IPEndpoint, target: IPEndpoint, _ transport: TransportProtocol
  ) -> Bool {
    borders.contains { border, judge in
      if border.isRemote(source) {
        return border.blocks.hold(dialled.address)
          && judge.rule(.inbound, from: source, to: dialled, transport) == nil
      }
      // The callers of a gateway dial one of its ports.
      let destination = border.cidr.contains(dialled.address) ? dialled : target
      return border.isRemote(target.address) && !judge.isExempt(target.address)
        && judge.rule(.outbound, from: source, to: destination, transport) == nil
    }
  }
}
