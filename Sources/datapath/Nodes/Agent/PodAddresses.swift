public import Base
internal import NodeObjects

/// Ties each Pod address of a node's document to the Pod's link, so that the node forgets the address when the Pod ends.
///
/// The document can be old, and the next Pod with that address must not get its rights or traffic. If the document still has
/// the address when it appears behind a new link, the agent reports both. The address is used again when a peer has copied
/// that report into the document, which is then newer than the new Pod.
public struct PodAddresses: Hashable, Sendable {
  /// The addresses behind each link of the node. A link's name is never used again, also after a reboot.
  public typealias Links = [String: [IPAddress]]

  /// How long a kubelet gets to report a Pod's end and the new Pod, before a peer is asked.
  static let reportingTime: Duration = .seconds(2)
  /// The same for an address that no link has. Usually the document drops it sooner, but a runtime can hide a Pod's address.
  static let linklessTime: Duration = .seconds(10)
  /// The owner of an address that no link had, such as the node's own.
  private static let noLink = ""
  /// The limit of the CRD.
  private static let reportLimit = 1_024

  /// The addresses of the document whose Pods have ended.
  public private(set) var ended: Set<IPAddress> = []
  /// The entries that a peer has to confirm, as `ADDRESS LINK`, ascending.
  public private(set) var reused: [String] = []
  private var owners: [IPAddress: String] = [:]
  /// The time from which each ended address is reported, keyed by its entry.
  private var reportAt: [String: Instant] = [:]

  /// Reads what `json` has written before a restart.
  public init(_ json: JSON = .null) {
    for (address, link) in json.texts {
      if let address = IPAddress(address) { owners[address] = link }
    }
  }

  public var json: JSON { .texts(Dictionary(owners.map { ("\($0)", $1) }) { $1 }) }

  /// Compares the document with the node's links. Without a peer that confirms, an address could never return, so none ends.
  public mutating func update(_ document: NodeDocument, links: Links, now: Instant) {
    guard let confirmed = document.confirmedAddresses.map(Set.init) else {
      return self = PodAddresses()
    }
    var places: [IPAddress: String] = [:]
    for (link, addresses) in links.sorted(by: { $0.key > $1.key }) {
      for address in addresses { places[address] = link }
    }
    let (known, times) = (exchange(&owners, with: [:]), exchange(&reportAt, with: [:]))
    ended = []
    for address in document.podAddresses {
      let place = places[address] ?? Self.noLink
      let owner = known[address] ?? place
      owners[address] = owner
      guard owner != place, links[owner] == nil else { continue }
      let entry = "\(address) \(place == Self.noLink ? "after-\(owner)" : place)"
      if confirmed.contains(entry) {
        owners[address] = place
      } else {
        ended.insert(address)
        reportAt[entry] =
          times[entry] ?? now + (place == Self.noLink ? Self.linklessTime : Self.reportingTime)
      }
    }
    let due = reportAt.filter { $0.value <= now }.keys
    reused = Array(due.sorted().prefix(Self.reportLimit))
  }
}

extension NodeDocument {
  /// Returns true if `PodAddresses` reads something else in this document than in another.
  public func hasOtherPods(than other: NodeDocument) -> Bool {
    confirmedAddresses != other.confirmedAddresses || podAddresses != other.podAddresses
  }

  fileprivate var podAddresses: Set<IPAddress> {
    Set(
      slices.flatMap { slice in
        slice.sources + slice.outsiders + slice.endpoints.filter { !$0.isOutside }.map(\.target)
      })
  }
}
