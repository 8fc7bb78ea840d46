internal import Base
internal import Slices

/// Counts the slices and tunnels that the gateways of each cluster have to serve.
public struct GatewayLoad: Sendable {
  /// The limits of one gateway, as in `TunnelLimits`.
  public static let tunnelLimit = 6_000
  public static let sliceLimit = 1_024

  /// The tunnels of one gateway, by slice, then cluster.
  private var tunnels: [String: [String: Int]] = [:]
  private var totals: [String: (slices: Int, tunnels: Int)] = [:]

  /// Returns the tunnels that a gateway of each member has in a slice.
  ///
  /// - Parameter published: the number of gateways that members have published. The others count as the slice asks.
  static func tunnels(
    _ network: SliceNetwork?, _ members: [SliceMember], published: [String: Int]
  ) -> [String: Int] {
    guard let network, network.overlay != .none else { return [:] }
    var gateways: [String: Int] = [:]
    for member in members {
      gateways[member.cluster] = published[member.cluster] ?? member.gateway.replicas
    }
    var out = gateways.mapValues { _ in 0 }
    switch network.topology {
    case .fullMesh, .hubAndSpoke:
      let all = gateways.values.reduce(0, +)
      out = gateways.mapValues { all - $0 }
    case .custom(let links):
      for link in Set(links) {
        out[link.first]? += gateways[link.second] ?? 0
        out[link.second]? += gateways[link.first] ?? 0
      }
    }
    return out
  }

  mutating func set(_ slice: String, tunnels new: [String: Int]) {
    for (counts, sign) in [(exchange(&tunnels[slice], with: new) ?? [:], -1), (new, 1)] {
      for (cluster, count) in counts {
        totals[cluster, default: (0, 0)].slices += sign
        totals[cluster, default: (0, 0)].tunnels += sign * count
      }
    }
  }

  /// Returns why a cluster cannot take this number of tunnels in a slice. A change that adds nothing always passes.
  func excess(of cluster: String, tunnels count: Int, in slice: String) -> String? {
    let (old, total) = (tunnels[slice]?[cluster], totals[cluster] ?? (0, 0))
    if old == nil, total.slices >= Self.sliceLimit {
      return
        "\(cluster) is in \(total.slices) slices with an overlay already, which is the limit of a gateway"
    }
    let sum = total.tunnels - (old ?? 0) + count
    guard sum > Self.tunnelLimit, sum > total.tunnels else { return nil }
    return
      "a gateway of \(cluster) would have \(sum) tunnels, one to each remote gateway in each slice; the limit is "
      + "\(Self.tunnelLimit). Use fewer slices or gateway.replicas, or a Custom topology"
  }
}
