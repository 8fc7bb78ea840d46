internal import Base
internal import Kubernetes
internal import Slices

/// Finds the signs that someone in this cluster is about to create a Service, so that no stand-in or alias has its name.
///
/// Restores, operators and Helm create a Service only if its name is free, and no watch shows a refused request.
struct NameClaims: Sendable {
  /// How long a name stays free after a deletion, and in a new namespace.
  static let pauseMilliseconds: UInt64 = 30_000
  /// How long a stand-in stays beside a new ServiceExport. The next request often applies the Service over it.
  static let noticeMilliseconds: UInt64 = 5_000

  struct Claim {
    /// The sign, for people.
    var reason: String
    /// The wall-clock milliseconds in which the name has to be free.
    var time: Range<UInt64>
  }

  private struct Memory: Sendable {
    /// True if the name had a Service that this peer was not about to delete.
    var wasTaken: Bool
    /// True if its last Service was a user's. The import can come between the deletion and the return of that one.
    var wasOwn = false
    var deletedAt: UInt64?
    var exportedAt: UInt64?
  }

  private var memories: [ServiceName: Memory] = [:]

  /// Records the state of a name. Call it for each plan, before `claim`.
  mutating func record(_ input: OrdinaryNames.Input) {
    let (name, now) = (input.name, input.now)
    // A peer that starts cannot know since when the Service of an import is missing.
    var memory = memories[name] ?? Memory(wasTaken: input.isFirst && input.importObject != nil)
    let isTaken = input.have != nil
    if isTaken || memory.wasTaken { memory.deletedAt = isTaken ? nil : now }
    memory.wasTaken = isTaken
    if let have = input.have { memory.wasOwn = !have.isPlaceholder }
    // The wall clock may have been set back.
    memory.deletedAt = memory.deletedAt.map { min($0, now) }
    memory.exportedAt =
      input.reader.isExported ? min(memory.exportedAt ?? now, now) : nil
    memories[name] = memory
    guard input.importObject == nil, input.imported == nil else { return }
    // A further plan forgets a name that has neither a Service nor an import.
    let end = memory.deletedAt.map { $0 + Self.pauseMilliseconds } ?? now
    guard memory.wasOwn, isTaken || now < end else { return memories[name] = nil }
    input.reader.planAgain(at: end)
  }

  /// Records that the peer itself deletes the Service, which is not a sign of an owner.
  mutating func expectDeletion(of name: ServiceName) { memories[name]?.wasTaken = false }

  /// Returns a claim that holds now or begins later, for a name that no user's Service has.
  func claim(_ input: OrdinaryNames.Input) -> Claim? {
    guard input.wish != true else { return nil }
    let (memory, have) = (memories[input.name], input.have)
    if let start = memory?.exportedAt, !Self.followsExport(input) {
      return Claim(
        reason: "this cluster has a ServiceExport of that name",
        time: (have == nil ? 0 : start + Self.noticeMilliseconds) ..< .max)
    }
    var claims: [Claim] = []
    func add(_ reason: String, at start: UInt64, lasting span: UInt64 = Self.pauseMilliseconds) {
      // The API server's clock may be ahead.
      claims.append(Claim(reason: reason, time: start - min(start, span)..<start + span))
    }
    if let start = memory?.deletedAt { add("its Service may be created again", at: start) }
    // A stand-in that comes from the backup shows that the name had no owner.
    if let restore = input.reader[\.restores, input.name.namespace],
      have.map({ !restore.hasBystanders && $0.labels[Restores.label] == nil }) ?? true
    {
      add("the namespace is being restored", at: restore.latest, lasting: Restores.milliseconds)
    }
    // Any tool restores a namespace before its Services, and the other clusters have gone on exporting.
    if have == nil, let start = input.imported.flatMap({ input.namespace?.creation(after: $0) }) {
      add("the namespace is new", at: start)
    }
    return claims.first { $0.time.contains(input.now) }
  }

  /// Returns true for a stand-in that an earlier release has made beside the export. Clients have used it since.
  private static func followsExport(_ input: OrdinaryNames.Input) -> Bool {
    let export = input.reader[ObjectID(input.reader.configuration.exports, input.reader.key)]
    guard let export, let have = input.have else { return false }
    return have.object.createdMilliseconds > export.createdMilliseconds + noticeMilliseconds
  }
}
