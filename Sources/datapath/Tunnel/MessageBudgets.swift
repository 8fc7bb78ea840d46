internal import Base

/// The rates of session messages: one for each link, and above it one that the links of a cluster share.
struct MessageBudgets: Sendable {
  private struct Link {
    var cluster: String
    var tokens = TokenBucket()
  }

  /// By number.
  private var links: [Link?] = []
  private var clusters: [String: (links: Int, tokens: TokenBucket)] = [:]

  func cluster(of link: Int) -> String { links[link]?.cluster ?? "" }

  /// The number belongs to a link of this cluster from now on.
  mutating func open(_ link: Int, cluster: String) {
    while links.count <= link { links.append(nil) }
    clusters[cluster, default: (0, TokenBucket())].links += 1
    guard let old = exchange(&links[link], with: Link(cluster: cluster))?.cluster else { return }
    clusters[old]?.links -= 1
    if clusters[old]?.links == 0 { clusters[old] = nil }
  }

  mutating func admit(from link: Int, now: Instant) -> Bool {
    if links[link]?.tokens.take(of: TunnelLimits.linkMessages, now: now) == true { return true }
    let cluster = cluster(of: link)
    return clusters[cluster]?.tokens.take(of: TunnelLimits.clusterMessages, now: now) ?? false
  }
}
