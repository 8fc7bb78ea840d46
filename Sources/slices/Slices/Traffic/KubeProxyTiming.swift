/// The timing of kube-proxy, from which the waits for it are derived.
public enum KubeProxyTiming {
  /// kube-proxy applies changes at most once in `minSyncPeriod`, by default 1 s
  /// (kubernetes.io/docs/reference/networking/virtual-ips).
  public static let syncPeriod: Duration = .seconds(1)
}
