public import Base

/// The rules for calls across clusters: the mode in `slice/<s>/access`, and each rule in `slice/<s>/access/<name>`.
public struct SliceAccess: Hashable, Sendable {
  public enum Mode: String, CaseIterable, Hashable, Sendable {
    /// Every member may call every export. The default without this section.
    case off = "Disabled"
    /// Connections that no rule allows are listed, and pass.
    case dryRun = "DryRun"
    /// They are listed and refused. The default within this section.
    case enforce = "Enforce"
  }

  public var mode: Mode
  /// The rules, ascending by name. Each allows connections; none denies any.
  public var rules: [AccessRule] = []
  /// Whether a change of the rules also ends the open connections that no rule allows.
  public var endsConnections = false

  static let ruleLimit = 2_000

  public init(mode: Mode = .off) { self.mode = mode }

  /// The register of the section itself, which has no rules.
  package var settings: SliceAccess {
    var out = self
    out.rules = []
    return out
  }

  /// Returns the rules that let any caller in a cluster reach any port of a service.
  public func rules(from cluster: String, to service: ServiceName, ports: [ServicePort])
    -> [AccessRule]
  {
    let patterns = ServicePattern.all(matching: service)
    let offered = Set(ports.map { PolicyPort(port: Int($0.port), transport: $0.transport) })
    return rules.filter {
      $0.source.cluster ?? cluster == cluster && patterns.contains($0.service)
        && ($0.ports.isEmpty || offered.isEmpty || !offered.isDisjoint(with: $0.ports))
    }
  }
}

/// Allows connections from a cluster, a namespace, a service or a ServiceAccount to ports of services in other clusters.
public struct AccessRule: Hashable, Sendable {
  /// The callers. A field that is `nil` matches all of them.
  public struct Source: Hashable, Sendable, CustomStringConvertible {
    public var cluster: String?
    /// A namespace, the endpoints of a service, or the Pods of an account: `shop`, `shop/web` or `shop/serviceaccount:web`.
    public var group: String?

    public var description: String { "\(cluster ?? "*"):\(group ?? "*")" }

    private static let accountMark = "serviceaccount:"

    /// Returns the group of a ServiceAccount's Pods.
    public static func group(ofAccount name: String, in namespace: String) -> String {
      "\(namespace)/\(accountMark)\(name)"
    }

    /// Returns the group for `namespace/name`; `nil` if no ServiceAccount has such a name, or a NodeTable could not hold it.
    static func group(ofAccount text: String) -> String? {
      let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
      guard parts.count == 2, NameRules.isLabel(parts[0]), NameRules.isDomain(parts[1]),
        parts[1].utf8.count <= 240
      else { return nil }
      return group(ofAccount: parts[1], in: parts[0])
    }

    /// Returns the ServiceAccount of a group as `namespace/name`; `nil` for other groups.
    public static func account(of group: String) -> String? {
      let parts = group.split(separator: "/", maxSplits: 1)
      guard parts.count == 2, parts[1].hasPrefix(accountMark) else { return nil }
      let text = "\(parts[0])/\(parts[1].dropFirst(accountMark.count))"
      return Self.group(ofAccount: text) == group ? text : nil
    }

    /// The ServiceAccount as `namespace/name`, if the rule names one.
    public var account: String? { group.flatMap(Self.account(of:)) }
  }

  public var name: String
  public var source = Source()
  /// A pattern: `namespace/name`, `namespace/*` or `*`.
  public var service = ""
  /// Ports of the Service, not of its Pods; empty: all.
  public var ports: [PolicyPort] = []
}

extension AccessRule {
  /// A rule that allows every connection.
  package static let allowingAll = AccessRule(name: "", service: "*")
}

/// The groups that each source address belongs to: see `AccessRule.Source.group`.
public typealias Callers = [IPAddress: Set<String>]

extension LocalServices {
  /// A service cannot claim the workloads of another namespace.
  public var callers: Callers { callers(among: addressesByNamespace()) }

  /// Returns the callers at some addresses, which are keyed by namespace.
  package func callers(among owners: [String: Set<IPAddress>]) -> Callers {
    var out = Callers()
    for (namespace, addresses) in owners {
      let names: Set<String> = [namespace]
      for address in addresses { out[address] = names }
    }
    for service in services {
      let name = "\(service.service)"
      for endpoint in service.endpoints
      where out[endpoint.address]?.contains(service.service.namespace) == true {
        out[endpoint.address]?.insert(name)
      }
    }
    return out
  }
}

extension SliceAccess: SliceSection {
  package init(reading reader: inout FieldReader) {
    mode = reader.choice("mode", of: Mode.self) ?? .enforce
    endsConnections = reader.bool("endConnections") ?? false
    var names: Set<String> = []
    for (value, path) in reader.list("rules", limit: Self.ruleLimit) {
      var item = FieldReader(value, at: path, errors: reader.errors)
      let rule = AccessRule(reading: &item)
      if !names.insert(rule.name).inserted {
        item.report("name", "\"\(rule.name)\" is listed twice")
      }
      rules.append(rule)
    }
    rules.sort { $0.name < $1.name }
  }

  package func write(_ writer: inout FieldWriter) {
    guard self != SliceAccess() else { return }
    writer.put("mode", .string(mode.rawValue))
    if endsConnections { writer.put("endConnections", .bool(true)) }
    writer.put("rules", rules, default: []) { .list($0.map { $0.value() }) }
  }
}

extension AccessRule: SliceSection {
  /// Unknown fields are errors even in a register: a later release may narrow a rule with them.
  package init(reading reader: inout FieldReader) {
    name = reader.requiredLabel("name") ?? ""
    if var from = reader.map("from") {
      let cluster = from.parsed("cluster", allowed: "a cluster or *") {
        NameRules.isLabel($0) || $0 == "*" ? $0 : nil
      }
      let namespace = from.label("namespace")
      let service = from.parsed("service", allowed: "namespace/name") {
        $0.hasSuffix("*") ? nil : ServicePattern.valid($0)
      }
      if namespace != nil, service != nil {
        from.report("service", "cannot be combined with namespace")
      }
      let account = from.parsed("serviceAccount", allowed: "namespace/name") {
        Source.group(ofAccount: $0)
      }
      if account != nil, namespace != nil || service != nil {
        from.report("serviceAccount", "cannot be combined with namespace or service")
      }
      if from.isAbsent("cluster") {
        from.missing("cluster", allowed: "a cluster, or \"*\" for every member")
      }
      source = Source(
        cluster: cluster == "*" ? nil : cluster, group: account ?? service ?? namespace)
      from.refuseEmptyFields()
      from.refuseUnknownFields()
    } else {
      reader.missing("from", allowed: "{cluster: ..., namespace, service or serviceAccount: ...}")
    }
    if var to = reader.map("to") {
      service = to.parsed("service", allowed: ServicePattern.rule, ServicePattern.valid) ?? ""
      if to.isAbsent("service") { to.missing("service", allowed: ServicePattern.rule) }
      ports = PolicyPort.readList(&to)
      to.refuseEmptyFields()
      to.refuseUnknownFields()
    } else {
      reader.missing("to", allowed: "{service: ..., ports: [...]}")
    }
    reader.refuseUnknownFields()
  }

  package func write(_ writer: inout FieldWriter) {
    var from = ["cluster": source.cluster ?? "*"]
    if let account = source.account {
      from["serviceAccount"] = account
    } else {
      from[source.group?.contains("/") == true ? "service" : "namespace"] = source.group
    }
    var to: [String: Value] = ["service": .string(service)]
    if !ports.isEmpty { to["ports"] = .list(ports.map(\.value)) }
    writer.put("name", .string(name))
    writer.put("from", from)
    writer.put("to", .map(fields: to))
  }
}
