public import Base
internal import Foundation
public import Host
public import PeerIO
public import Slices
internal import TunnelIO

/// The configuration of `starlingd`: every option of `ConfigurationOption.all`, checked.
public struct DaemonConfiguration: Hashable, Sendable {
  public enum Platform: String, Hashable, Sendable { case none, standalone, kubernetes }

  public struct API: Hashable, Sendable {
    public var listen: IPEndpoint?
    public var unixSocket: String
    public var maximumConnections: Int
    public var pushesPerMinute: Int
    public var trustsLoopback: Bool
  }

  public struct Standalone: Hashable, Sendable {
    public var services: String?
    public var dnsListen: [IPEndpoint]
    /// `workloads` or `all`.
    public var dnsClients: String
    /// Has no effect. The option stays because existing configurations can set it.
    public var interfacePrefix: String
  }

  public struct Kubernetes: Hashable, Sendable {
    /// Files separated by colons; `nil`: in the cluster.
    public var kubeconfig: String?
    public var context: String?
    public var namespace: String?
    /// The name of the Service whose addresses the peer advertises; `nil` if its addresses are fixed.
    public var advertiseService: String?
    /// The name of the Secret with the peer's identity; `nil` if the identity is in the data directory alone.
    public var identitySecret: String?
    /// The name of the Secret with the copy of the state; `nil` if no copy is kept.
    public var stateSecret: String?
    /// How long a peer that has joined keeps working after a request to stop.
    public var stopDelay: Duration
    /// The name of this peer's Pod, which is its host name.
    var podName = DaemonConfiguration.hostName
    /// `labelled` or `all`.
    public var consent: String
    /// `nodes` or `gateways`.
    public var dataPath: String
    /// Whether every NodeNetwork gets copies of what the NodeTables have for it.
    public var fillsNodeCopies: Bool
    public var dnsListen: [IPEndpoint]
    /// `none`, `coredns`, `coredns-custom` or `kube-dns`.
    public var dnsAdapter: String
    /// The names of ConfigMaps with a Corefile, besides `coredns` and `node-local-dns`.
    public var dnsConfigMaps: [String]
    /// Upper limit on gateways; 0: none.
    public var gatewayReplicas: Int
    public var gatewayImage: String
    public var gatewayNodeImage: String
  }

  public struct Gateway: Hashable, Sendable {
    public var listen: IPEndpoint?
    public var advertise: [IPEndpoint]
    public var takesLargeFrames: Bool
    /// Kilobits a second; 0: not known.
    public var linkKbps: Int
    /// Kilobits a second for each remote gateway; 0: no limit.
    public var relayKbps: Int
    /// The address that accepts TLS streams from gateways whose UDP is blocked; `nil` accepts none.
    public var streamListen: IPEndpoint?
    /// The addresses at which other clusters reach `streamListen`.
    public var streamAdvertise: [IPEndpoint]
    /// The DNS names in the options `advertise` and `streamAdvertise`.
    public var names: GatewayNames
    /// The files in which gateway processes find their plans, one each; empty: a gateway runs inside.
    public var planFiles: [String]
    public var workers: Int
  }

  public struct Ranges: Hashable, Sendable {
    public var pods: [IPPrefix]
    public var services: [IPPrefix]
    public var nodes: [IPPrefix]
  }

  public var dataDir: String
  public var cluster: String?
  public var listen: IPEndpoint
  public var advertise: [String]
  public var seeds: [String]
  /// The proxy to other clusters, for streams that get through no other way.
  public var proxy: HTTPProxy?
  public var joinToken: String?
  public var joinTokenFile: String?
  public var api: API
  public var metricsListen: IPEndpoint?
  public var tracesURL: String?
  /// 0 turns the flow log off.
  public var flowLinesPerSecond: Int
  /// A level's name as swift-log spells it.
  public var logLevel: String
  public var logFormat: StandardErrorLog.Format
  public var platform: Platform
  /// True if the platform follows from `standalone.*` options.
  public private(set) var isPlatformImplied = false
  public var standalone: Standalone
  public var kubernetes: Kubernetes
  public var gateway: Gateway
  public var ranges: Ranges
  public var limits: PeerLimits
  /// Clock offset above which the daemon warns.
  public var clockWarnOffset: Duration

  /// Each option with its value in force and where that comes from, for `--check-config`.
  public private(set) var effective: [Effective]

  public struct Effective: Hashable, Sendable {
    public var option: ConfigurationOption
    public var value: Value?
    public var source: ConfigurationSource?
  }

  /// Of the machine, or of the Pod.
  static let hostName =
    ProcessInfo.processInfo.environment["HOSTNAME"] ?? ProcessInfo.processInfo.hostName

  public init(_ loader: ConfigurationLoader) throws(ConfigurationErrors) {
    var settings = try loader.settings()
    if settings["platform"]?.source == .standard,
      let cause = ["standalone.services", "standalone.dns.listen"].compactMap({ settings[$0] })
        .first(where: { $0.value != "" && $0.value != [] })
    {
      settings["platform"] = cause
      settings["platform"]?.value = "standalone"
      isPlatformImplied = true
    }
    let read = Reader(settings: settings)
    dataDir = read.text("dataDir") ?? ""
    cluster = read.text("cluster")
    listen = read.endpoint("listen") ?? IPEndpoint(IPAddress(v4: 0), port: 7946)
    advertise = read.list("advertise") { AdvertisedAddress($0) }
      .filter { $0.hostName == nil || $0.hostName == Self.hostName }.map(\.address)
    seeds = read.list("seeds") { $0 }
    proxy = read.text("proxy").flatMap { HTTPProxy($0) }
    joinToken = read.text("joinToken")
    joinTokenFile = read.text("joinTokenFile")
    api = API(
      listen: read.endpoint("api.listen"), unixSocket: read.text("api.unixSocket") ?? "",
      maximumConnections: read.integer("api.maximumConnections"),
      pushesPerMinute: read.integer("api.pushesPerMinute"),
      trustsLoopback: read.text("api.unsignedReads") == "loopback")
    metricsListen = read.endpoint("metrics.listen")
    tracesURL = read.text("traces.url")
    flowLinesPerSecond = read.integer("flows.logLinesPerSecond")
    logLevel = read.text("log.level") ?? "info"
    logFormat = read.text("log.format").flatMap(StandardErrorLog.Format.init) ?? .text
    platform = read.text("platform").flatMap(Platform.init) ?? .none
    standalone = Standalone(
      services: read.text("standalone.services"),
      dnsListen: read.list("standalone.dns.listen") { IPEndpoint($0) },
      dnsClients: read.text("standalone.dns.clients") ?? "workloads",
      interfacePrefix: read.text("standalone.interfacePrefix") ?? "star")
    kubernetes = Kubernetes(
      kubeconfig: read.text("kubernetes.kubeconfig"),
      context: read.text("kubernetes.context"),
      namespace: read.text("kubernetes.namespace"),
      advertiseService: read.text("kubernetes.advertiseService"),
      identitySecret: read.text("kubernetes.identitySecret"),
      stateSecret: read.text("kubernetes.stateSecret"),
      stopDelay: read.duration("kubernetes.stopDelay"),
      consent: read.text("kubernetes.consent") ?? "labelled",
      dataPath: read.text("kubernetes.dataPath") ?? "nodes",
      fillsNodeCopies: read.text("kubernetes.nodeCopies") == "always",
      dnsListen: read.list("kubernetes.dns.listen") { IPEndpoint($0) },
      dnsAdapter: read.text("kubernetes.dns.adapter") ?? "none",
      dnsConfigMaps: read.list("kubernetes.dns.configMaps") { $0 },
      gatewayReplicas: read.integer("kubernetes.gateway.replicas"),
      gatewayImage: read.text("kubernetes.gateway.image") ?? "",
      gatewayNodeImage: read.text("kubernetes.gateway.nodeImage") ?? "")
    gateway = Gateway(
      listen: read.endpoint("gateway.listen"),
      advertise: read.list("gateway.advertise") { IPEndpoint($0) },
      takesLargeFrames: read.text("gateway.largeFrames") != "never",
      linkKbps: read.integer("gateway.linkKbps"),
      relayKbps: read.integer("gateway.relayKbps"),
      streamListen: read.endpoint("gateway.streamListen"),
      streamAdvertise: read.list("gateway.streamAdvertise") { IPEndpoint($0) },
      names: GatewayNames(
        datagrams: read.list("gateway.advertise") { NamedEndpoint($0) },
        streams: read.list("gateway.streamAdvertise") { NamedEndpoint($0) }),
      planFiles: read.list("gateway.planFile") { $0 },
      workers: read.integer("gateway.workers"))
    ranges = Ranges(
      pods: read.list("ranges.pods") { IPPrefix($0) },
      services: read.list("ranges.services") { IPPrefix($0) },
      nodes: read.list("ranges.nodes") { IPPrefix($0) })
    limits = PeerLimits(
      gossipBytesPerSecond: read.integer("limits.gossipBytesPerSecond"),
      gossipBurstBytes: read.integer("limits.gossipBurstBytes"),
      storeBytes: read.integer("limits.storeBytes"))
    clockWarnOffset = read.duration("clock.warnOffset")
    effective = ConfigurationOption.all.map {
      Effective(
        option: $0, value: settings[$0.name]?.value, source: settings[$0.name]?.source)
    }
  }

  /// Returns whether an option has its default because nothing sets it.
  func isDefault(_ name: String) -> Bool {
    effective.contains { $0.option.name == name && $0.source == .standard }
  }

  /// Reads settings that were checked already: an unset option, or "", is `nil`.
  private struct Reader {
    let settings: [String: ConfigurationLoader.Setting]

    func text(_ name: String) -> String? {
      guard let text = settings[name]?.value.string, !text.isEmpty else { return nil }
      return text
    }

    func endpoint(_ name: String) -> IPEndpoint? {
      text(name).flatMap { IPEndpoint($0) }
    }

    func integer(_ name: String) -> Int {
      Int(settings[name]?.value.integer ?? 0)
    }

    func duration(_ name: String) -> Duration {
      .milliseconds(text(name).flatMap { TimeSpan($0)?.milliseconds } ?? 0)
    }

    func list<T>(_ name: String, _ convert: (String) -> T?) -> [T] {
      (settings[name]?.value.list ?? []).compactMap { $0.string.flatMap(convert) }
    }
  }
}

extension ConfigurationOption {
  /// The default as it would be written in the file; `nil`: not set.
  public var standardText: String? { standard.map(DaemonConfiguration.inline) }
}

extension DaemonConfiguration {
  /// The effective configuration as a configuration file, each line with its source, without passwords.
  public var yaml: String {
    var out = ""
    var open: [String] = []
    for entry in effective {
      let parts = entry.option.name.split(separator: ".").map(String.init)
      let parents = Array(parts.dropLast())
      var depth = zip(open, parents).prefix { $0 == $1 }.count
      while depth < parents.count {
        out += String(repeating: "  ", count: depth) + parents[depth] + ":\n"
        depth += 1
      }
      open = parents
      let indent = String(repeating: "  ", count: parents.count)
      let name = parts.last ?? ""
      if let value = entry.value {
        let shown = entry.option.kind.withoutPassword(value)
        out += "\(indent)\(name): \(Self.inline(shown))  # \(entry.source?.description ?? "")\n"
      } else {
        out += "\(indent)# \(name): not set\n"
      }
    }
    return out
  }

  fileprivate static func inline(_ value: Value) -> String {
    switch value {
    case .string(let text): quoted(text)
    case .integer(let number): String(number)
    case .bool(let truth): String(truth)
    case .list(let items): "[" + items.map(inline).joined(separator: ", ") + "]"
    case .null, .bytes, .map: "null"
    }
  }

  /// Bare where YAML reads it back as the same text.
  private static func quoted(_ text: String) -> String {
    let safe = text.utf8.allSatisfy {
      (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0)
        || [45, 46, 47, 95].contains($0)
    }
    if safe, let first = text.utf8.first, !(48...57).contains(first), first != 45,
      !["true", "false", "null"].contains(text.lowercased())
    {
      return text
    }
    return YAMLDocument.quoted(text)
  }
}
