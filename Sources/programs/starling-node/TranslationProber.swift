import Base
import Glibc
import Netlink
import NetlinkIO
import NodeHost
import Nodes
internal import POSIX
import Rulesets

/// Sends the probes of a `TranslationProbe`. It never waits.
final class TranslationProber {
  private final class Attempt {
    let socket: Descriptor
    /// The rule's count before the packet.
    let count: Int64
    let end = SystemClock.instant + TranslationProbe.timeout

    init(_ socket: consuming Descriptor, count: Int64) {
      self.socket = socket
      self.count = count
    }

    var isOpen: Bool {
      var file = pollfd(fd: socket.number, events: Int16(POLLOUT), revents: 0)
      return poll(&file, 1, 0) > 0 && file.revents == Int16(POLLOUT)
    }
  }

  /// containerd and CRI-O keep the network namespaces of Pods here.
  private static let directory = "/run/netns"

  private(set) var probe = TranslationProbe()
  private var attempt: Attempt?
  /// The name of the namespace that sent the last probe. It sends the next ones too, while they are seen.
  private var sender = ""
  private var changesSender = false

  /// Call it several times a second, while `HostRules` has the rule for the target.
  ///
  /// - Parameter pods: see `PodWatch.namespaces`.
  func run(to target: IPEndpoint, from pods: Set<UInt32>) {
    let now = SystemClock.instant
    guard let attempt else {
      guard probe.due <= now else { return }
      self.attempt = begin(to: target, from: pods)
      if self.attempt == nil { probe.record(nil, now: now) }
      return
    }
    // Without the counter, another program has deleted the rule.
    let outcome: TranslationProbe.Outcome =
      switch Self.count {
      case let count? where count > attempt.count: .seen
      case _? where attempt.isOpen: .bypassed
      default: .unanswered
      }
    guard outcome != .unanswered || attempt.end <= now else { return }
    probe.record(outcome, now: now)
    (self.attempt, changesSender) = (nil, outcome != .seen)
  }

  private static var count: Int64? {
    let table = HostRules.empty
    let replies = try? NetlinkSocket(.netfilter).request(table.counterListing, "")
    return table.counters(replies ?? [])[TranslationProbe.counter]
  }

  private func begin(to target: IPEndpoint, from pods: Set<UInt32>) -> Attempt? {
    guard let count = Self.count, let names = try? Files.names(in: Self.directory).sorted() else {
      return nil
    }
    let start = names.firstIndex { changesSender ? $0 > sender : $0 >= sender } ?? 0
    for name in names[start...] + names[..<start] {
      guard let attempt = try? begin(to: target, in: name, among: pods, count: count) else {
        continue
      }
      sender = name
      return attempt
    }
    return nil
  }

  private func begin(to target: IPEndpoint, in name: String, among pods: Set<UInt32>, count: Int64)
    throws -> Attempt?
  {
    let namespace = try Descriptor(reading: "\(Self.directory)/\(name)")
    let replies = try NetlinkSocket().request(LinkRequests.namespace(namespace.number), name)
    guard LinkRequests.namespaceIdentifier(replies).map(pods.contains) == true else { return nil }
    return try NetworkNamespace.inside(namespace) { () throws -> Attempt? in
      try Self.hasOwnRules() ? nil : Self.connect(to: target, count: count)
    }
  }

  /// The proxy of a service mesh would accept the connection inside the Pod, which says nothing of the node.
  private static func hasOwnRules() throws -> Bool {
    let replies = try NetlinkSocket(.netfilter).request(NFBaseChain.listing, "cannot read nftables")
    return NFBaseChain.all(in: replies).contains { $0.hook == .output }
      || LegacyNATTable.all.contains { $0.size != nil }
  }

  private static func connect(to target: IPEndpoint, count: Int64) -> Attempt? {
    let isV4 = target.address.family == .v4
    let type = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    let number = socket(isV4 ? AF_INET : AF_INET6, type, 0)
    guard number >= 0 else { return nil }
    let attempt = Attempt(Descriptor(number), count: count)
    var limit = Int32(TranslationProbe.hopLimit)
    let (level, option) =
      isV4 ? (Int32(IPPROTO_IP), IP_TTL) : (Int32(IPPROTO_IPV6), IPV6_UNICAST_HOPS)
    // `sockaddr_in` and `sockaddr_in6` (ip(7), ipv6(7)), with the family in the machine's order.
    let zeros = [UInt8](repeating: 0, count: 4)
    let head = [
      UInt8(isV4 ? AF_INET : AF_INET6), 0, UInt8(target.port >> 8), UInt8(target.port & 255),
    ]
    let address =
      head + (isV4 ? target.address.bytes + zeros : zeros + target.address.bytes) + zeros
    guard setsockopt(number, level, option, &limit, socklen_t(MemoryLayout<Int32>.size)) == 0 else {
      return nil
    }
    let result = address.withUnsafeBytes {
      Glibc.connect(
        number, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
    }
    return result == 0 || errno == EINPROGRESS ? attempt : nil
  }
}
