public import Base

/// The nftables script that enforces access filters on connections between clusters.
///
/// It checks the first packet of a connection, with one lookup by destination. The script replaces the rules in one
/// transaction and keeps the table: its hooks never go away, and its counters go on.
public struct AccessScript: Hashable, Sendable {
  /// The table's name, in the family `inet`.
  public static let table = "starling-access"
  public static let removal = "table inet \(table)\ndelete table inet \(table)\n"

  /// The network namespace that the script is for.
  public enum Place: Sendable {
    case node
    /// Processes in the namespace can be callers and endpoints.
    case host
    /// Callers dial a port of the gateway, which translates it to a slice address.
    case gateway
  }

  private let place: Place
  private var objects: Set<String> = []
  private var sets: [String: [IPAddress]] = [:]
  /// The elements of the sets of prefixes.
  private var ranges: [String: [IPPrefix]] = [:]
  private var chains: [String: [String]] = [:]
  /// The destinations, keyed by the chain that decides.
  private var jumps: [String: [Jump]] = [:]

  private struct Jump: Hashable, Sendable {
    var address: IPAddress
    /// Of the destination's chain.
    var number: Int
  }

  /// Creates an empty script.
  public init(_ place: Place) { self.place = place }

  public var isEmpty: Bool { chains.isEmpty }

  /// Adds a slice's filter for the family of `blocks`, which are this cluster's.
  public mutating func add(
    _ filter: AccessFilter?, slice: String, device: String, blocks: [IPPrefix]
  ) {
    guard let filter, let family = blocks.first?.network.family else { return }
    let part = Part(
      slice: slice, family: family, isEnforced: filter.isEnforced, ends: filter.ending != nil)
    let block = blocks.nftRanges
    for group in Set(filter.groups.keys).union([AccessFilter.everyone]) {
      objects.insert("set inet \(Self.table) \(part.set(group)) { type \(part.type); }")
      let own = (filter.groups[group] ?? []).filter { $0.family == part.family }
      sets[part.set(group)] = zip(own, own.dropFirst()).allSatisfy(<) ? own : Set(own).sorted()
      let prefixes = (filter.ranges[group] ?? []).filter { $0.network.family == family }
      guard !prefixes.isEmpty else { continue }
      objects.insert(
        "set inet \(Self.table) \(part.ranges(group)) { type \(part.type); flags interval; }")
      ranges[part.ranges(group)] = prefixes
    }
    let unknown = setNames(of: AccessFilter.everyone, part).map { "\(part.ip) saddr != @\($0)" }
    let leaving = "oifname \"\(device)\" \(part.ip) daddr != \(block)"
    let arriving = "iifname \"\(device)\" \(part.ip) saddr != \(block)"
    let (outbound, inbound) = (
      check(filter.outbound, .outbound, part, unlisted: waits(of: filter.waiting, part)),
      check(filter.inbound, .inbound, part)
    )
    chains["forward", default: []] += [
      // A gateway passes on the answers to its siblings' calls.
      "\(arriving)\(place == .gateway ? " ct status dnat" : "") goto \(inbound)",
      // A Pod may start before the peer knows it. Its next attempt then succeeds.
      "\(leaving) \(unknown.joined(separator: " ")) \(filter.isEnforced ? "drop" : "accept")",
      "\(leaving) goto \(outbound)",
    ]
    if part.ends {
      // The server of an ended connection sends to an address that is no longer translated.
      chains["input", default: []].append(
        "\(part.ip) daddr \(block) \(part.ip) saddr != \(block) \(Self.reset)")
    }
    guard place == .host else { return }
    let gateways = filter.gateways.filter { $0.family == part.family }.map(\.description)
    let exception =
      gateways.isEmpty ? "" : " \(part.ip) daddr != { \(gateways.joined(separator: ", ")) }"
    // A call to an own export, such as a probe, still has the slice's device here, although its destination is translated.
    let remote = "\(leaving) ct original \(part.ip) daddr != \(block)"
    chains["output", default: []].append("\(remote)\(exception) goto \(outbound)")
    chains["input", default: []].append("\(arriving) ct status dnat goto \(inbound)")
  }

  /// Resets a connection that the kernel has forgotten. It takes a later packet for a new one (`nf_conntrack_tcp_loose`).
  private static let reset = "ct state new tcp flags & (syn | rst) == 0 reject with tcp reset"

  private struct Part {
    var slice: String
    var family: IPAddress.Family
    var isEnforced: Bool
    var ends: Bool
    var ip: String { family == .v4 ? "ip" : "ip6" }
    var type: String { family == .v4 ? "ipv4_addr" : "ipv6_addr" }

    /// The name of a ServiceAccount can be too long for that of a set.
    func set(_ group: String) -> String {
      let name =
        group.contains(":")
        ? "\(group.prefix { $0 != "/" })/_\(String(StableHash.of(group), radix: 16))" : group
      return "callers/\(slice)/\(ip)/\(name)"
    }

    func ranges(_ namespace: String) -> String { "ranges/\(slice)/\(ip)/\(namespace)" }
  }

  /// Returns the sets that have the callers of a group.
  private func setNames(of group: String, _ part: Part) -> [String] {
    [part.set(group), part.ranges(group)].filter { sets[$0] != nil || ranges[$0] != nil }
  }

  /// kube-proxy may know a new endpoint before the filter does. A refusal would end the call, whereas a client repeats a
  /// dropped packet. A client that has chosen the address itself is refused, so that it leaves an address that has gone.
  ///
  /// A node gives the calls to a Service the highest hop limit. The kernel lowers it before the hook (`ip_forward`).
  private func waits(of groups: [String], _ part: Part) -> [String] {
    guard part.isEnforced else { return [] }
    let isForService = part.family == .v4 ? "ip ttl 254" : "ip6 hoplimit 254"
    return groups.flatMap { setNames(of: $0, part) }.map {
      "\(isForService) \(part.ip) saddr @\($0) drop"
    }
  }

  /// - Parameter unlisted: the last rules before the refusal, for addresses that no destination has.
  /// - Returns: the name of the chain that decides.
  private mutating func check(
    _ destinations: [AccessFilter.Destination], _ direction: AccessCounts.Direction, _ part: Part,
    unlisted: [String] = []
  ) -> String {
    let (prefix, ip) = ("\(direction.rawValue)/\(part.slice)", part.ip)
    let chain = "\(prefix)/\(ip)"
    let isTranslated = place == .gateway && direction == .outbound
    let address = isTranslated ? "\(ip) daddr" : "ct original \(ip) daddr"
    let port = isTranslated ? "th dport" : "ct original proto-dst"
    var (listed, rules) = ([Jump](), [String]())
    for (index, destination) in merged(destinations).enumerated() {
      let lines = destination.permits.flatMap { permit in
        matches(permit, part, port).map { "\($0)\(counter("\(prefix)/\(permit.rule)")) accept" }
      }
      guard let addresses = destination.addresses else {
        rules += lines
        continue
      }
      chains["\(chain)/\(index)"] = lines + (unlisted.isEmpty ? [] : ["goto \(chain)/listed"])
      for address in addresses where address.family == part.family {
        listed.append(Jump(address: address, number: index))
      }
    }
    jumps[chain] = listed
    objects.insert("map inet \(Self.table) \(Self.map(chain)) { type \(part.type) : verdict; }")
    objects.insert(
      "set inet \(Self.table) \(chain) { type \(part.type) . \(part.type) . inet_proto . inet_service; flags dynamic, timeout; timeout 1d; size \(AccessCounts.flowLimit); }"
    )
    if part.ends { rules.append(Self.reset) }
    let refusal =
      [
        "ct state new meta l4proto { tcp, udp, sctp } update @\(chain) { \(ip) saddr . \(address) . meta l4proto . th dport counter }",
        "ct state new \(counter("\(prefix)/\(AccessCounts.noRule)"))",
      ] + (part.isEnforced ? EndpointRules.refusal(part.family.nftMatch) : [])
    chains[chain] = ["\(address) vmap @\(Self.map(chain))"] + rules + unlisted + refusal
    if !unlisted.isEmpty { chains["\(chain)/listed"] = rules + refusal }
    return chain
  }

  /// Joins the destinations with equal permits and sorts them, so that a chain keeps its number. The closed one is last,
  /// so that it hides no permit.
  private func merged(_ all: [AccessFilter.Destination]) -> [AccessFilter.Destination] {
    var addresses: [[AccessFilter.Permit]: [IPAddress]] = [:]
    for destination in all {
      guard let own = destination.addresses else { continue }
      addresses[destination.permits, default: []] += own
    }
    let closed = addresses.removeValue(forKey: []).map {
      [AccessFilter.Destination(addresses: $0, permits: [])]
    }
    let named = addresses.map { permits, addresses in
      let name = AccessFilter.Destination(addresses: nil, permits: permits).json.description
      return (name: name, value: AccessFilter.Destination(addresses: addresses, permits: permits))
    }
    return all.filter { $0.addresses == nil } + named.sorted { $0.name < $1.name }.map(\.value)
      + (closed ?? [])
  }

  private static func map(_ chain: String) -> String { "\(chain)/to" }

  /// An exporter may list an address twice, and the kernel would refuse the whole script. So the first one counts.
  private static func numbers(_ jumps: [Jump]) -> [IPAddress: Int] {
    Dictionary(jumps.lazy.map { ($0.address, $0.number) }) { first, _ in first }
  }

  /// Returns both lists without most of the addresses that are the same in them.
  private static func differing(_ old: [Jump], _ new: [Jump]) -> ([Jump], [Jump]) {
    let head = zip(old, new).prefix { $0 == $1 }.count
    let tail = zip(old[head...].reversed(), new[head...].reversed()).prefix { $0 == $1 }.count
    let changed = (old[head...].dropLast(tail) + new[head...].dropLast(tail)).map(\.address)
    // A sieve of the addresses' last bits is much cheaper than a set of them.
    var sieve = [Bool](repeating: false, count: 4_096)
    for address in changed { sieve[Int(address.value & 4_095)] = true }
    func mayDiffer(_ jump: Jump) -> Bool { sieve[Int(jump.address.value & 4_095)] }
    return (old.filter(mayDiffer), new.filter(mayDiffer))
  }

  private static func elements(_ numbers: [IPAddress: Int], _ chain: String) -> [String] {
    numbers.sorted { $0.key < $1.key }.map { "\($0) : jump \(chain)/\($1)" }
  }

  private static func list(_ elements: [String]) -> String {
    "{ \(elements.joined(separator: ", ")) }"
  }

  /// Returns the line that adds or deletes elements, if there are any.
  private static func edit(_ verb: String, _ name: String, _ elements: [String]) -> [String] {
    elements.isEmpty ? [] : ["\(verb) element inet \(table) \(name) \(list(elements))"]
  }

  /// - Parameter dialled: the expression for the port that the caller dialled in the slice.
  private func matches(_ permit: AccessFilter.Permit, _ part: Part, _ dialled: String) -> [String] {
    var out = ""
    if !permit.blocks.isEmpty {
      let blocks = permit.blocks.filter { $0.network.family == part.family }
      guard !blocks.isEmpty else { return [] }
      out += "\(part.ip) saddr \(blocks.nftRanges) "
    }
    if let port = permit.port {
      out +=
        "meta l4proto \(port.transport.rawValue.lowercased()) \(dialled) \(port.port) "
    }
    if permit.isPing { out += "meta l4proto \(part.family == .v4 ? "icmp" : "icmpv6") " }
    guard let group = permit.group else { return [out] }
    return setNames(of: group, part).map { "\(part.ip) saddr @\($0) \(out)" }
  }

  private mutating func counter(_ name: String) -> String {
    objects.insert("counter inet \(Self.table) \(name)")
    return "counter name \"\(name)\""
  }

  /// The input for `nft -f -`. Without any filter it deletes the table.
  public var text: String {
    guard !isEmpty else { return Self.removal }
    let table = "inet \(Self.table)"
    var lines = ["table \(table)", "flush table \(table)"]
    // In this order and outside of the table's block: nftables 0.9.8 crashes otherwise.
    lines += objects.sorted().map { "add \($0)" }
    for (name, addresses) in sets.sorted(by: { $0.key < $1.key }) {
      lines.append("flush set \(table) \(name)")
      lines += Self.edit("add", name, addresses.map(\.description))
    }
    for (name, prefixes) in ranges.sorted(by: { $0.key < $1.key }) {
      lines.append("flush set \(table) \(name)")
      lines += Self.edit("add", name, prefixes.map(\.description))
    }
    lines.append("table \(table) {")
    for (name, rules) in chains.sorted(by: { $0.key > $1.key }) {
      // A confirmed connection has passed this table. Unlike `established`, that includes UDP without replies.
      let hook = [
        "type filter hook \(name) priority filter - 1; policy accept;",
        "ct status confirmed accept", "ct state related accept",
      ]
      lines += ["chain \(name) {"] + (name.contains("/") ? [] : hook) + rules + ["}"]
    }
    lines.append("}")
    for (chain, listed) in jumps.sorted(by: { $0.key < $1.key }) {
      lines.append("flush map \(table) \(Self.map(chain))")
      lines += Self.edit("add", Self.map(chain), Self.elements(Self.numbers(listed), chain))
    }
    return lines.joined(separator: "\n") + "\n"
  }

  /// Returns the input for `nft -f -` while the kernel has `old`; empty if nothing differs. If only addresses differ, it
  /// names only those.
  public func text(after old: AccessScript) -> String {
    guard objects == old.objects, chains == old.chains, ranges == old.ranges else { return text }
    var lines: [String] = []
    for (name, addresses) in sets.sorted(by: { $0.key < $1.key }) {
      let before = old.sets[name] ?? []
      guard before != addresses else { continue }
      lines += Self.edit(
        "delete", name, Set(before).subtracting(addresses).sorted().map { "\($0)" })
      lines += Self.edit("add", name, Set(addresses).subtracting(before).sorted().map { "\($0)" })
    }
    for (chain, listed) in jumps.sorted(by: { $0.key < $1.key }) {
      let (former, present) = Self.differing(old.jumps[chain] ?? [], listed)
      let (before, numbers) = (Self.numbers(former), Self.numbers(present))
      let gone = before.filter { numbers[$0.key] != $0.value }.keys.sorted()
      let new = numbers.filter { before[$0.key] != $0.value }
      lines += Self.edit("delete", Self.map(chain), gone.map { "\($0)" })
      lines += Self.edit("add", Self.map(chain), Self.elements(new, chain))
    }
    return lines.map { $0 + "\n" }.joined()
  }
}
