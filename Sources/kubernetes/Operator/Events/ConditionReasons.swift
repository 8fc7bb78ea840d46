// docs/reference/events.md is generated from the comments of the cases. Alerts match the names, so a released one stays.

/// The reasons of the conditions `Valid` and `Ready` of a ServiceExport.
enum ExportReason: String, Sendable {
  /// `Valid=True`. The Service exists.
  case valid = "Valid"
  /// `Valid=False`. The namespace has no Service of that name.
  case noService = "NoService"
  /// `Valid=False`. The Service has the type ExternalName.
  case invalidServiceType = "InvalidServiceType"
  /// `Ready=True`. The export is published, with or without endpoints.
  case exported = "Exported"
  /// `Ready=False`. It is not published yet, or is not allowed. See the message.
  case pending = "Pending"
  /// `Ready=False`. The export is not valid.
  case failed = "Failed"
}

/// The reasons of the condition of a ServiceImport.
enum ImportReason: String, Sendable {
  /// `Ready=True`. An endpoint is reachable.
  case ready = "Ready"
  /// `Ready=False`. No ready endpoint is reachable, or the import has no address yet.
  case pending = "Pending"
  /// `Ready=False`. This cluster has none of the service's IP families.
  case ipFamilyNotSupported = "IPFamilyNotSupported"
  /// `Ready=False`. The service is headless, and this cluster has [no node
  /// agents](docs/reference/platforms.md#gateway-only-mode).
  case headlessNotSupported = "HeadlessNotSupported"
}

/// The reasons of the conditions that a Slice has in a member cluster.
enum SliceReason: String, Sendable {
  /// `Ready=True`. This cluster is an active member.
  case active = "Active"
  /// `Ready=False`. It is not. If the slice has a [problem](docs/reference/events.md#problems-of-a-slice), the condition
  /// has that reason.
  case notActive = "NotActive"
  /// `Spread=True`. The replicas of all its spreads have a cluster. `Spread=False` has a spread's
  /// [state](docs/reference/spread.md#states) as its reason, and does not affect `Ready`.
  case placed = "Placed"
  /// `AddressesLow=True`. This cluster uses 80% of [a pool of
  /// addresses](docs/reference/slices.md#when-addresses-run-low). Below that, the condition is absent.
  case nearlyExhausted = "NearlyExhausted"
  /// `AddressesLow=True`. This cluster needs more addresses than it has.
  case exhausted = "Exhausted"
}

/// The reasons of the condition of a SliceGateway.
enum GatewayReason: String, Sendable {
  /// `Ready=True`. All tunnels answer.
  case established = "Established"
  /// `Ready=True`. No tunnel is needed.
  case noTunnels = "NoTunnels"
  /// `Ready=False`. Some tunnels do not answer.
  case partlyEstablished = "PartlyEstablished"
  /// `Ready=False`. No tunnel answers.
  case notEstablished = "NotEstablished"
  /// `Ready=False`. The gateway cannot serve the slice.
  case notServed = "NotServed"
  /// `Ready=False`. The gateway does not report.
  case silent = "Silent"
}

/// The reasons of the conditions of a ClusterProfile.
enum ProfileReason: String, Sendable {
  /// `ControlPlaneHealthy=True`. A peer of that cluster answers and reports no outage.
  case healthy = "Healthy"
  /// `ControlPlaneHealthy=False`. Its peers cannot reach their API server.
  case apiServerUnreachable = "APIServerUnreachable"
  /// `ControlPlaneHealthy=False`. No peer of that cluster answers.
  case peerUnreachable = "PeerUnreachable"
  /// `Joined=True`. A peer of the cluster has joined.
  case joined = "Joined"
  /// `Joined=False`. The cluster is admitted, and no peer has joined.
  case admitted = "Admitted"
}

/// The phases of a ClusterPeer, which are also the reasons of its condition.
enum PeerReason: String, Sendable {
  /// `Ready=True`. A peer of that cluster answers.
  case alive = "Alive"
  /// `Ready=True`. It answers unreliably.
  case degraded = "Degraded"
  /// `Ready=False`. It has stopped answering.
  case suspect = "Suspect"
  /// `Ready=False`. It has not answered for so long that it counts as down.
  case dead = "Dead"
  /// `Ready=False`. It has announced that it stops.
  case left = "Left"
  /// `Ready=False`. This peer has not heard of it yet.
  case unknown = "Unknown"
}

/// The reasons that a peer writes into the condition of the cluster's other peer Pod.
enum PodReason: String, Sendable {
  /// `Ready=False`. Its DNS server does not answer the other peer, so the Pod gets no queries.
  case notAnswering = "NotAnswering"
}

/// The reasons of the phases of a SignedChangeset.
public enum ChangesetReason: String, Sendable {
  /// *Accepted.* The peer has the change.
  case accepted = "Accepted"
  /// *Superseded.* Later changes replaced it.
  case superseded = "Superseded"
  /// *Pending.* The peer is checking it.
  case taken = "Taken"
  /// *Pending.* Its grant has not arrived.
  case grantUnknown = "GrantUnknown"
  /// *Pending.* It is dated in the future.
  case clockAhead = "ClockAhead"
  /// *Pending.* Its author sends changes too fast.
  case rateLimited = "RateLimited"
  /// *Pending.* The peer cannot accept changes now.
  case unavailable = "Unavailable"
  /// *Rejected.* `spec.changeset` cannot be decoded.
  case malformed = "Malformed"
  /// *Rejected.* A signature is invalid or missing.
  case badSignature = "BadSignature"
  /// *Rejected.* Its grant does not allow the change.
  case unauthorised = "Unauthorised"
  /// *Rejected.* It is void, for example because its grant was revoked.
  case notCounting = "NotCounting"
  /// *Rejected.* It was signed for another ClusterSet.
  case otherClusterSet = "OtherClusterSet"
  /// *Rejected.* It exceeds a quota.
  case overQuota = "OverQuota"
  /// *Rejected.* See the message.
  case refused = "Refused"
}
