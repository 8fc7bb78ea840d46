public import Base
public import Kubernetes
public import NodeObjects
public import Slices

/// How a node agent fares: a file beside its document, by which others tell the cluster. The file's time
/// says that the agent is there.
public struct NodeStatus: Hashable, Sendable {
  /// The reason why the kernel differs from the document; empty if they agree.
  public var problem: String
  /// Slices that cannot be served here, and why.
  public var unserved: [String: String]
  /// Digest of the document that is in force; empty: there was none yet.
  public var document: String
  /// `AccessCounts.json` of this node.
  public var access: JSON?
  public var probes = ProbeResults()
  /// The reason why connections are not counted.
  public var countingProblem: String?
  /// Whether kube-proxy translates the calls of the node's Pods.
  public var hasKubeProxy = false
  public var translation = ClusterIPTranslation.unknown
  /// See `PodAddresses.reused`.
  public var reusedAddresses: [String] = []
  /// See `NodeProbes.lost`.
  public var lostNodes: [String: [IPAddress]] = [:]
  /// The gateways' answers; `nil` if the node has no gateway to reach.
  public var gateways: GatewayReach?
  /// The `GRODevices` on which the setting is off.
  public var groDevices: [String] = []

  /// An agent that left its file alone for longer is not there.
  public static let silenceSeconds = 60
  /// The size limit of the file, in bytes.
  public static let limit = 4 << 20

  public static func path(forDocument path: String) -> String { path + ".status" }

  public init(
    problem: String = "", unserved: [String: String] = [:], document: String = "",
    access: JSON? = nil
  ) {
    self.access = access
    self.problem = String(problem.prefix(Condition.messageLimit))
    self.unserved = unserved
    self.document = document
  }

  /// Identifies a document. Not for security: a process that can write one file can write both.
  public static func digest(ofDocument bytes: [UInt8]) -> String {
    String(StableHash.of(bytes: bytes), radix: 16)
  }

  public init(_ json: JSON) {
    self.init(
      problem: json["problem"]?.string ?? "", unserved: json["unserved"]?.texts ?? [:],
      document: json["document"]?.string ?? "", access: json["access"])
    countingProblem = json["countingProblem"]?.string
    hasKubeProxy = json["kubeProxy"] == true
    translation = ClusterIPTranslation(rawValue: json["translation"]?.string ?? "") ?? .unknown
    reusedAddresses = json["reusedAddresses"]?.array?.compactMap(\.string) ?? []
    groDevices = json[GRODevices.statusField]?.array?.compactMap(\.string) ?? []
    gateways = json["gateways"].map(GatewayReach.init)
    probes = ProbeResults(json: json["probes"] ?? .null)
    for slice in json["lostNodes"]?.members ?? [] {
      lostNodes[slice.name] = (slice.value.array ?? []).compactMap { IPAddress($0.string ?? "") }
    }
  }

  public var json: JSON {
    let lost = lostNodes.mapValues { JSON?(.array($0.map { .string("\($0)") })) }
    return .object([
      "problem": .string(problem), "unserved": .texts(unserved), "document": .string(document),
      "access": access, "probes": probes.outcomes.isEmpty ? nil : probes.json,
      "countingProblem": countingProblem.map(JSON.string),
      "kubeProxy": hasKubeProxy ? true : nil,
      "translation": translation == .unknown ? nil : .string(translation.rawValue),
      "reusedAddresses": reusedAddresses.isEmpty ? nil : .array(reusedAddresses.map(JSON.string)),
      "lostNodes": lost.isEmpty ? nil : .object(lost), "gateways": gateways?.json,
      GRODevices.statusField: groJSON,
    ])
  }

  /// `groDevices` as a NodeNetwork's status has them.
  public var groJSON: JSON? { groDevices.isEmpty ? nil : .array(groDevices.map(JSON.string)) }

  /// A summary of the problems for people; empty if all is as it should be.
  public var text: String {
    let slices = unserved.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }
    return ([problem] + slices + [gateways?.text ?? ""]).filter { !$0.isEmpty }
      .joined(separator: "; ")
  }

  /// True if the node's Pods can call other clusters in all of its slices.
  public var servesPods: Bool { !document.isEmpty && unserved.isEmpty && gateways?.hasWay != false }

  /// The reason why a NodeNetwork is `Ready`, or is not.
  public enum Reason: String, CaseIterable, Sendable {
    /// `Ready=True`. The agent has configured the node.
    case applied = "Applied"
    /// `Ready=False`. The agent could not apply its configuration.
    case notApplied = "NotApplied"
    /// `Ready=False`. The node cannot serve a slice, for example because CIDRs overlap.
    case notServed = "NotServed"
    /// `Ready=False`. The agent does not report. The node's network stays, and changes do not apply.
    case agentSilent = "AgentSilent"
    /// `Ready=False`. A gateway has not answered the node for 5 s. Check the [ports between
    /// nodes](docs/start/requirements.md#ports-between-nodes).
    case gatewaysUnreachable = "GatewaysUnreachable"
  }

  /// The reasons of the condition `GatewaysReachable`.
  private enum Reach: String {
    /// `GatewaysReachable=True`. All gateways answer the node. The condition is absent if the node has none to reach.
    case answered = "Answered"
    /// `GatewaysReachable=False`. Some gateways answer.
    case partlyAnswered = "PartlyAnswered"
    /// `GatewaysReachable=False`. No gateway answers.
    case noAnswer = "NoAnswer"
  }

  /// Returns the conditions of a NodeNetwork, with `Ready` first; `nil` while an agent without a problem waits for its gateways.
  ///
  /// - Parameter status: `nil` if the agent does not report.
  public static func conditions(_ status: Self?) -> [Condition]? {
    guard let gateways = status?.gateways else { return [condition(status)] }
    guard gateways.isSettled else {
      return status?.text.isEmpty == false ? [condition(status)] : nil
    }
    let isReached = gateways.silent.isEmpty
    return [
      condition(status),
      Condition(
        reachable, isReached,
        reason: (isReached ? Reach.answered : gateways.hasWay ? .partlyAnswered : .noAnswer)
          .rawValue,
        message: gateways.text),
    ]
  }

  /// Condition `Ready` of a NodeNetwork.
  ///
  /// - Parameter status: `nil`: the agent says nothing.
  public static func condition(_ status: Self?) -> Condition {
    guard let status else {
      return condition(
        .agentSilent,
        "starling-node does not report; the node's network stays as it is, and changes do not apply"
      )
    }
    if !status.problem.isEmpty { return condition(.notApplied, status.text) }
    if !status.unserved.isEmpty { return condition(.notServed, status.text) }
    return condition(status.text.isEmpty ? .applied : .gatewaysUnreachable, status.text)
  }

  private static func condition(_ reason: Reason, _ message: String) -> Condition {
    Condition(ready, reason == .applied, reason: reason.rawValue, message: message)
  }

  private static let (ready, reachable) = ("Ready", "GatewaysReachable")

  private static func condition(_ type: String, of network: KubernetesObject) -> JSON? {
    network.status["conditions"]?.array?.first { $0["type"]?.string == type }
  }

  /// Returns the reason of a NodeNetwork's condition `Ready`; `nil` if no agent has reported.
  public static func reason(of network: KubernetesObject) -> Reason? {
    condition(ready, of: network)?["reason"]?.string.flatMap { Reason(rawValue: $0) }
  }

  /// Returns true if a node's agent has reported that all gateways answer.
  public static func reachesGateways(_ network: KubernetesObject) -> Bool {
    condition(reachable, of: network)?["status"] == "True"
  }

  /// Returns true if some of a node's gateways answer, and others do not.
  public static func reachesSomeGateways(_ network: KubernetesObject) -> Bool {
    condition(reachable, of: network)?["reason"]?.string == Reach.partlyAnswered.rawValue
  }

  /// Returns each node whose NodeNetwork is not `Ready`, with the condition's message.
  public static func problems(_ networks: [KubernetesObject]) -> [(node: String, message: String)] {
    networks.compactMap { network in
      let ready = condition(Self.ready, of: network)
      return ready?["status"] == "False" ? (network.name, ready?["message"]?.string ?? "") : nil
    }
  }

  /// The number of nodes by state; `nil`: no agent has reported.
  public static func counts(_ networks: [KubernetesObject]) -> [Reason?: Int] {
    networks.reduce(into: [:]) { $0[reason(of: $1), default: 0] += 1 }
  }
}
