internal import Base

/// `cluster/<c>/nodes`: roughly how many nodes of a cluster need an address in each slice, for an admin's plans.
public enum NodeCount {
  /// Returns the published number; `nil` if the cluster has published none.
  static func of(_ cluster: String, in source: some RegisterSource) -> Int? {
    let count = source.value(SlicePath.clusterNodes(cluster).text)?["count"]?.integer
    return count.map { Int(UInt16(clamping: $0)) }
  }

  /// Returns the write that publishes a number, if it is off by more than a tenth and more than four. So an autoscaler
  /// causes few changes, and a small cluster none.
  public static func write(_ count: Int, of cluster: String, in source: some RegisterSource)
    -> RegisterWrite?
  {
    let (published, count) = (of(cluster, in: source) ?? 0, UInt16(clamping: count))
    guard abs(Int(count) - published) > max(4, published / 10) else { return nil }
    return RegisterWrite(
      path: SlicePath.clusterNodes(cluster).text, value: ["count": .integer(Int64(count))])
  }
}
