internal import Base
internal import Identity
internal import Operator
internal import Replication
internal import Wire

extension SliceChange {
  /// Signs the writes, in their order, in as few changesets as the bounds on one allow.
  func changesets(in clusterSet: Digest, by signer: Signer) -> [Changeset] {
    changesets(writes[...], clusterSet, signer)
  }

  private func changesets(_ writes: ArraySlice<Write>, _ clusterSet: Digest, _ signer: Signer)
    -> [Changeset]
  {
    if writes.count <= Changeset.maximumWrites {
      var draft = Changeset(
        id: .zero, body: [], endorsements: [], clusterSet: clusterSet, scope: .clusterset,
        under: grant, author: signer.publicKey, time: time, message: message)
      draft.writes = Array(writes)
      let whole = ChangesetCodec.seal(draft, replacing: replaced(by: writes), crypto: .sodium)
        .signed(by: signer)
      if ChangesetCodec.encode(whole).count <= Changeset.maximumBytes { return [whole] }
      // If it is still too large, the peer refuses it with the reason.
      if writes.count == 1 {
        return [ChangesetCodec.seal(draft, crypto: .sodium).signed(by: signer)]
      }
    }
    let middle = writes.startIndex + writes.count / 2
    return changesets(writes[..<middle], clusterSet, signer)
      + changesets(writes[middle...], clusterSet, signer)
  }

  /// Returns what a rollback of the writes brings back. A repeated value stays a part of the change that first wrote it.
  private func replaced(by writes: ArraySlice<Write>) -> [String: ReplacedValue] {
    var out: [String: ReplacedValue] = [:]
    var decoded: [Digest: [String: ReplacedValue]] = [:]
    for write in writes {
      if let first = repeated[write.path] {
        if decoded[first.id] == nil {
          decoded[first.id] = try? ChangesetCodec.replacedValues(in: first)
        }
        out[write.path] = decoded[first.id]?[write.path]
      } else if previous[write.path] != write.value {
        out[write.path] = ReplacedValue(value: previous[write.path], change: time)
      }
    }
    return out
  }
}
