public import Base
internal import Replication

/// The register `slice/<s>/replicas/<c>/<namespace>/<name>`: what one cluster says of a spread's Deployment.
public struct ReplicaReport: Hashable, Sendable {
  /// Whether the cluster scales the Deployment, or why it does not. The names are stable across releases.
  public enum State: String, CaseIterable, Hashable, Sendable {
    case scaling = "Scaling"
    case notKubernetes = "NotKubernetes"
    case notInSlice = "NamespaceNotInSlice"
    case noRole = "RoleMissing"
    case noDeployment = "DeploymentMissing"
    case noConsent = "NoConsent"
    case invalidCap = "InvalidCap"
    case noAutoscalerConsent = "NoConsentOnHPA"
    /// The HPA belongs to another controller, which would undo every change.
    case autoscalerManaged = "HPAManaged"
    /// Another client has set 0 replicas, at which an HPA leaves a Deployment alone.
    case autoscalerOff = "HPADisabled"
    /// Another client keeps setting the count back.
    case contested = "Contested"
  }

  /// The state of the Pods of the Deployment's present template. The names are stable across releases.
  public enum Pods: String, Hashable, Sendable {
    case untried = "Untried"
    case running = "Running"
    /// Some have not been ready for `pendingAfter`, although the cluster is not full.
    case failing = "Failing"
    /// A rollout may end no old Pod, and has found no room for a new one.
    case blocked = "Blocked"
  }

  public var state: State
  /// The most replicas that the cluster's owners allow.
  public var cap = 0
  /// The Deployment's present count.
  public var replicas = 0
  public var ready = 0
  /// The Pods that fit, once others have found no room for `pendingAfter`.
  public var ceiling: Int?
  /// The share that the cluster has computed for itself. Others rely on no more of its Pods than this, so it is 0
  /// while `ready` may be out of date.
  public var share = 0
  /// Absent from a release that neither gives away nor takes over the share of failing Pods.
  public var pods: Pods?
  /// While Pods fail or are blocked: the replicas that are to stay if other clusters can run the rest.
  public var working: Int?
  /// The highest number of ready Pods since just before a rollout, while that is less than `replicas`.
  public var peak: Int?

  public init(_ state: State) { self.state = state }

  /// Reads a register; `nil` if it is not valid.
  public init?(_ value: Value) {
    guard let report = try? Self.read(value) else { return nil }
    self = report
  }

  public var register: Value { value() }
}

extension ReplicaReport: SliceSection {
  package init(reading reader: inout FieldReader) {
    // A later release may know more reasons not to scale.
    self.init(reader.string("state").flatMap(State.init) ?? .noConsent)
    let counts = 0...Spread.replicaLimit
    cap = reader.integer("cap", in: counts) ?? 0
    replicas = reader.integer("replicas", in: counts) ?? 0
    ready = reader.integer("ready", in: counts) ?? 0
    ceiling = reader.integer("ceiling", in: counts)
    share = reader.integer("share", in: counts) ?? 0
    pods = reader.string("pods").map { Pods(rawValue: $0) ?? .untried }
    working = reader.integer("working", in: counts)
    peak = reader.integer("peak", in: counts)
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("state", .string(state.rawValue))
    writer.put("cap", cap, default: 0)
    writer.put("replicas", replicas, default: 0)
    writer.put("ready", ready, default: 0)
    if let ceiling { writer.put("ceiling", .integer(Int64(ceiling))) }
    writer.put("share", share, default: 0)
    if let pods { writer.put("pods", .string(pods.rawValue)) }
    if let working { writer.put("working", .integer(Int64(working))) }
    if let peak { writer.put("peak", .integer(Int64(peak))) }
  }
}

extension RegisterSource {
  /// Returns what a cluster has published about a Deployment; `nil` without a valid report.
  public func report(of cluster: String, on deployment: DeploymentName, in slice: String)
    -> ReplicaReport?
  {
    let path = SlicePath.replicas(slice: slice, cluster: cluster, deployment: deployment)
    return value(path.text, in: .slice(slice)).flatMap { ReplicaReport($0) }
  }
}
