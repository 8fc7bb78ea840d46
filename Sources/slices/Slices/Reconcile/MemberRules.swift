public import Base
public import Rulesets

/// The nftables maps and rules that give endpoints with a hostname their own source address: the same on standalone hosts
/// and on Kubernetes nodes.
public struct MemberRules: Hashable, Sendable {
  private let slice: String
  private let cidr: IPPrefix
  private let nodeAddress: IPAddress
  /// The source addresses, keyed by target.
  private var usual: [IPAddress: IPAddress] = [:]
  /// The exceptions, keyed by target, then by destination.
  private var special: [IPAddress: [IPAddress: IPAddress]] = [:]

  /// Builds the rules of a slice. Addresses of another family than that of `cidr` are left out.
  ///
  /// - Parameter nodeAddress: the source address of all other clients.
  public init(slice: String, cidr: IPPrefix, nodeAddress: IPAddress, _ sources: [MemberSource]) {
    self.slice = slice
    self.cidr = cidr
    self.nodeAddress = nodeAddress
    for source in sources.reversed()
    where cidr.contains(source.address) && source.target.family == family {
      if source.peers.isEmpty { usual[source.target] = source.address }
      for peer in source.peers where cidr.contains(peer) {
        special[source.target, default: [:]][peer] = source.address
      }
    }
  }

  public var family: IPAddress.Family { cidr.network.family }
  public var isEmpty: Bool { usual.isEmpty && special.isEmpty }

  public var sets: [ElementSet] {
    let type = family.nftType
    let single = usual.sorted { $0.key < $1.key }.map {
      ElementSet.Element(.address($0), .address($1))
    }
    let pairs = special.sorted { $0.key < $1.key }.flatMap { target, peers in
      peers.sorted { $0.key < $1.key }.map { ElementSet.Element(.pair(target, $0), .address($1)) }
    }
    return [
      ElementSet("from-\(slice)", ["type \(type) : \(type)"], single),
      ElementSet("pair-\(slice)", ["type \(type) . \(type) : \(type)"], pairs),
    ].filter { $0.elements?.isEmpty == false }
  }

  /// Returns the rules for a chain of type `nat` that translates sources. They go before those for other clients.
  ///
  /// - Parameter match: what each rule begins with.
  public func translation(_ match: String) -> [String] {
    let ip = family.nftName
    let start = "\(match) snat \(ip) to \(ip) saddr"
    return (special.isEmpty ? [] : ["\(start) . ct original \(ip) daddr map @pair-\(slice)"])
      + (usual.isEmpty ? [] : ["\(start) map @from-\(slice)"])
  }

  /// The addresses that a target sends from.
  private func addresses(of target: IPAddress) -> Set<IPAddress> {
    Set(special[target, default: [:]].values).union(usual[target].map { [$0] } ?? [])
  }

  /// New rules, and those that they replace. The kernel keeps a translation for as long as either side sends, and UDP
  /// programs may do so for ever.
  public struct Change: Hashable, Sendable {
    public let rules: MemberRules
    fileprivate let former: MemberRules?

    /// Returns true if a flow gives a Pod another source address than the new rules would.
    ///
    /// - Parameters:
    ///   - source: the source before the translation.
    ///   - destination: the destination before the translation.
    ///   - translated: the source after it.
    ///   - target: the destination after it.
    public func outdates(
      source: IPAddress, destination: IPAddress, translated: IPAddress, target: IPAddress
    ) -> Bool {
      guard rules.cidr.contains(destination) else { return false }
      // What the target sends to this caller counts as an answer, and leaves from the address that was called.
      if former?.addresses(of: target).contains(destination) == true,
        !rules.addresses(of: target).contains(destination)
      {
        return true
      }
      if let wanted = rules.special[source]?[destination] ?? rules.usual[source] {
        return translated != wanted
      }
      return translated != source && translated != rules.nodeAddress
        && rules.cidr.contains(translated)
    }
  }

  /// Returns the changes under which flows may be outdated.
  public static func changes(from old: [MemberRules], to new: [MemberRules]) -> [Change] {
    new.compactMap { rules in
      let former = old.first { $0.slice == rules.slice && $0.family == rules.family }
      let hasMembers = !rules.isEmpty || former?.isEmpty == false
      return hasMembers && former != rules ? Change(rules: rules, former: former) : nil
    }
  }
}
