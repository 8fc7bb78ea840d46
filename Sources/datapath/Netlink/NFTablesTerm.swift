public import Base

/// A match or a statement of a rule in an `NFTable`. Each becomes the expressions that `nft` would send for it, so that
/// `nft` can print the rule. The numbers are those of `linux/netfilter/nf_tables.h`.
public enum NFTerm: Hashable, Sendable {
  /// A set of addresses that rules fill, and whose elements expire. A table has those that its rules name.
  public struct Senders: Hashable, Sendable {
    public var name: String
    public var family: IPAddress.Family

    public init(_ name: String, _ family: IPAddress.Family) {
      self.name = name
      self.family = family
    }
  }

  /// `iifname NAME`
  case from(String)
  /// `iifname != "PREFIX*"`
  case notFrom(prefix: String)
  /// `oifname NAME`
  case to(String)
  /// `oifname != NAME`
  case notTo(String)
  /// `ip daddr RANGE`, or `ip6`
  case destination(IPPrefix)
  /// `ip saddr ADDRESS` or `ip saddr != ADDRESS`, or `ip6`
  case sender(IPAddress, isEqual: Bool = true)
  /// `ip saddr @SET`, or `ip6`
  case isAmong(Senders)
  /// `update @SET { ip saddr timeout SECONDS }`, or `ip6`
  case remember(Senders, seconds: Int)
  /// `ip ttl & 0xfc == NUMBER & 0xfc`, or `ip6 hoplimit`. It tolerates up to three routers after a sender with `NUMBER | 3`.
  case hopLimit(IPAddress.Family, UInt8)
  /// `meta l4proto NUMBER`
  case transport(UInt8)
  /// `th dport PORT`, after `transport`
  case port(UInt16)
  /// `@th,OFFSET,LENGTH VALUE`, after `transport`. The offset is in bytes.
  case payload(at: UInt32, [UInt8])
  /// `numgen random mod OF < BELOW`
  case chance(below: UInt32, of: UInt32)
  /// `jhash ip saddr mod OF seed 1 < BELOW`, or `ip6`. Without a seed, each rule would get a random one.
  case senderHash(IPAddress.Family, below: UInt32, of: UInt32)
  /// `meta time >= FIRST meta time < END`, in seconds since 1970 (Linux 5.4)
  case during(Range<UInt64>)
  /// `meta skuid != 4294967295`: only packets from a socket of this network namespace have a user.
  case isLocal
  /// `ct state new`
  case isNew
  /// `ct status dnat`
  case isTranslated
  /// `ct status snat`
  case hasOtherSource
  /// `ct mark MARK`
  case hasMark(UInt32)
  /// `tcp flags & (syn | rst) == 0 reject with tcp reset`
  case reset
  /// `counter name NAME`
  case count(String)
  /// `log group NUMBER`
  case log(group: UInt16)
  /// `ct timeout set NAME`, for an object with the policies `syn_sent` and `close_wait`, in seconds. A table can have it in one rule.
  case timeouts(unanswered: UInt32, halfClosed: UInt32)
  /// `ip ttl set 255`, or `ip6 hoplimit`
  case raiseHopLimit(IPAddress.Family)
  /// `ip daddr set ADDRESS`, after `destination` with IPv4
  case readdress(IPAddress)
  /// `snat ip to ADDRESS`, or `ip6`
  case source(IPAddress)
  /// `meta nfproto ipv4 snat ip to ip saddr`, or the same for IPv6
  case keepSource(IPAddress.Family)
  /// `dnat ip to ADDRESS:PORT`, or `ip6`, after `transport`
  case target(IPEndpoint)
  case masquerade
  /// `goto CHAIN`
  case goTo(String)
  /// `jump CHAIN`
  case jump(String)
  /// `return`
  case back
  /// `reject`, as kube-proxy does. A TCP reset for a Pod on a bridge would skip the way back through the translation
  /// (`nf_send_reset`). Not in the hook `postrouting`.
  case refuse
  case accept
  case drop

  func append(to message: inout NetlinkMessage) {
    switch self {
    case .from(let device): message.match(.inputName, Self.padded(device))
    case .notFrom(let prefix): message.match(.inputName, Array(prefix.utf8), isEqual: false)
    case .to(let device): message.match(.outputName, Self.padded(device))
    case .notTo(let device): message.match(.outputName, Self.padded(device), isEqual: false)
    case .destination(let range):
      let family = range.network.family
      message.match(.family, [family.netfilter])
      message.loadAddress(at: family == .v4 ? 16 : 24, family)
      if range.length < family.bits {
        message.mask(
          (0..<family.bits / 8).map { ~(UInt8.max >> max(0, range.length - 8 * $0)) })
      }
      message.compare(range.network.bytes)
    case .sender(let address, let isEqual):
      message.loadSender(address.family)
      message.compare(address.bytes, isEqual: isEqual)
    case .isAmong(let set):
      message.loadSender(set.family)
      message.expression("lookup", [2: NetlinkMessage.register]) { $0.attribute(1, text: set.name) }
    case .remember(let set, let seconds):
      message.loadSender(set.family)
      // `NFT_DYNSET_OP_UPDATE`, with a timeout in milliseconds.
      message.expression("dynset", [3: 1, 4: NetlinkMessage.register]) {
        $0.attribute(1, text: set.name)
        $0.attribute(6, Self.bytes(Int64(seconds) * 1_000))
      }
    case .hopLimit(let family, let limit):
      message.match(.family, [family.netfilter])
      message.expression(
        "payload", [1: NetlinkMessage.register, 2: 1, 3: family == .v4 ? 8 : 7, 4: 1])
      message.mask([0xfc])
      message.compare([limit & 0xfc])
    case .transport(let number): message.match(.transport, [number])
    case .port(let port):
      message.expression("payload", [1: NetlinkMessage.register, 2: 2, 3: 2, 4: 2])
      message.compare(Self.bytes(port))
    case .payload(let offset, let bytes):
      message.expression(
        "payload", [1: NetlinkMessage.register, 2: 2, 3: offset, 4: UInt32(bytes.count)])
      message.compare(bytes)
    case .chance(let limit, let modulus):
      message.expression("numgen", [1: NetlinkMessage.register, 2: modulus, 3: 1])
      message.compare(below: limit)
    case .senderHash(let family, let limit, let modulus):
      let register = NetlinkMessage.register
      message.loadSender(family)
      message.expression(
        "hash", [1: register, 2: register, 3: UInt32(family.bits / 8), 4: modulus, 5: 1])
      message.compare(below: limit)
    case .during(let period):
      // `NFT_CMP_GTE` and `NFT_CMP_LT`.
      message.compareTime(5, period.lowerBound)
      message.compareTime(2, period.upperBound)
    case .isLocal: message.match(.user, [255, 255, 255, 255], isEqual: false)
    case .isNew:
      message.expression("ct", [1: NetlinkMessage.register, 2: 0])
      message.mask([8, 0, 0, 0])
      message.compare([0, 0, 0, 0], isEqual: false)
    case .isTranslated, .hasOtherSource:
      message.expression("ct", [1: NetlinkMessage.register, 2: 2])
      message.mask([self == .isTranslated ? 32 : 16, 0, 0, 0])
      message.compare([0, 0, 0, 0], isEqual: false)
    case .hasMark(let mark):
      message.expression("ct", [1: NetlinkMessage.register, 2: 3])
      message.compare(Self.bytes(mark).reversed())
    case .reset:
      message.match(.transport, [6])
      message.expression("payload", [1: NetlinkMessage.register, 2: 2, 3: 13, 4: 1])
      message.mask([6])
      message.compare([0])
      // `NFT_REJECT_TCP_RST`.
      message.expression("reject", [1: 1])
    case .count(let name):
      message.expression("objref", [1: NFMessage.counterType]) { $0.attribute(2, text: name) }
    case .log(let group):
      message.expression("log", [:]) { $0.attribute(1, [UInt8(group >> 8), UInt8(group & 255)]) }
    case .timeouts:
      message.expression("objref", [1: NFMessage.timeoutType]) {
        $0.attribute(2, text: NFMessage.timeoutName)
      }
    case .raiseHopLimit(let family):
      message.match(.family, [family.netfilter])
      message.raiseHopLimit(family)
    case .readdress(let address):
      message.expression("immediate", [1: NetlinkMessage.register]) { $0.value(2, address.bytes) }
      // It corrects the checksum of the IP header, and with `NFT_PAYLOAD_L4CSUM_PSEUDOHDR` that of the transport.
      message.expression(
        "payload", [2: 1, 3: 16, 4: 4, 5: NetlinkMessage.register, 6: 1, 7: 10, 8: 1])
    case .source(let address):
      message.expression("immediate", [1: NetlinkMessage.register]) { $0.value(2, address.bytes) }
      message.translateSource(address.family)
    case .keepSource(let family):
      message.loadSender(family)
      message.translateSource(family)
    case .target(let endpoint):
      let (first, second) = (NetlinkMessage.register, NetlinkMessage.register + 1)
      message.expression("immediate", [1: first]) { $0.value(2, endpoint.address.bytes) }
      message.expression("immediate", [1: second]) { $0.value(2, Self.bytes(endpoint.port)) }
      message.expression(
        "nat", [1: 1, 2: UInt32(endpoint.address.family.netfilter), 3: first, 5: second])
    case .masquerade: message.expression("masq", [:])
    // `NFT_GOTO` and `NFT_JUMP`.
    case .goTo(let chain): message.verdict(-4, chain: chain)
    case .jump(let chain): message.verdict(-3, chain: chain)
    // `NFT_REJECT_ICMPX_UNREACH` with `NFT_REJECT_ICMPX_PORT_UNREACH`.
    case .refuse: message.expression("reject", [1: 2]) { $0.attribute(2, [1]) }
    // `NFT_RETURN`, `NF_ACCEPT` and `NF_DROP`.
    case .back: message.verdict(-5)
    case .accept: message.verdict(1)
    case .drop: message.verdict(0)
    }
  }

  fileprivate static func bytes(_ number: some FixedWidthInteger) -> [UInt8] {
    stride(from: number.bitWidth - 8, through: 0, by: -8).map {
      UInt8(truncatingIfNeeded: number >> $0)
    }
  }

  /// To `IFNAMSIZ` bytes: a shorter value would match every name that begins with it.
  private static func padded(_ name: String) -> [UInt8] {
    Array((Array(name.utf8) + [UInt8](repeating: 0, count: 16)).prefix(16))
  }
}

extension IPAddress.Family {
  /// `NFPROTO_IPV4` and `NFPROTO_IPV6`.
  fileprivate var netfilter: UInt8 { self == .v4 ? 2 : 10 }
}

/// `NFT_META_...`
private enum MetaKey: UInt32 {
  case inputName = 6
  case outputName = 7
  case user = 10
  case family = 15
  case transport = 16
  case time = 30
}

extension NetlinkMessage {
  /// `NFT_REG_1`, which holds 16 bytes.
  fileprivate static let register: UInt32 = 1

  /// - Parameter numbers: the expression's attributes that are numbers, by type.
  fileprivate mutating func expression(
    _ name: String, _ numbers: [UInt16: UInt32], _ more: (inout NetlinkMessage) -> Void = { _ in }
  ) {
    list(1) { element in
      element.attribute(1, text: name)
      element.list(2) { data in
        for (type, number) in numbers.sorted(by: { $0.key < $1.key }) {
          data.attribute(type, bigEndian: number)
        }
        more(&data)
      }
    }
  }

  fileprivate mutating func value(_ type: UInt16, _ bytes: [UInt8]) {
    list(type) { $0.attribute(1, bytes) }
  }

  fileprivate mutating func match(_ key: MetaKey, _ bytes: [UInt8], isEqual: Bool = true) {
    expression("meta", [1: Self.register, 2: key.rawValue])
    compare(bytes, isEqual: isEqual)
  }

  fileprivate mutating func compare(_ bytes: [UInt8], isEqual: Bool = true) {
    expression("cmp", [1: Self.register, 2: isEqual ? 0 : 1]) { $0.value(3, bytes) }
  }

  /// The kernel compares bytes, so the register's number has to become big-endian first.
  fileprivate mutating func compare(below limit: UInt32) {
    expression("byteorder", [1: Self.register, 2: Self.register, 3: 1, 4: 4, 5: 4])
    expression("cmp", [1: Self.register, 2: 2]) { $0.value(3, NFTerm.bytes(limit)) }
  }

  /// `NFT_META_TIME_NS` is a number of 8 bytes in the host's order.
  fileprivate mutating func compareTime(_ operation: UInt32, _ seconds: UInt64) {
    expression("meta", [1: Self.register, 2: MetaKey.time.rawValue])
    expression("byteorder", [1: Self.register, 2: Self.register, 3: 1, 4: 8, 5: 8])
    expression("cmp", [1: Self.register, 2: operation]) {
      $0.value(3, NFTerm.bytes(seconds &* 1_000_000_000))
    }
  }

  /// Register 0 is that of the verdict.
  fileprivate mutating func verdict(_ code: Int32, chain: String? = nil) {
    expression("immediate", [1: 0]) { data in
      data.list(2) { value in
        value.list(2) {
          $0.attribute(1, bigEndian: UInt32(bitPattern: code))
          if let chain { $0.attribute(2, text: chain) }
        }
      }
    }
  }

  fileprivate mutating func loadSender(_ family: IPAddress.Family) {
    match(.family, [family.netfilter])
    loadAddress(at: family == .v4 ? 12 : 8, family)
  }

  /// - Parameter offset: in the IP header, in bytes.
  fileprivate mutating func loadAddress(at offset: UInt32, _ family: IPAddress.Family) {
    expression("payload", [1: Self.register, 2: 1, 3: offset, 4: UInt32(family.bits / 8)])
  }

  fileprivate mutating func mask(_ bytes: [UInt8]) {
    expression("bitwise", [1: Self.register, 2: Self.register, 3: UInt32(bytes.count)]) {
      $0.value(4, bytes)
      $0.value(5, bytes.map { _ in 0 })
    }
  }

  /// With IPv4 it writes two bytes, for the header's checksum, and so keeps the protocol's.
  fileprivate mutating func raiseHopLimit(_ family: IPAddress.Family) {
    guard family == .v4 else {
      expression("immediate", [1: Self.register]) { $0.value(2, [255]) }
      return expression("payload", [2: 1, 3: 7, 4: 1, 5: Self.register])
    }
    expression("payload", [1: Self.register, 2: 1, 3: 8, 4: 2])
    expression("bitwise", [1: Self.register, 2: Self.register, 3: 2]) {
      $0.value(4, [0, 255])
      $0.value(5, [255, 0])
    }
    expression("payload", [2: 1, 3: 8, 4: 2, 5: Self.register, 6: 1, 7: 10])
  }

  fileprivate mutating func translateSource(_ family: IPAddress.Family) {
    expression("nat", [1: 0, 2: UInt32(family.netfilter), 3: Self.register])
  }
}
