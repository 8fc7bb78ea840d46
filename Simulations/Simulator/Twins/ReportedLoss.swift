/// A loss of requests that only a write to the API server would end, at a time when nothing of Starling can make that write.
///
/// It is a violation unless `starling doctor` would name the Service. Each has a seed in `Simulations/failed-seeds.txt` that
/// has to reach it.
public enum ReportedLoss: String, CaseIterable, Sendable {
  /// Without a leader or an API server, clients keep to remote Pods that have gone, where no node can avoid those.
  case staleRemoteList = "stale-remote-list"
  /// Clients outside the slice meet borrowed endpoints beside the first ready Pod, while the API server refuses all of Starling.
  case outsiderAtFirstPod = "outsider-at-first-pod"
}
