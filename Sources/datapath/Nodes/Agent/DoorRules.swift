internal import Base
internal import Netlink
internal import NodeObjects
internal import Rulesets
internal import Slices

/// The rules of a slice's `NodeDoor`s in the node's own network. They act after kube-proxy, whose filters therefore hold.
///
/// A caller that passes a door gets an address that stands for the door. The agent's namespace takes that for a Pod of the
/// Service's namespace. Only these rules give it out, so such a caller reaches nothing else.
struct DoorRules {
  private let slice: SlicePart
  /// The matches of the slice's own callers.
  private let members: [NFTerm]
  private let sources: [ServiceName: IPAddress]

  /// - Parameter own: the node's own addresses.
  init(_ slice: SlicePart, own: Set<IPAddress>) {
    self.slice = slice
    members =
      slice.sources.map { .sender($0) }
      + (slice.sources.contains(where: own.contains) ? [.isLocal] : [])
    sources = Self.sources(of: slice)
  }

  /// The groups of an access filter that the callers of these doors are in.
  static func groups(of doors: [NodeDoor]) -> Set<String> {
    let namespaces = Set(doors.filter(\.isOpen).map(\.service.namespace))
    return namespaces.isEmpty ? [] : namespaces.union([AccessFilter.everyone])
  }

  /// Returns the slice as the agent's namespace has to see it.
  static func admitting(_ slice: SlicePart) -> SlicePart {
    var out = slice
    for (service, address) in sources(of: slice).sorted(by: { $0.key < $1.key }) {
      out.sources.append(address)
      out.access?.add(address, toNamespace: service.namespace)
    }
    return out
  }

  /// They never leave the agent's link, and are from 169.254.128.0/19 or the discard prefix 100::/64 (RFC 6666).
  private static func sources(of slice: SlicePart) -> [ServiceName: IPAddress] {
    let room: UInt32 = 8_192
    var (out, taken) = ([ServiceName: IPAddress](), Set<UInt32>())
    for service in Set(slice.doors.filter(\.isOpen).map(\.service)).sorted().prefix(Int(room) / 2) {
      var number = UInt32(StableHash.of("\(service)") % UInt64(room))
      while !taken.insert(number).inserted { number = (number + 1) % room }
      out[service] =
        slice.family == .v4
        ? IPAddress(v4: 0xa9fe_8000 + number)
        : IPAddress(v6: 0x100 << 112 | UInt128(0x1_0000 + number))
    }
    return out
  }

  private func rules(open isOpen: Bool, _ end: (NodeDoor) -> NFTerm?) -> [[NFTerm]] {
    slice.doors.filter { $0.isOpen == isOpen }.flatMap { door in
      door.sortedTargets.compactMap { target -> [NFTerm]? in
        let address = target.endpoint.address
        guard slice.cidr.contains(address),
          let host = IPPrefix(address, length: address.family.bits),
          let last = end(door)
        else { return nil }
        return [
          .destination(host), .transport(target.transport.number), .port(target.endpoint.port),
          last,
        ]
      }
    }
  }

  var hasOpenDoors: Bool { !sources.isEmpty }

  /// Lets members and the callers of open doors pass, and drops the rest.
  var callers: NFTable.Chain {
    let doors = rules(open: true) { door in sources[door.service].map { _ in .accept }
    }
    return NFTable.Chain(
      "callers-\(slice.key)", rules: members.map { [$0, .accept] } + doors + [[.drop]])
  }

  /// The chain for new connections to the slice before their source is bound; `nil` without an open door.
  var translation: NFTable.Chain? {
    let doors = rules(open: true) { door in sources[door.service].map { .source($0) } }
    return doors.isEmpty
      ? nil : NFTable.Chain("doors-\(slice.key)", rules: members.map { [$0, .back] } + doors)
  }

  /// The chain that refuses the callers of closed doors; `nil` if there is none, or a caller may yet turn out to be a member.
  var refusal: NFTable.Chain? {
    let doors = rules(open: false) { _ in .refuse }
    guard !doors.isEmpty, !slice.expectsSources else { return nil }
    let passing = members.map { [$0, .accept] } + rules(open: true) { _ in .accept }
    return NFTable.Chain("closed-\(slice.key)", rules: passing + doors)
  }
}
