internal import API
internal import Admin
internal import Base
internal import Console
internal import Foundation
internal import Installer
package import Kubernetes
internal import KubernetesIO

/// A cluster that is being installed.
struct Site: Sendable {
  var client: ClusterClient
  /// Its name in the ClusterSet.
  var cluster: String
  var survey: ClusterSurvey
  var presence: Presence

  static let pod = ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-0")

  var address: PeerAddress { .kubernetes(context: client.context) }
  var isJoined: Bool { presence.status?.phase == .joined }

  /// Of the peer that runs.
  var record: InstallRecord? {
    presence.status.map { InstallRecord(uid: presence.identity.uid, peer: $0.key) }
  }

  func claim(in roster: NameRoster) -> NameClaim {
    NameClaim(of: presence.identity, to: cluster, in: roster)
  }
}

extension ClusterClient {
  /// Runs `starling` beside the peer, where its Unix socket is: before a peer has joined it answers nowhere else.
  func starling(_ arguments: [String], input: [UInt8]? = nil) async throws -> PodCommandResult {
    do {
      return try await pods.run(
        ["starling"] + arguments, in: Site.pod, container: "peer", input: input)
    } catch let error as AdminError {
      throw error
    } catch let failure as APIFailure {
      throw self.failure(failure, "run a command in the Pod \(Site.pod)")
    } catch {
      throw AdminError(
        .unreachable, "\(context): cannot run a command in the Pod \(Site.pod): \(error)",
        fix: "Run the same command again.")
    }
  }

  /// `nil` while no peer answers.
  func status() async throws -> APIStatus? {
    guard let pod = try await get(.pods, Site.pod), !pod.isTerminating,
      pod.status["phase"] == "Running"
    else { return nil }
    guard let done = try? await starling(["status", "-o", "json"]), done.exitCode == 0 else {
      return nil
    }
    return try? JSONDecoder().decode(APIStatus.self, from: Data(done.output))
  }

  /// Waits until the peer is in one of these phases.
  ///
  /// - Throws: where it cannot start, with the reason of Kubernetes.
  func status(_ phases: Set<APIStatus.Phase>, within limit: Duration) async throws -> APIStatus {
    var last: APIStatus?
    let found = try await wait(limit) { () async throws -> APIStatus? in
      last = try await status()
      if let last, phases.contains(last.phase) { return last }
      if last == nil, let pod = try await get(.pods, Site.pod) { try check(pod) }
      return nil
    }
    if let found { return found }
    let pod = try await get(.pods, Site.pod)
    throw AdminError(
      .timedOut,
      last.map { "\(context): the peer has not joined: \($0.detail)" }
        ?? "\(context): the peer has not started: \(pod?.complaint ?? "it has no Pod")",
      fix:
        "kubectl --context \(context) -n \(Site.pod.namespace) describe pod \(Site.pod.name) says more. "
        + "Then run the same command again.")
  }

  /// What does not get better by waiting.
  func check(_ pod: KubernetesObject) throws(AdminError) {
    guard let image = pod.unpulledImage else { return }
    throw AdminError(
      .failed, "\(context): a node cannot pull the image \(image.name): \(image.reason)",
      fix: "Put the images into a registry that the nodes reach, and name it: --registry "
        + "registry.example.org. `deploy/images` makes them. Then run the same command again.")
  }
}

extension KubernetesObject {
  /// Of a Pod: an image that was refused more than once.
  var unpulledImage: (name: String, reason: String)? {
    let containers =
      (status["initContainerStatuses"]?.array ?? []) + (status["containerStatuses"]?.array ?? [])
    for container in containers {
      let waiting = container.at("state", "waiting")
      let isRefused = ["ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"]
        .contains { waiting?["reason"] == .string($0) }
      guard isRefused else { continue }
      let message = waiting?["message"]?.string ?? ""
      return (container["image"]?.string ?? "", message.printable(limit: 300))
    }
    return nil
  }

  /// Of a Pod that does not run: why.
  package var complaint: String {
    for condition in status["conditions"]?.array ?? []
    where condition["status"] == "False" && condition["message"]?.string?.isEmpty == false {
      return (condition["message"]?.string ?? "").printable(limit: 300)
    }
    return (status["phase"]?.string ?? "unknown").printable(limit: 64)
  }
}
