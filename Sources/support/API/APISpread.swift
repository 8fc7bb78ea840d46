/// One spread of `GET /v1/spreads`, as this peer's cluster computes it. Ascending by slice and Deployment.
public struct APISpread: Codable, Hashable, Sendable {
  public struct Cluster: Codable, Hashable, Sendable {
    public var name: String
    /// `Scaling`, or the reason why the cluster does not run any share that its cap allows.
    public var state: String
    public var share: Int
    /// This and the next are `nil` if the cluster has not reported, or its peer cannot see the Deployment.
    public var replicas: Int?
    public var ready: Int?
    /// The most replicas that the cluster allows; `nil` without consent.
    public var cap: Int?
    /// The Pods that fit; `nil` while all do.
    public var ceiling: Int?

    public init(name: String, state: String, share: Int) {
      self.name = name
      self.state = state
      self.share = share
    }
  }

  public var slice: String
  /// `namespace/name`.
  public var deployment: String
  public var replicas: Int
  /// The ready Pods of the clusters that get traffic.
  public var ready: Int
  public var state: String
  public var detail: String
  public var clusters: [Cluster]

  public init(
    slice: String, deployment: String, replicas: Int, ready: Int, state: String, detail: String,
    clusters: [Cluster]
  ) {
    self.slice = slice
    self.deployment = deployment
    self.replicas = replicas
    self.ready = ready
    self.state = state
    self.detail = detail
    self.clusters = clusters
  }
}
