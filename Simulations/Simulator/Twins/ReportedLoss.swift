/// A loss of requests that Starling cannot prevent, and has to report.
///
/// It is a violation unless `starling doctor` or an Event names the Service. Each has a seed in
/// `Simulations/failed-seeds.txt` that has to reach it.
public enum ReportedLoss: String, CaseIterable, Sendable {
  /// Without a leader or an API server, clients keep to remote Pods that have gone, where no node can avoid those.
  case staleRemoteList = "stale-remote-list"
  /// Clients outside the slice meet borrowed endpoints beside the first ready Pod, while the API server refuses all of Starling.
  case outsiderAtFirstPod = "outsider-at-first-pod"
  /// With `span=true` and agents that do not find kube-proxy, a node's list of own Pods is missing or old.
  case spanWithoutLabel = "span-without-label"
}
