internal import Base
internal import Identity
internal import Operator
internal import Replication
internal import Wire

extension ChangesetIntake.Verdict {
  /// Reads the submitted bytes; `nil` and a result if they are not a changeset.
  static func read(_ bytes: [UInt8]) -> (changeset: Changeset?, verdict: Self) {
    do throws(WireError) {
      let changeset = try ChangesetCodec.decode(bytes, crypto: .sodium)
      return (
        changeset,
        Self(.pending, reason: ChangesetReason.taken.rawValue, message: "", id: changeset.id.hex)
      )
    } catch {
      return (
        nil,
        Self(
          .rejected, reason: ChangesetReason.malformed.rawValue,
          message: "not a signed changeset: \(error)")
      )
    }
  }

  init(_ outcome: IngestOutcome, of changeset: Changeset) {
    let (phase, reason): (ChangesetIntake.Phase, ChangesetReason) =
      switch outcome {
      case .accepted, .duplicate: (.accepted, .accepted)
      case .superseded: (.superseded, .superseded)
      case .notCounting: (.rejected, .notCounting)
      case .pending: (.pending, .grantUnknown)
      case .refused(.unknownGrant): (.pending, .grantUnknown)
      case .refused(.fromFuture): (.pending, .clockAhead)
      case .held, .refused(.tooFast): (.pending, .rateLimited)
      case .refused(.void): (.rejected, .notCounting)
      case .refused(.unauthorised): (.rejected, .unauthorised)
      case .refused(.badSignature), .refused(.tooFewSignatures): (.rejected, .badSignature)
      case .refused(.otherClusterSet): (.rejected, .otherClusterSet)
      case .refused(.overQuota): (.rejected, .overQuota)
      case .refused: (.rejected, .refused)
      }
    self.init(
      phase, reason: reason.rawValue, message: outcome.sentence, id: changeset.id.hex,
      author: changeset.author.hex)
  }
}
