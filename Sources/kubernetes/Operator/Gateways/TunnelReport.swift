public import Base
public import Kubernetes
internal import Tunnel

/// One tunnel in a SliceGateway's status.
public struct TunnelReport: Hashable, Sendable {
  public var remote: String
  public var replica: String
  public var state: TunnelState
  public var texts: [Text: String] = [:]
  public var figures: [Figure: Int64] = [:]
  /// True if the remote gateway sees this gateway at another address.
  public var isTranslated: Bool?

  public enum Text: String, CaseIterable, Hashable, Sendable {
    case endpoint, relay, observed, cipher, keyExchange, lastError

    var limit: Int { self == .lastError ? 1024 : 64 }
  }

  public enum Figure: String, CaseIterable, Hashable, Sendable {
    case epoch, keyAgeSeconds, roundTripMicroseconds, jitterMicroseconds, lossPermille, pathSize
    case sentPackets, sentBytes, receivedPackets, receivedBytes
    case transmitBitsPerSecond, receiveBitsPerSecond
    case handshakes, failedHandshakes, rekeys
    /// The expiries are in seconds since 1970.
    case localCertificateExpiry, remoteCertificateExpiry
  }

  public init(remote: String, replica: String, state: TunnelState) {
    self.remote = remote
    self.replica = replica
    self.state = state
  }

  public init?(_ json: JSON) {
    guard let remote = json["remote"]?.string, let replica = json["replica"]?.string,
      let state = TunnelState(rawValue: json["state"]?.string?.lowercased() ?? "")
    else { return nil }
    self.init(remote: remote, replica: replica, state: state)
    for text in Text.allCases { texts[text] = json[text.rawValue]?.string }
    for figure in Figure.allCases {
      figures[figure] = json[figure.rawValue]?.integer.map { max(0, $0) }
    }
    isTranslated = json["translated"]?.bool
  }

  public var json: JSON {
    // Kubernetes capitalises the values of an enumeration.
    let name = state.rawValue.prefix(1).uppercased() + state.rawValue.dropFirst()
    var out: [String: JSON?] = [
      "remote": .string(remote), "replica": .string(replica), "state": .string(name),
      "translated": isTranslated.map { .bool($0) },
    ]
    for (text, value) in texts { out[text.rawValue] = .string(String(value.prefix(text.limit))) }
    for (figure, value) in figures { out[figure.rawValue] = .integer(max(0, value)) }
    return .object(out)
  }
}

/// The report of one gateway's feed on one slice: the status of a SliceGateway.
public struct SliceGatewayReport: Hashable, Sendable {
  public var slice: String
  /// The name of the gateway within its cluster.
  public var gateway: String
  /// The name of the Pod that reports.
  public var pod: String
  public var listen: String
  /// The tunnels, ascending by remote cluster and replica.
  public var tunnels: [TunnelReport]
  /// The reason why the slice is not served; empty if it is served.
  public var failure: String
  /// True if the gateway's process does not answer its feed.
  public var isSilent: Bool
  /// The time of the report, in RFC 3339 format.
  public var reported: String
  /// The digest of the plan that is in force; `nil` in release 0.1.0.
  public var plan: String?
  /// The exported services with the most traffic.
  public var services: [ServiceBytes] = []
  /// The underlay addresses of the nodes that do not answer the gateway, ascending.
  public var lostNodes: [IPAddress] = []

  /// The field manager of the status.
  public static let manager = "starling-gateway"
  public static let tunnelLimit = 1024

  public init(
    slice: String, gateway: String, pod: String, listen: String = "",
    tunnels: [TunnelReport] = [], failure: String = "", isSilent: Bool = false,
    reported: String = ""
  ) {
    self.slice = slice
    self.gateway = gateway
    self.pod = pod
    self.listen = listen
    self.tunnels = tunnels
    self.failure = failure
    self.isSilent = isSilent
    self.reported = reported
  }

  /// Reads the report from a SliceGateway; `nil` if no feed has reported yet.
  public init?(_ object: KubernetesObject) {
    guard let slice = object.spec["slice"]?.string, let gateway = object.spec["gateway"]?.string,
      let reported = object.status["reported"]?.string
    else { return nil }
    self.init(
      slice: slice, gateway: gateway, pod: object.status["pod"]?.string ?? "",
      listen: object.status["listen"]?.string ?? "",
      tunnels: (object.status["tunnels"]?.array ?? []).prefix(Self.tunnelLimit)
        .compactMap { TunnelReport($0) },
      failure: object.status["failure"]?.string ?? "",
      isSilent: object.status["silent"]?.bool ?? false, reported: reported)
    plan = object.status["plan"]?.string
    lostNodes = (object.status["lostNodes"]?.array ?? []).compactMap { IPAddress($0.string ?? "") }
    services = (object.status["services"]?.array ?? []).prefix(ServiceBytes.limit).compactMap {
      ServiceBytes($0, slice: slice)
    }
  }

  /// The clusters with an established tunnel.
  public var reachable: Set<String> {
    Set(tunnels.filter { $0.state == .established }.map(\.remote))
  }

  /// Whether a tunnel has found a path for large frames.
  var hasLargeFrames: Bool {
    tunnels.contains { $0.figures[.pathSize] ?? 0 > TunnelLimits.innerMTU + PacketHeader.overhead }
  }

  /// The values whose changes have to be reported at once.
  public var urgent: [String] {
    [pod, failure, plan ?? "", "\(isSilent)", "\(hasLargeFrames)", "\(lostNodes)"]
      + tunnels.map { "\($0.remote)/\($0.replica)=\($0.state)" }
  }

  /// Returns the report as the status of a SliceGateway.
  ///
  /// - Parameter observed: the conditions of the last report.
  public func status(over observed: JSON?, now milliseconds: UInt64) -> JSON {
    let shown = tunnels.prefix(Self.tunnelLimit)
    let up = shown.count { $0.state == .established }
    let trips = shown.compactMap { $0.figures[.roundTripMicroseconds] }
    let losses = shown.compactMap { $0.figures[.lossPermille] }
    let expiries = shown.compactMap { $0.figures[.localCertificateExpiry] }
    func rate(_ figure: TunnelReport.Figure) -> String {
      Self.rate(shown.reduce(0) { $0 &+ ($1.figures[figure] ?? 0) })
    }
    let conditions = [condition(up, shown.count)].json(
      over: observed, generation: 1, now: milliseconds)
    let expires = expiries.min().map { CivilDate.rfc3339(UInt64(max(0, $0)) &* 1000) }
    let loss = losses.max().map { "\($0 / 10).\($0 % 10)%" }
    let out: [String: JSON?] = [
      "pod": .string(pod), "listen": .string(listen), "reported": .string(reported),
      "up": .string("\(up)/\(shown.count)"), "silent": .bool(isSilent),
      "plan": plan.map { .string($0) },
      "lostNodes": lostNodes.isEmpty ? nil : .array(lostNodes.map { .string("\($0)") }),
      "services": services.isEmpty ? nil : .array(services.prefix(ServiceBytes.limit).map(\.json)),
      "failure": failure.isEmpty ? nil : .string(String(failure.prefix(1024))),
      "roundTrip": trips.max().map { .string(Self.time($0)) },
      "loss": loss.map { .string($0) },
      "transmitRate": .string(rate(.transmitBitsPerSecond)),
      "receiveRate": .string(rate(.receiveBitsPerSecond)),
      "certificateExpires": expires.map { .string($0) },
      "tunnels": .array(shown.map(\.json)), "conditions": conditions,
    ]
    return JSON.object(out).printable
  }

  private func condition(_ up: Int, _ count: Int) -> Condition {
    if isSilent {
      return Condition(
        "Ready", false, reason: GatewayReason.silent.rawValue,
        message: "the gateway does not report")
    }
    if !failure.isEmpty {
      return Condition("Ready", false, reason: GatewayReason.notServed.rawValue, message: failure)
    }
    if up == count {
      return Condition(
        "Ready", true, reason: (count == 0 ? GatewayReason.noTunnels : .established).rawValue,
        message: count == 0 ? "no tunnel is needed" : "all tunnels answer")
    }
    return Condition(
      "Ready", false,
      reason: (up == 0 ? GatewayReason.notEstablished : .partlyEstablished).rawValue,
      message: "\(up) of \(count) tunnels answer")
  }

  static func time(_ microseconds: Int64) -> String {
    microseconds < 1000
      ? "\(microseconds)us" : "\(microseconds / 1000).\(microseconds % 1000 / 100)ms"
  }

  static func rate(_ bits: Int64) -> String {
    let units: [(name: String, size: Int64)] = [
      ("Gbit/s", 1_000_000_000), ("Mbit/s", 1_000_000), ("kbit/s", 1000),
    ]
    for (name, size) in units where bits >= size {
      return "\(bits / size).\(bits % size * 10 / size) \(name)"
    }
    return "\(bits) bit/s"
  }
}
