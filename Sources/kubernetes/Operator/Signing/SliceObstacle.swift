internal import Slices

/// The reason why the spec of a Slice object is not in force.
struct SliceObstacle: Error, Hashable, Sendable {
  enum Reason: String, Sendable {
    /// *Stalled.* The manifest has a mistake. The message names the field.
    case invalidSpec = "InvalidSpec"
    /// *Stalled.* The cluster has no grant, or it was revoked. The message has the command.
    case notGranted = "NotGranted"
    /// *Stalled.* The cluster's grants do not cover this name.
    case outsideGrant = "OutsideGrant"
    /// *Stalled.* The grant for this name has expired.
    case grantExpired = "GrantExpired"
    /// *Stalled.* `starling apply` would refuse it too, for example because its CIDR overlaps another slice's.
    case changeRefused = "ChangeRefused"
    /// *Stalled.* [A later change](docs/reference/slices.md#which-change-wins) has taken effect.
    case drifted = "Drifted"
    /// The peer has started, and the slice's other members have not confirmed its state yet.
    case notConfirmed = "NotConfirmed"
    /// The change waits for its turn.
    case signing = "Signing"
    /// The peer did not accept the change, for example because of a quota. It tries again every 10 s.
    case signingFailed = "SigningFailed"
    /// The change is signed. The message names the clusters in which it is not in effect yet.
    case spreading = "Spreading"
  }

  var reason: Reason
  var message: String

  init(_ reason: Reason, _ message: String) {
    self.reason = reason
    self.message = message
  }

  init(_ reason: Reason, _ error: ManifestError) {
    let errors = error.errors.map(\.description).joined(separator: "; ")
    self.init(reason, "Nothing was signed. Correct the manifest: \(errors)")
  }

  /// Whether it stays until a person acts.
  var isFinal: Bool { ![.notConfirmed, .signing, .signingFailed, .spreading].contains(reason) }
}
