internal import API
public import Base
internal import Planning
package import Replication
internal import Slices

/// The output of a command that does not make its change.
public enum Preview: Hashable, Sendable {
  /// `--plan`: the steps.
  case plan(OutputFormat)
  /// `--print`: the YAML.
  case manifest
}

extension AdminError {
  /// Ends a command that has printed its preview, without a message and with status 0.
  public static let previewed = AdminError(.ok, "")
}

extension AdminSession {
  /// Returns if the command is to make its change. Otherwise it prints the preview, and throws `AdminError.previewed`.
  public func preview(_ steps: [String], manifest: () throws -> [JSON]) throws(AdminError) {
    switch options.preview {
    case nil: return
    case .plan(let format):
      try print(["plan": steps], format) {
        steps.isEmpty
          ? "nothing to change\n" : "the plan is to\n" + steps.map { "  \($0)\n" }.joined()
      }
    case .manifest:
      do {
        Terminal.write(
          "\(lines: try manifest().map(\.yaml).joined(separator: "---\n"))", to: .output)
      } catch {
        throw .from(error)
      }
    }
    throw .previewed
  }

  /// The same for changesets, which it prints without their signatures.
  func preview(_ changesets: [Changeset]) throws(AdminError) {
    guard options.preview != nil else { return }
    let steps = changesets.map {
      "sign a change that "
        + ChangesetSummary.content(APIChangeset($0, state: .pending, bytes: $0.body.count))
    }
    try preview(steps) { changesets.map { JSON(SignedContent.document($0)) } }
  }

  /// The same for grants that end.
  package func preview(ending floors: [Floor]) throws(AdminError) {
    try preview(
      floors.map { "revoke the grant \($0.grant.short), keeping \($0.keep.count) changes" }
    ) {
      floors.map {
        ["revoke": .string($0.grant.hex), "keep": .array($0.keep.map { .string($0.hex) })]
      }
    }
  }

  /// The same for registers that no manifest has.
  func preview(_ steps: [String], writes: [RegisterWrite]) throws(AdminError) {
    let list: [Value] = writes.map { ["path": .string($0.path), "value": $0.value ?? .null] }
    try preview(steps) { [JSON(["writes": .list(list)] as Value)] }
  }

  /// The same for slices. Their manifests are those after the change, or those that it deletes.
  func preview(_ plan: ChangePlan, on snapshot: RegisterSnapshot) throws(AdminError) {
    guard let kind = options.preview else { return }
    if case .plan(let format) = kind {
      try print(PlanReport(plan), format) { plan.text(style: output) }
      throw .previewed
    }
    var table = snapshot.table
    table.apply(plan.writes)
    let (before, after) = (
      plan.slices.map { try? SliceManifest(named: $0.slice, in: snapshot.table) },
      plan.slices.map { try? SliceManifest(named: $0.slice, in: table) }
    )
    // A drain or a rebalance leaves the manifest as it is.
    if before == after, !plan.isEmpty { try preview([], writes: plan.writes) }
    let texts = zip(after, before).compactMap { $0 ?? $1 }.map { ManifestFile.text($0, base: nil) }
    Terminal.write("\(lines: texts.joined(separator: "---\n"))", to: .output)
    throw .previewed
  }
}
