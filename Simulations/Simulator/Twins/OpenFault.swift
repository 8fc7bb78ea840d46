/// A known fault that the runs with twins show, and that is not a violation under the conditions that its check names.
///
/// Each has a seed in `Simulations/failed-seeds.txt` that has to show it, so a fix has to remove its case.
public enum OpenFault: String, CaseIterable, Sendable {
  /// A node's own list of local Pods has one that kube-proxy has dropped.
  case staleLocalList = "stale-local-list"
  /// With `span=true`, kube-proxy uses borrowed endpoints before the node has its rules for them, or after it dropped those.
  case spanOutOfStep = "span-out-of-step"
  /// Without a leader or an API server, clients keep to remote Pods that have gone, where no node can avoid those.
  case staleRemoteList = "stale-remote-list"
  /// Clients outside the slice meet borrowed endpoints beside the first ready Pod, while the API server refuses all of Starling.
  case outsiderAtFirstPod = "outsider-at-first-pod"
}
