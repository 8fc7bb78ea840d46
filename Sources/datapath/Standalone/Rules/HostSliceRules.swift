internal import Base
public import Slices

/// The nftables rules of a standalone node, as one script that replaces them atomically.
///
/// Translation happens once a connection, at its first packet, and conntrack keeps it; so replacing
/// the table breaks no connection. Datagrams follow their endpoint: see `EndpointRules`.
public enum HostSliceRules {
  /// Family and name of the table. `AccessScript` has the one for access rules.
  public static let table = "inet starling"

  /// Returns the script that replaces all rules with those of these slices.
  public static func script(_ slices: [HostSlice]) -> String {
    ownScript(slices) + access(slices).text
  }

  /// Returns the script that replaces all rules but the access filters.
  public static func ownScript(_ slices: [HostSlice]) -> String {
    deletion + written(slices, into: Script()).text
  }

  /// Returns the lines that turn the rules of `old` into those of `new`, but for the access filters; `nil` if more than the
  /// elements of sets and maps differ. Only the endpoints that differ are written out to find them.
  public static func edits(from old: [HostSlice], to new: [HostSlice]) -> String? {
    guard old.map(\.slice) == new.map(\.slice) else { return nil }
    let pairs = zip(old, new).map { $0.differingParts(from: $1) }
    let before = written(pairs.map(\.own), into: Script(keepsElementsApart: true))
    let after = written(pairs.map(\.other), into: Script(keepsElementsApart: true))
    guard before.text == after.text else { return nil }
    var out = ""
    for (name, elements) in after.elements.sorted(by: { $0.key < $1.key }) {
      let former = before.elements[name] ?? []
      let gone = former.subtracting(elements).map { $0.split(separator: " ").prefix { $0 != ":" } }
      let lists = [
        ("delete", gone.map { $0.joined(separator: " ") }),
        ("add", Array(elements.subtracting(former))),
      ]
      for (verb, list) in lists where !list.isEmpty {
        out += "\(verb) element \(table) \(name) { \(list.sorted().joined(separator: ", ")) }\n"
      }
    }
    return out
  }

  private static func written(_ all: [HostSlice], into script: Script) -> Script {
    let whole = all.sorted { $0.slice < $1.slice }
    let slices = whole.flatMap(\.families)
    var out = script
    out.block("table \(table)") { out in
      let endpoints = slices.map { slice in
        EndpointRules(
          slice: slice.slice, blocks: slice.blocks,
          slice.endpoints.map { ($0.address, $0.target, $0.ports) })
      }
      for (slice, rules) in zip(slices, endpoints) { sets(slice, rules, &out) }
      let members = Array(zip(slices, whole.flatMap(\.memberRules)))
      let answers = slices.map(HostAnswerRules.init)
      for item in members.flatMap(\.1.collections) + answers.flatMap(\.collections) {
        out.set(item.head, item.lines, item.elements)
      }
      let loopback = slices.compactMap(LoopbackRules.init)
      let tracking = endpoints.flatMap(\.tracking)
      let translation = endpoints.flatMap(\.translation)
      // What the node's own processes send does not pass prerouting.
      for hook in ["prerouting", "output"] where !tracking.isEmpty {
        chain("track-\(hook)", "filter", hook, "raw", &out) {
          (hook == "output" ? answers.flatMap(\.answers) : []) + tracking
        }
      }
      chain("prerouting", "nat", "prerouting", "dstnat", &out) { translation }
      chain("output", "nat", "output", "-100", &out) { translation }
      chain("postrouting", "nat", "postrouting", "srcnat", &out) {
        members.flatMap { slice, rules in
          masquerading(slice) + rules.translation("oifname \"\(slice.device)\"")
            + rules.translation(local(slice))
            + source(slice)
        }
      }
      // A call to an endpoint on the host itself does not pass postrouting.
      let arriving =
        members.filter { !$0.0.ownTargets.isEmpty }.flatMap {
          $1.translation(local($0))
        } + loopback.map(\.translation)
      if !arriving.isEmpty { chain("input-source", "nat", "input", "100", &out) { arriving } }
      let questions = answers.flatMap(\.questions)
      if !questions.isEmpty { chain("questions", "filter", "input", "110", &out) { questions } }
      if !loopback.isEmpty {
        chain("loopback-routing", "filter", "prerouting", "-90", &out) {
          loopback.flatMap(\.routing)
        }
        chain("loopback-input", "filter", "input", "50", &out) { loopback.flatMap(\.delivery) }
        chain("loopback-output", "filter", "output", "-150", &out) { loopback.map(\.answers) }
      }
      chain("forward", "filter", "forward", "filter", &out) { slices.flatMap { filter($0) } }
      chain("input", "filter", "input", "filter", &out) { slices.flatMap { input($0) } }
    }
    return out
  }

  /// Returns the access filters.
  public static func access(_ slices: [HostSlice]) -> AccessScript {
    var access = AccessScript(.host)
    for slice in slices.sorted(by: { $0.slice < $1.slice }) {
      for part in slice.families {
        access.add(slice.access, slice: slice.slice, device: slice.device, blocks: part.blocks)
      }
    }
    return access
  }

  /// Deletes all rules. The table is declared first, so that this works without one as well.
  public static let removal = deletion + AccessScript.removal
  private static let deletion = "table \(table)\ndelete table \(table)\n"

  private static func family(_ slice: HostSlice) -> String {
    slice.cidr.network.family == .v4 ? "ip" : "ip6"
  }

  /// Both families share the device, and neither may refuse the packets of the other.
  private static func arrival(_ slice: HostSlice) -> String {
    "iifname \"\(slice.device)\""
      + (slice.ipv6Cidr == nil ? "" : " \(slice.cidr.network.family.nftMatch)")
  }

  private static func sets(_ slice: HostSlice, _ endpoints: EndpointRules, _ out: inout Script) {
    let type = slice.cidr.network.family == .v4 ? "ipv4_addr" : "ipv6_addr"
    out.set("set src-\(slice.slice)", ["type \(type)"], slice.sources.map { "\($0)" })
    if !slice.sourceRanges.isEmpty {
      let list = slice.sourceRanges.map(\.description).joined(separator: ", ")
      out.set(
        "set net-\(slice.slice)", ["type \(type)", "flags interval", "elements = { \(list) }"], [])
    }
    for item in endpoints.collections { out.set(item.head, item.lines, item.elements) }
  }

  /// Matches a call to an endpoint of the own cluster.
  static func local(_ slice: HostSlice) -> String {
    "ct status dnat ct original \(family(slice)) daddr \(slice.blocks.nftRanges)"
  }

  /// Sources become the node's slice address on their way out, and on their way to an endpoint of
  /// the own cluster too: it would answer a neighbour directly, past the translation.
  private static func source(_ slice: HostSlice) -> [String] {
    let ip = family(slice)
    let own = sourceSets(slice).map { "\(ip) saddr \($0) snat \(ip) to \(slice.nodeAddress)" }
    // The gateway lets only TCP and ICMP back to the device's own address.
    let device =
      "\(ip) saddr \(slice.gatewayAddress) meta l4proto != { tcp, icmp, icmpv6 } "
      + "snat \(ip) to \(slice.nodeAddress)"
    return (own + [device]).map { "oifname \"\(slice.device)\" \($0)" }
      + own.map { "\(local(slice)) iifname != \"\(slice.device)\" \($0)" }
  }

  private static func sourceSets(_ slice: HostSlice) -> [String] {
    ["@src-\(slice.slice)"] + (slice.sourceRanges.isEmpty ? [] : ["@net-\(slice.slice)"])
  }

  /// Matches a packet whose source may not enter the slice.
  static func stranger(_ slice: HostSlice) -> String {
    sourceSets(slice).map { "\(family(slice)) saddr != \($0)" }.joined(separator: " ")
  }

  private static func masquerading(_ slice: HostSlice) -> [String] {
    guard !slice.masqueraded.isEmpty else { return [] }
    let list = slice.masqueraded.map(\.description).joined(separator: ", ")
    return ["ct status dnat ct original \(family(slice)) daddr { \(list) } masquerade"]
  }

  /// Into the cluster: to exported endpoints at exported ports only, from slice addresses only. Into
  /// the slice: from sources of member namespaces only, wherever it goes.
  private static func filter(_ slice: HostSlice) -> [String] {
    let ip = family(slice)
    let device = arrival(slice)
    let icmp = slice.cidr.network.family == .v4 ? "icmp" : "icmpv6"
    return [
      "\(device) \(ip) saddr != \(slice.cidr) drop",
      "\(device) ct state established,related accept",
      "\(device) ct status dnat meta l4proto \(icmp) accept",
    ] + exported(slice, from: device) + EndpointRules.refusal(device) + [
      "ct direction original ct original \(ip) daddr \(slice.cidr) \(stranger(slice)) drop"
    ]
  }

  /// The node itself offers nothing to a slice but replies and an echo.
  private static func input(_ slice: HostSlice) -> [String] {
    let icmp = slice.cidr.network.family == .v4 ? "icmp" : "icmpv6"
    let device = arrival(slice)
    return [
      "\(device) ct state established,related accept",
      "\(device) meta l4proto \(icmp) accept",
      // A workload in the node's own network: translated to an address of the node.
    ] + exported(slice, from: device) + EndpointRules.refusal(device)
  }

  private static func exported(_ slice: HostSlice, from device: String) -> [String] {
    EndpointRules.accepting(
      "\(device) ct status dnat", slice: slice.slice, family: slice.cidr.network.family)
  }

  private static func chain(
    _ name: String, _ type: String, _ hook: String, _ priority: String, _ out: inout Script,
    _ rules: () -> [String]
  ) {
    out.block("chain \(name)") { out in
      out.line("type \(type) hook \(hook) priority \(priority); policy accept;")
      for rule in rules() { out.line(rule) }
    }
  }

  private struct Script {
    var text = ""
    /// The elements that `text` lacks, keyed by set or map.
    var elements: [String: Set<String>] = [:]
    private let keepsElementsApart: Bool
    private var depth = 0

    init(keepsElementsApart: Bool = false) { self.keepsElementsApart = keepsElementsApart }

    mutating func line(_ text: String) {
      self.text += String(repeating: "  ", count: depth) + text + "\n"
    }

    mutating func block(_ head: String, _ body: (inout Script) -> Void) {
      line(head + " {")
      depth += 1
      body(&self)
      depth -= 1
      line("}")
    }

    mutating func set(_ name: String, _ lines: [String], _ elements: [String]) {
      block(name) { out in
        for line in lines { out.line(line) }
        if out.keepsElementsApart {
          out.elements[String(name.drop { $0 != " " }.dropFirst())] = Set(elements)
        } else if !elements.isEmpty {
          out.line("elements = { \(elements.joined(separator: ", ")) }")
        }
      }
    }
  }
}
