public import Base
public import Kubernetes

/// Submits each `SignedChangeset` object once, and writes the outcome into its status. The peer validates the
/// signature, so a client that can write such objects can only delay a change.
public struct ChangesetIntake: Sendable {
  public enum Phase: String, Hashable, Sendable {
    case accepted = "Accepted"
    /// The changeset depends on something that has not arrived. It is submitted again from time to time.
    case pending = "Pending"
    case rejected = "Rejected"
    case superseded = "Superseded"
  }

  public struct Verdict: Hashable, Sendable {
    public var phase: Phase
    /// The reason in CamelCase.
    public var reason: String
    public var message: String
    /// The ID of the changeset, in hexadecimal digits; empty if it could not be read.
    public var id: String
    /// The key of the changeset's author.
    public var author: String

    public init(
      _ phase: Phase, reason: String, message: String, id: String = "", author: String = ""
    ) {
      self.phase = phase
      self.reason = reason
      self.message = message
      self.id = id
      self.author = author
    }

    /// Reads the verdict in an object's status; `nil` if it has none.
    fileprivate init?(status: JSON) {
      guard let phase = status["phase"]?.string.flatMap({ Phase(rawValue: $0) }) else { return nil }
      self.init(
        phase, reason: status["reason"]?.string ?? "", message: status["message"]?.string ?? "",
        id: status["id"]?.string ?? "", author: status["author"]?.string ?? "")
    }

    /// The conditions that GitOps tools read. kstatus waits while `Ready` is false, and fails an object that is `Stalled`
    /// (fluxcd/cli-utils, `pkg/kstatus/status`).
    fileprivate var conditions: [Condition] {
      let reason = reason.isEmpty ? phase.rawValue : reason
      let ready = Condition(
        "Ready", phase == .accepted || phase == .superseded, reason: reason, message: message)
      guard phase == .rejected else { return [ready] }
      return [ready, Condition("Stalled", true, reason: reason, message: message)]
    }
  }

  /// The size limit of the base64 text, which leaves room for 64 KiB of signed bytes.
  public static let encodedLimit = 131_072

  private var verdicts: [String: Verdict] = [:]
  private var submitted: Set<String> = []

  public init() {}

  /// Returns the changesets without a known outcome, ascending by name. With `retry`, pending changesets are included.
  public mutating func next(
    _ objects: ClusterObjects, retry: Bool
  ) -> [(uid: String, bytes: [UInt8])] {
    let all = objects.all(.signedChangesets)
    let present = Set(all.map(\.uid))
    verdicts = verdicts.filter { present.contains($0.key) }
    submitted.formIntersection(present)
    var out: [(uid: String, bytes: [UInt8])] = []
    for object in all where !object.isTerminating && !submitted.contains(object.uid) {
      let settled = object.status["phase"]?.string.flatMap { Phase(rawValue: $0) }
      if let settled, settled != .pending { continue }
      if verdicts[object.uid] != nil, !(retry && verdicts[object.uid]?.phase == .pending) {
        continue
      }
      guard let text = object.spec["changeset"]?.string, text.utf8.count <= Self.encodedLimit,
        let bytes = Base64.decode(text), !bytes.isEmpty
      else {
        verdicts[object.uid] = Verdict(
          .rejected, reason: ChangesetReason.malformed.rawValue,
          message: "spec.changeset is not base64")
        continue
      }
      submitted.insert(object.uid)
      out.append((object.uid, bytes))
    }
    return out
  }

  /// Records the peer's result for a submitted changeset.
  public mutating func record(_ verdict: Verdict, for uid: String) {
    submitted.remove(uid)
    verdicts[uid] = verdict
  }

  /// True if a changeset has to be submitted again later.
  public var isWaiting: Bool { verdicts.values.contains { $0.phase == .pending } }

  /// Returns the status of each object with a known outcome. An earlier release may have written one without conditions.
  public func desired(_ objects: ClusterObjects, now: WallTime) -> [DesiredObject] {
    objects.all(.signedChangesets).compactMap { object in
      let written = object.status["conditions"] == nil ? Verdict(status: object.status) : nil
      guard let verdict = verdicts[object.uid] ?? written else { return nil }
      let status = JSON.object([
        "phase": .string(verdict.phase.rawValue), "reason": .string(verdict.reason),
        "message": .string(String(verdict.message.prefix(1024))),
        "id": verdict.id.isEmpty ? nil : .string(verdict.id),
        "author": verdict.author.isEmpty ? nil : .string(verdict.author),
        "observedGeneration": .integer(object.generation),
        "conditions": verdict.conditions.json(for: object, now: now),
      ])
      return DesiredObject(
        .signedChangesets, object.key, status: status, extent: .status)
    }
  }
}
