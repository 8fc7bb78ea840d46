internal import API
internal import Admin
internal import Base
internal import Installer

/// A cluster that is being installed.
struct Site: Sendable {
  var client: ClusterClient
  /// Its name in the ClusterSet.
  var cluster: String
  var survey: ClusterSurvey
  var presence: Presence
  var plan: InstallPlan?
  let watch = ObstacleWatch()

  var address: PeerAddress { .kubernetes(context: client.context) }
  var isJoined: Bool { presence.status?.phase == .joined }
  var restartsPods: Bool { isJoined && plan?.restarts.isEmpty == false }

  /// Of the peer that runs.
  var record: InstallRecord? {
    presence.status.map { InstallRecord(uid: presence.identity.uid, peer: $0.key) }
  }

  func claim(in roster: NameRoster) -> NameClaim {
    NameClaim(of: presence.identity, to: cluster, in: roster)
  }
}
