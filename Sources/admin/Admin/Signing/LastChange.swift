internal import API
internal import Base
internal import Planning
internal import Replication
internal import Slices
internal import Wire

/// The newest change of a slice, with the values that its registers had before.
struct LastChange: Sendable {
  let slice: String
  /// The newest changeset of the change.
  let changeset: Changeset
  private var earlier: [RegisterWrite] = []
  /// Registers in which the change had won against a concurrent edit.
  private var contested: [String] = []

  /// Finds the change among the changesets that the slice's registers name.
  ///
  /// - Parameters:
  ///   - registers: of the scope `clusterset`, with the deleted ones.
  ///   - fetch: returns a changeset whose signature and authority are verified. All values come from there.
  /// - Throws: `AdminError` if the slice never existed, or the change does not say what it replaced.
  init(
    of slice: String, registers: [APIRegister], fetch: (Digest) async throws -> Changeset
  ) async throws {
    let own = registers.filter {
      SlicePath($0.path).map { $0.slice == slice && !$0.isOrder } == true
    }
    let values = own.flatMap { register in register.values.prefix(1).map { (register.path, $0) } }
    let newestFirst = values.sorted { ($0.1.hlc, $0.1.changeset) > ($1.1.hlc, $1.1.changeset) }
    // A signer that settles a conflict repeats an earlier change, so the newest changeset may not be the last change.
    var found: (changeset: Changeset, start: HybridTime, isRecorded: Bool)?
    var parts: [Digest: (changeset: Changeset, replaced: [String: ReplacedValue])] = [:]
    for (path, value) in newestFirst {
      if let found, value.hlc < found.start { break }
      if parts[value.changeset] == nil {
        let part = try await fetch(value.changeset)
        parts[value.changeset] = (part, (try? ChangesetCodec.replacedValues(in: part)) ?? [:])
      }
      guard let part = parts[value.changeset] else { continue }
      let start = part.replaced[path]?.change
      if found.map({ (start ?? value.hlc) > $0.start }) ?? true {
        found = (part.changeset, start ?? value.hlc, start != nil)
      }
    }
    guard let (last, start, isRecorded) = found else {
      let known = Set(registers.compactMap { SlicePath($0.path)?.slice }).sorted()
      let hint = NameRules.nearest(to: slice, among: known).map { "; did you mean \($0)?" } ?? ""
      throw AdminError.usage(
        "slice \"\(slice)\" not found\(hint)", fix: "See `starling get slices`.")
    }
    self.slice = slice
    changeset = last
    guard isRecorded else { throw Self.unrecorded(slice, last) }
    var rivals: [Digest: Changeset] = [:]
    for register in own {
      guard let value = register.values.first, value.author == last.author, value.hlc >= start
      else { continue }
      guard let old = parts[value.changeset]?.replaced[register.path] else {
        throw Self.unrecorded(slice, last)
      }
      guard old.change == start else { continue }
      var before = old.value
      // Without the last change, the edit that lost against it would be in force. An equal edit is the same mistake.
      if let rival = register.values.first(where: { $0.value != value.value }) {
        if rivals[rival.changeset] == nil {
          rivals[rival.changeset] = try await fetch(rival.changeset)
        }
        if let write = rivals[rival.changeset]?.writes.first(where: { $0.path == register.path }) {
          before = write.value
          contested.append(register.path)
        }
      }
      earlier.append(RegisterWrite(path: register.path, value: before))
    }
  }

  private static func unrecorded(_ slice: String, _ changeset: Changeset) -> AdminError {
    AdminError(
      .failed,
      "slice \(slice) has no previous version: its last change (\(changeset.id.short)) does not "
        + "say what it replaced, as in earlier releases; nothing was sent",
      fix: "Apply the manifest that you want.")
  }

  /// Returns the slice as it was before the change.
  func previousVersion(in snapshot: RegisterSnapshot) throws(AdminError) -> SliceManifest {
    try rollback(snapshot).manifest
  }

  /// Returns the plan that takes the change back.
  func plan(_ snapshot: RegisterSnapshot, now: APITime) throws(AdminError) -> ChangePlan {
    let rollback = try self.rollback(snapshot).rollback
    var plan: SlicePlan
    do throws(ManifestError) {
      plan = try rollback.plan()
    } catch {
      let lost = rollback.lostMembers.map { "\n\($0) is not admitted any more" }.joined()
      throw AdminError(
        .failed,
        "the previous version of slice \(slice) cannot come back:\n\(lines: error.description + lost)",
        fix:
          "Nothing was sent. `starling rollback \(slice) --print` writes it as a manifest: correct "
          + "that and apply it.")
    }
    if plan.isEmpty, !rollback.lostMembers.isEmpty {
      throw AdminError(
        .failed,
        "the last change of slice \(slice) removed clusters that are not admitted any more: "
          + "\(rollback.lostMembers.joined(separator: ", ")); nothing was sent",
        fix: "Let them join the ClusterSet again first.")
    }
    let age = Age.text(APITime(changeset.time), now: now)
    let origin =
      "undoes \(changeset.id.short) (age \(age), key \(changeset.author.short)), "
      + "whose message was \"\(changeset.message)\""
    plan.notes =
      [origin] + contested.map { "\($0) gets the value of a concurrent edit" } + plan.notes
    return ChangePlan(slices: [plan], bases: [slice: snapshot.base(ofSlice: slice)])
  }

  private func rollback(
    _ snapshot: RegisterSnapshot
  ) throws(AdminError) -> (rollback: SliceRollback, manifest: SliceManifest) {
    let rollback: SliceRollback
    do throws(ManifestError) {
      rollback = try SliceRollback(slice, to: earlier, in: snapshot.table)
    } catch {
      throw AdminError(
        .failed,
        "the previous version of slice \(slice) is invalid:\n\(lines: error.description)",
        fix: "Nothing was sent. Apply the manifest that you want.")
    }
    guard let manifest = rollback.manifest else {
      throw AdminError(
        .failed,
        "slice \(slice) has no previous version: it did not exist before its last change "
          + "(\(changeset.id.short)); nothing was sent",
        fix: "To remove it: starling delete slice \(slice)")
    }
    return (rollback, manifest)
  }
}
