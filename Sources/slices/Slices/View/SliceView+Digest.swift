internal import Base

extension SliceView {
  /// A short text that changes with the settings that decide where connections go, and is the same in every peer.
  public var routingDigest: String {
    let sections = [traffic.value(), dns.value(), exportRules.value()].map { JSON($0) }
    let clusters = members.filter(\.isActive).map(\.cluster).joined(separator: " ")
    let text = "\(JSON.array(sections)) \(access.mode == .off) \(clusters)"
    return String(StableHash.of(text), radix: 16)
  }
}
