internal import Base

/// The section `slice/<s>/isolation`: which traffic may enter and leave the slice's namespaces.
public struct SliceIsolation: Hashable, Sendable {
  /// Whether isolation is enabled. Default `false`.
  public var enabled: Bool
  /// Namespaces outside the slice that may exchange traffic with it, ascending.
  public var allowedNamespaces: [String]
  /// The allowed ports; empty: all ports.
  public var ports: [PolicyPort]

  public init(enabled: Bool = false, allowedNamespaces: [String] = [], ports: [PolicyPort] = []) {
    self.enabled = enabled
    self.allowedNamespaces = allowedNamespaces.sorted()
    self.ports = ports
  }
}

/// A port of a policy: in manifests `{port: 8080, protocol: TCP}`, or just `8080`.
public struct PolicyPort: Hashable, Sendable {
  public var port: Int
  public var transport: TransportProtocol

  public init(port: Int, transport: TransportProtocol = .tcp) {
    self.port = port
    self.transport = transport
  }
}

extension PolicyPort {
  static func readList(_ reader: inout FieldReader) -> [PolicyPort] {
    var ports: [PolicyPort] = []
    for (value, path) in reader.list("ports", limit: ServiceExport.portLimit) {
      let map: Value = value.fields == nil ? ["port": value] : value
      var item = FieldReader(map, at: path, errors: reader.errors)
      let port = item.integer("port", in: 1...65535)
      if item.isAbsent("port") { item.missing("port", allowed: "1 to 65535") }
      let transport = item.choice("protocol", of: TransportProtocol.self) ?? .tcp
      item.refuseUnknownFields()
      if let port { ports.append(PolicyPort(port: port, transport: transport)) }
    }
    return ports
  }

  var value: Value { ["port": .integer(Int64(port)), "protocol": .string(transport.rawValue)] }
}

public enum TransportProtocol: String, CaseIterable, Hashable, Comparable, Sendable {
  case tcp = "TCP"
  case udp = "UDP"
  case sctp = "SCTP"

  /// IANA's protocol number.
  public var number: UInt8 {
    switch self {
    case .tcp: 6
    case .udp: 17
    case .sctp: 132
    }
  }

  public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

extension SliceIsolation: SliceSection {
  package init(reading reader: inout FieldReader) {
    reader.refuseNothing(in: "enabled", cure: "write true or false")
    reader.refuseNothing(in: "ports", cure: "name ports, or leave the field out to allow all")
    enabled = reader.bool("enabled") ?? false
    allowedNamespaces = reader.texts(
      "allowedNamespaces", limit: SliceMember.namespaceLimit, allowed: NameRules.labelRule
    ) { NameRules.isLabel($0) ? $0 : nil }.sorted()
    ports = PolicyPort.readList(&reader)
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("enabled", enabled, default: false)
    writer.put("allowedNamespaces", allowedNamespaces)
    writer.put("ports", ports, default: []) {
      .list($0.map(\.value))
    }
  }
}

/// The section `slice/<s>/qos`; a slice without it is not shaped.
public struct SliceQoS: Hashable, Sendable {
  /// Bandwidth limit of the slice at each gateway. 0, the default: no limit.
  public var ceilingKbps: Int
  /// The rate that the slice keeps on a full link; at most the ceiling. Default 0.
  public var guaranteedKbps: Int
  /// The priority: 0 (first) to 7 among the slices of a gateway, default 1.
  public var priority: Int
  /// The class that outer packets are marked with (RFC 2474, 2597, 3246), default CS0.
  public var dscp: DSCP
  /// Another slice whose QoS replaces these values. They still apply if that slice is gone, and in release 0.1.0.
  public var profile: String?

  public static let rateRange = 0...400_000_000
  public static let priorityRange = 0...7

  public init(
    ceilingKbps: Int = 0, guaranteedKbps: Int = 0, priority: Int = 1, dscp: DSCP = .best
  ) {
    self.ceilingKbps = ceilingKbps
    self.guaranteedKbps = guaranteedKbps
    self.priority = priority
    self.dscp = dscp
  }
}

/// A Differentiated Services code point by its name.
public struct DSCP: Hashable, Sendable, CustomStringConvertible {
  public let description: String
  /// The DSCP code point, 0...63.
  public let codePoint: UInt8

  public static let best = DSCP(description: "CS0", codePoint: 0)

  static let names: [(String, UInt8)] =
    (0...7).map { ("CS\($0)", UInt8($0 * 8)) }
    + (1...4).flatMap { level in
      (1...3).map { ("AF\(level)\($0)", UInt8(level * 8 + $0 * 2)) }
    } + [("EF", 46), ("VA", 44)]

  private init(description: String, codePoint: UInt8) {
    self.description = description
    self.codePoint = codePoint
  }

  public init?(_ name: String) {
    guard let match = Self.names.first(where: { $0.0 == name }) else { return nil }
    self.init(description: match.0, codePoint: match.1)
  }
}

extension SliceQoS: SliceSection {
  package init(reading reader: inout FieldReader) {
    profile = reader.label("profile")
    ceilingKbps = reader.integer("ceilingKbps", in: Self.rateRange) ?? 0
    guaranteedKbps = reader.integer("guaranteedKbps", in: Self.rateRange) ?? 0
    priority = reader.integer("priority", in: Self.priorityRange) ?? 1
    dscp =
      reader.parsed("dscp", allowed: DSCP.names.map(\.0).joined(separator: ", ")) { DSCP($0) }
      ?? .best
    if ceilingKbps > 0, guaranteedKbps > ceilingKbps {
      reader.report(
        "guaranteedKbps", "\(guaranteedKbps) is above the ceiling",
        allowed: "at most ceilingKbps, \(ceilingKbps)")
      guaranteedKbps = ceilingKbps
    }
  }

  package func write(_ writer: inout FieldWriter) {
    if let profile { writer.put("profile", .string(profile)) }
    writer.put("ceilingKbps", ceilingKbps, default: 0)
    writer.put("guaranteedKbps", guaranteedKbps, default: 0)
    writer.put("priority", priority, default: 1)
    writer.put("dscp", dscp, default: .best) { .string($0.description) }
  }
}

/// The section `slice/<s>/dns`: how names of the slice are answered.
public struct SliceDNS: Hashable, Sendable {
  public enum Policy: String, CaseIterable, Hashable, Sendable {
    /// The own cluster's endpoints, with spillover to all others. The default.
    case local
    /// The own cluster's, with spillover to the others in the order of their round trips.
    case nearest
    /// Those of all clusters.
    case all
  }

  /// The time to live of answers: 0 to 5 s in whole seconds, default 2 s.
  public var ttl: TimeSpan
  public var policy: Policy
  /// Keep the last endpoints when no exporter can be reached. Default `false`.
  public var keepLast: Bool
  /// Whether a service in Kubernetes also answers to `svc.ns.svc.cluster.local`, if the cluster has no Service of that
  /// name. Default `false`.
  public var clusterLocal: Bool
  /// Whether the ordinary name and ClusterIP of a Kubernetes Service span the slice. It replaces `clusterLocal`. Default
  /// `false`.
  public var ordinaryNames: Bool
  /// Domains outside the slice's zones in which exports may have aliases, for example `corp.example.com`.
  public var suffixes: [String]

  static let suffixLimit = 16

  public static let defaultTTL = TimeSpan.seconds(2)
  public static let ttls = TimeSpan.seconds(0)...TimeSpan.seconds(5)

  public init(
    ttl: TimeSpan = defaultTTL, policy: Policy = .local, keepLast: Bool = false,
    clusterLocal: Bool = false, ordinaryNames: Bool = false, suffixes: [String] = []
  ) {
    self.ttl = ttl
    self.policy = policy
    self.keepLast = keepLast
    self.clusterLocal = clusterLocal
    self.ordinaryNames = ordinaryNames
    self.suffixes = suffixes
  }

  /// Whether a name is in one of `suffixes`.
  public func covers(_ name: String) -> Bool {
    suffixes.contains { name == $0 || name.hasSuffix(".\($0)") }
  }
}

extension SliceDNS: SliceSection {
  package init(reading reader: inout FieldReader) {
    ttl = reader.duration("ttl") ?? Self.defaultTTL
    if !Self.ttls.contains(ttl) || ttl.milliseconds % 1000 != 0 {
      reader.report("ttl", "\(ttl) is out of range", allowed: "0s to 5s in whole seconds")
      ttl = Self.defaultTTL
    }
    policy = reader.choice("policy", of: Policy.self) ?? .local
    keepLast = reader.bool("keepLast") ?? false
    clusterLocal = reader.bool("clusterLocal") ?? false
    ordinaryNames = reader.bool("ordinaryNames") ?? false
    suffixes = reader.texts("suffixes", limit: Self.suffixLimit, allowed: "labels joined by dots") {
      NameRules.isDomain($0) ? $0 : nil
    }
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("ttl", ttl, default: Self.defaultTTL) { .string("\($0)") }
    writer.put("policy", policy, default: .local)
    writer.put("keepLast", keepLast, default: false)
    writer.put("clusterLocal", clusterLocal, default: false)
    writer.put("ordinaryNames", ordinaryNames, default: false)
    writer.put("suffixes", suffixes)
  }
}
