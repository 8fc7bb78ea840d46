internal import API
internal import Admin
internal import Base
internal import Foundation
internal import Installer
package import Kubernetes
internal import KubernetesIO

/// A Pod whose peer answers.
struct PeerPod: Sendable {
  var key: ObjectKey
  var status: APIStatus
}

extension ClusterClient {
  private static let answerLimit: Duration = .seconds(30)

  /// Runs `starling` beside a peer, where its Unix socket is: before a peer has joined it answers nowhere else.
  func starling(
    _ arguments: [String], in pod: ObjectKey, input: [UInt8]? = nil
  ) async throws -> PodCommandResult {
    do {
      return try await pods.run(["starling"] + arguments, in: pod, container: "peer", input: input)
    } catch let error as AdminError {
      throw error
    } catch let failure as APIFailure {
      throw self.failure(failure, "run a command in the Pod \(pod)")
    } catch {
      throw AdminError(
        .unreachable, "\(context): cannot run a command in the Pod \(pod): \(error)",
        fix: "Run the same command again.")
    }
  }

  /// Hands signed changesets to the peer that they admit.
  func push(admission file: String, to pod: ObjectKey) async throws {
    let done = try await starling(["push", "-"], in: pod, input: Array(file.utf8))
    guard done.exitCode == 0 else {
      throw AdminError(
        .failed, "\(context): the peer refused its admission: \(done.errors.printable(limit: 500))",
        fix: "Run the same command again.")
    }
  }

  /// Hands a join token to a peer that has started without it.
  func push(token: String, to pod: ObjectKey) async throws {
    let done = try await starling(["join", "-", "--no-wait"], in: pod, input: Array(token.utf8))
    // The peer may have restored its identity meanwhile.
    guard done.exitCode != 0, try await peer(in: pod)?.status.phase == .unjoined else { return }
    throw AdminError(
      .failed, "\(context): the peer refused its token: \(done.errors.printable(limit: 500))",
      fix: "Run the same command again.")
  }

  /// Returns the peers' Pods that are not being deleted, by name.
  ///
  /// - Parameter only: leaves out all other Pods.
  func peerPods(only: ObjectKey? = nil) async throws -> [KubernetesObject] {
    try await list(.pods, namespace: PeerSet.key.namespace, labels: PeerSet.labels)
      .filter { !$0.isTerminating && $0.key == (only ?? $0.key) }.sorted { $0.name < $1.name }
  }

  /// Returns a peer that answers, a ready one if possible; `nil` if none does.
  func peer(in only: ObjectKey? = nil) async throws -> PeerPod? {
    let running = try await peerPods(only: only).filter { $0.status["phase"] == "Running" }
    for isReady in [true, false] {
      let keys = running.filter { $0.isReady == isReady }.map(\.key)
      let found = try? await firstAnswer(of: keys, limit: Self.answerLimit) { key in
        let done = try await starling(["status", "-o", "json"], in: key)
        return PeerPod(
          key: key, status: try JSONDecoder().decode(APIStatus.self, from: Data(done.output)))
      }
      if let found { return found }
    }
    return nil
  }

  /// Waits until a peer is in one of these phases.
  ///
  /// - Throws: `AdminError` if it cannot start, with the reason of Kubernetes.
  func peer(
    in only: ObjectKey? = nil, _ phases: Set<APIStatus.Phase>, within limit: Duration
  ) async throws -> PeerPod {
    var last: PeerPod?
    let found = try await wait(limit) { () async throws -> PeerPod? in
      last = try await peer(in: only)
      if let last { return phases.contains(last.status.phase) ? last : nil }
      for pod in try await peerPods(only: only) { try check(pod) }
      return nil
    }
    if let found { return found }
    guard let last else { throw notStarted(try await peerPods(only: only).first) }
    throw timeout("the peer has not joined: \(last.status.detail)", of: "pod \(last.key.name)")
  }

  /// Returns the error for a peer that has not started in time.
  func notStarted(_ pod: KubernetesObject?) -> AdminError {
    timeout(
      "the peer has not started: \(pod?.complaint ?? "it has no Pod")",
      of: pod.map { "pod \($0.name)" } ?? "statefulset \(PeerSet.key.name)")
  }

  private func timeout(_ what: String, of object: String) -> AdminError {
    AdminError(
      .timedOut, "\(context): \(what)",
      fix:
        "kubectl --context \(context.shellWord) -n \(PeerSet.key.namespace) describe \(object) says more. "
        + "Then run the same command again.")
  }

  func scalePeers(to replicas: Int) async throws {
    try await scale(ObjectID(.statefulSets, PeerSet.key), to: replicas)
  }

  /// Sets the number of a workload's Pods. No manifest has the field, so a later apply leaves it.
  func scale(_ id: ObjectID, to replicas: Int) async throws {
    let patch: JSON = ["spec": ["replicas": .integer(Int64(replicas))]]
    let response = try await send(.mergePatch(id, patch, subresource: "scale"), "scale \(id)")
    guard response.isSuccess else { throw failure(response.failure, "scale \(id)") }
  }

  /// A StatefulSet never replaces a Pod that is not ready, not even to undo the change that broke it.
  ///
  /// - Returns: false if its controller has not yet seen the newest template.
  @discardableResult
  func replaceStuckPeers() async throws -> Bool {
    guard let set = try await get(.statefulSets, PeerSet.key),
      set.status["observedGeneration"]?.integer == set.generation
    else { return false }
    for pod in try await peerPods()
    where pod.ownerUID == set.uid && !pod.isReady
      && pod.labels["controller-revision-hash"] != set.status["updateRevision"]?.string
    {
      try await delete(.pods, pod.key)
    }
    return true
  }

  /// Ends the deletion of Starling's Pods on nodes that are not ready. Only the kubelet would end it otherwise.
  func releasePodsOfDownNodes() async throws {
    let ending = try await list(.pods, namespace: ClusterSurvey.namespace).filter {
      $0.isTerminating && ($0.name.hasPrefix("starling-") || Ownership.isApplied($0))
    }
    for pod in ending where try await isOnDownNode(pod) { try? await deleteByForce(pod) }
  }

  /// Deletes this very Pod without waiting for its kubelet.
  func deleteByForce(_ pod: KubernetesObject) async throws {
    let id = ObjectID(.pods, pod.key)
    let options: JSON = [
      "apiVersion": "v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0,
      "preconditions": ["uid": .string(pod.uid)],
    ]
    let response = try await send(
      APIRequest(.delete, path: APIPath.object(id), body: options), "delete \(id)")
    guard response.isSuccess || [404, 409].contains(response.status) else {
      throw failure(response.failure, "delete \(id)")
    }
  }

  func isOnDownNode(_ pod: KubernetesObject) async throws -> Bool {
    guard let name = K8s.Pod(pod).nodeName else { return false }
    return try await get(.nodes, ObjectKey(name: name))?.isReady != true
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
      guard ImagePull.hasFailed(waiting) else { continue }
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
