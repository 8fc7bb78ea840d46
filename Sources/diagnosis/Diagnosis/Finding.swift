internal import Base

/// One problem that `starling doctor` reports.
public struct Finding: Codable, Hashable, Sendable {
  public enum Severity: String, Codable, Sendable {
    /// Traffic, names or changes fail.
    case error
    /// They work worse than they should, or an admin may have turned them off on purpose.
    case warning
  }

  /// A `FindingCode`, the reason of a warning Event, or the code of a later release.
  public var code: String
  public var severity: Severity
  /// The cluster in which to act; empty for the signed state, which any peer can change.
  public var cluster = ""
  /// The object that has the problem, as `kind/name`.
  public var object: String
  public var message: String
  /// The slice whose members may see the object; `nil`: members of all slices of the cluster.
  public var slice: String?
  /// The `facts` as they travel between peers.
  var arguments: [String]
  /// The services whose connections fail, or can fail, as `namespace/name`. Earlier releases lack this and `evidence`.
  public var services: [String]?
  /// The measurements beside `message`, one sentence each.
  public var evidence: [String]?
  /// Empty if the cause is not known, or if the message has the cure.
  public var advice = ""
  /// The shell command that cures the problem or shows the next step; can be empty.
  public var command = ""

  init(
    _ code: FindingCode, _ object: String, _ message: String, slice: String? = nil,
    facts: Facts = Facts()
  ) {
    (self.code, severity) = (code.rawValue, code.severity)
    (self.object, self.message, self.slice) = (object, message, slice)
    arguments = facts.words(of: code)
  }

  /// Creates the finding for a warning Event whose cause lasts.
  init(reason: String, _ object: String, _ note: String, slice: String?) {
    (code, severity) = (reason, .warning)
    (self.object, message, self.slice) = (object, note, slice)
    arguments = Facts(origin: .event).words(of: nil)
  }

  /// `nil` if they are hidden from the reader, or not safe to use.
  var facts: Facts? { Facts(words: arguments, of: FindingCode(rawValue: code)) }

  /// The message's first clause, then its other clauses and the evidence.
  public var lines: [String] {
    var (depth, last) = (0, Character(" "))
    let clauses = message.split { character in
      depth += character == "(" ? 1 : character == ")" && depth > 0 ? -1 : 0
      return exchange(&last, with: character) == ";" && character == " " && depth == 0
    }
    return clauses.map { String($0.hasSuffix(";") ? $0.dropLast() : $0) } + (evidence ?? [])
  }

  /// Returns the finding about a silent cluster, with the faults that the admin's machine has found in its installation.
  public func withFaults(_ faults: [String]) -> Finding {
    var out = self
    guard !faults.isEmpty else {
      out.message = "its installation is in order; \(message)"
      out.advice = "Allow TCP and UDP between its peers and the asked one, and check both networks."
      out.command = ""
      return out
    }
    out.message = "\(faults.prefix(4).joined(separator: "; ").printable(limit: 512)); \(message)"
    out.advice = "Repair its installation. The command shows its plan first."
    out.command = "starling repair --cluster \(cluster)"
    return out
  }

  /// Returns the finding as an admin sees it: attributed to a cluster, with printable text and this peer's own cure.
  public func attributed(to cluster: String) -> Finding {
    var out = self
    let cure = FindingCode(rawValue: code).flatMap { code in
      facts.map { Cure(code: code, cluster: cluster, facts: $0) }
    }
    out.cluster = cluster
    out.severity = FindingCode(rawValue: code)?.severity ?? severity
    out.code = code.printable(limit: 64)
    out.object = object.printable(limit: 256)
    out.message = message.printable(limit: 1024)
    (out.slice, out.arguments, out.services, out.evidence) = (nil, [], nil, nil)
    let general = facts?.origin == .event ? "" : "Run `starling doctor` at a peer of \(cluster)."
    out.advice = cure?.advice ?? general
    out.command = cure?.command ?? ""
    return out
  }

  /// Whether both findings name the same problem of the same object.
  public func isAlike(_ other: Finding) -> Bool { code == other.code && object == other.object }

  /// Returns the finding without names of services, unless the reader is in their slice.
  ///
  /// - Parameter shared: those of this cluster's `count` slices that have the reader's cluster too.
  public func redacted(sharing shared: Set<String>, of count: Int) -> Finding {
    guard FindingCode(rawValue: code)?.namesServices ?? true,
      slice.map({ !shared.contains($0) }) ?? (shared.count < max(1, count))
    else { return self }
    var out = self
    (out.object, out.message) = ("service", "only members of the slice see the details")
    // No cure follows from an empty word.
    (out.slice, out.arguments) = (nil, [""])
    return out
  }
}

extension [Finding] {
  /// The findings of one cluster without those that another one explains: their cure would change a manifest in vain.
  public var withoutConsequences: [Finding] {
    let consequences: [FindingCode: FindingCode] = [
      .capabilityMissing: .sliceNotServed, .packetRulesMissing: .sliceNotServed,
      .gatewayDown: .sliceNotServed,
      .routeConflict: .rangeOverlap,
    ]
    let hidden = Set(
      compactMap { FindingCode(rawValue: $0.code).flatMap { consequences[$0]?.rawValue } })
    // A connection's error, or what stops all packets, says more than a probe.
    let errors = [FindingCode.endpointUnreachable, .checkFailing].map(\.rawValue)
    let closed = Set(filter { errors.contains($0.code) }.map(\.object))
    let isStopped = contains { FindingCode(rawValue: $0.code)?.stopsForwarding == true }
    let probes = [FindingCode.probeFailing, .probeNeverAnswered].map(\.rawValue)
    return filter {
      !hidden.contains($0.code)
        && !(probes.contains($0.code) && (isStopped || closed.contains($0.object)))
    }
  }

  /// The first 16 findings of each code, so that a thousand broken services hide no other problem. Of long findings
  /// it takes fewer, because a peer cannot send an answer above 256 KiB.
  public var bounded: [Finding] {
    [16, 4].lazy.map(first(ofEachCode:)).first { shown in
      shown.reduce(0) { $0 + $1.object.utf8.count + $1.message.utf8.count + 200 } <= 128 << 10
    } ?? first(ofEachCode: 1)
  }

  private func first(ofEachCode count: Int) -> [Finding] {
    Dictionary(grouping: self, by: \.code).sorted { $0.key < $1.key }.prefix(64).flatMap { _, all in
      var shown = Array(all.prefix(count))
      if all.count > shown.count {
        shown[shown.count - 1].message += " (and \(all.count - shown.count) more)"
      }
      return shown
    }
  }
}
