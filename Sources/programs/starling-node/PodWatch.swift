import Base
import Netlink
import NetlinkIO
import Nodes
internal import POSIX

/// Follows the links between the node and its Pods, for `PodAddresses`. It needs neither the API server nor the runtime.
final class PodWatch {
  private(set) var addresses: PodAddresses
  /// The identifiers of the Pods' network namespaces.
  private(set) var namespaces: Set<UInt32> = []
  private let path: String
  private let watch: NetworkWatch?
  private let boot = (try? Files.read("/proc/sys/kernel/random/boot_id", limit: 64).bytes) ?? []
  private var links: PodAddresses.Links?
  private var readAt = Instant.zero
  /// The time until which the links are read again after a change.
  private var settledAt = Instant.zero
  private var stored: JSON

  /// A Pod gets its address after its link, and the node's network gets no notice of that.
  private static let rereading: Duration = .seconds(1)

  static func path(in stateFolder: String) -> String { "\(stateFolder)/pod-addresses.json" }

  init(stateFolder: String) {
    path = Self.path(in: stateFolder)
    watch = try? NetworkWatch()
    stored = (try? JSON(parsing: Files.read(path).bytes)) ?? PodAddresses().json
    addresses = PodAddresses(stored)
  }

  /// Call it several times a second, and with each new document.
  ///
  /// - Parameter hasNewPods: true if the document may have an address that the last one lacked.
  func update(_ document: NodeDocument, hasNewPods: Bool) throws {
    let now = SystemClock.instant
    let hasChanged = watch?.drain() == true
    if hasChanged { settledAt = now + Self.rereading * 3 }
    let isDue = (!addresses.ended.isEmpty || readAt < settledAt) && readAt + Self.rereading <= now
    guard hasChanged || hasNewPods || isDue || links == nil else { return }
    (links, readAt) = (nil, now)
    let found = try read()
    links = found
    addresses.update(document, links: found, now: now)
    guard addresses.json != stored else { return }
    try Files.makeDirectory(Files.directory(of: path))
    try Files.replace(path, with: addresses.json.bytes, isOnlyWriter: true)
    stored = addresses.json
  }

  private func read() throws -> PodAddresses.Links {
    let socket = try NetlinkSocket()
    let action = "cannot list the links of Pods"
    let replies = try socket.request(LinkRequests.links, action)
    let canAsk = socket.checkStrictly()
    var out: PodAddresses.Links = [:]
    namespaces = []
    for case .link(let link) in replies where link.name != NodePacketRules.hostLink {
      guard let namespace = link.peerNamespace else { continue }
      namespaces.insert(namespace)
      var found: [IPAddress] = []
      for family in canAsk ? [IPAddress.Family.v4, .v6] : [] {
        // The namespace may end meanwhile.
        let replies = try? socket.request(LinkRequests.addresses(family, in: namespace), action)
        for case .address(let address, _) in replies ?? [] { found.append(address) }
      }
      // Until a reboot, the kernel counts the indices of links upwards (`dev_index_reserve` in `net/core/dev.c`).
      let origin = StableHash.of(bytes: boot + link.hardware)
      out["\(link.index)-\(String(origin, radix: 36))"] = found
    }
    return out
  }
}
