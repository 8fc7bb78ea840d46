internal import Base
internal import Foundation
internal import Host
package import Kubernetes
package import KubernetesIO

/// Finds the peer of a Kubernetes cluster, and leads there through its API server.
///
/// The API server carries bytes and nothing else: TLS ends at the peer, whose certificate is checked as over the network.
package enum KubernetesPeer {
  package static let namespace = "starling-system"
  static let labels = "app.kubernetes.io/name=starling,app.kubernetes.io/component=peer"
  private static let answerLimit: Duration = .seconds(15)

  /// - Parameter context: of the kubeconfig; empty: the current one.
  package static func access(
    _ context: String, kubeconfig: String?, environment: [String: String]
  ) throws(AdminError) -> ClusterAccess {
    let files = kubeconfig ?? self.kubeconfig(environment)
    do {
      return try AccessLoader.loadAttended(
        kubeconfig: files, context: context, environment: environment)
    } catch {
      throw KubeconfigAdvice.unusable(error, files: files, context: context)
    }
  }

  /// Returns the contexts of a kubeconfig; none if it cannot be read.
  package static func contexts(kubeconfig: String?, environment: [String: String]) -> [String] {
    (try? AccessLoader.contextNames(in: kubeconfig ?? self.kubeconfig(environment))) ?? []
  }

  /// As kubectl finds it.
  package static func kubeconfig(_ environment: [String: String]) -> String {
    if let files = environment["KUBECONFIG"], !files.isEmpty { return files }
    return "\(environment["HOME"] ?? "/root")/.kube/config"
  }

  /// Returns a peer's Pod; a ready one if possible.
  package static func pod(_ transport: APITransport, _ address: PeerAddress) async throws
    -> ObjectKey
  {
    try await pods(transport, address)[0]
  }

  /// Returns the ready Pods by name, or else the running ones; never none.
  private static func pods(_ transport: APITransport, _ address: PeerAddress) async throws
    -> [ObjectKey]
  {
    let pods = try await find(transport, address)
    // The same order each time, so that a command reads what the one before it wrote.
    let running = pods.filter { $0.status["phase"] == "Running" && !$0.isTerminating }
      .sorted { $0.name < $1.name }
    let ready = running.filter(\.isReady)
    if !running.isEmpty { return (ready.isEmpty ? running : ready).map(\.key) }
    let name = context(address).isEmpty ? "NAME" : context(address)
    var fix: TerminalText =
      "If it had one: starling repair --context \(name.shellWord). Otherwise set it up: starling install --context \(name.shellWord)"
    if let pod = pods.first {
      let describe = "\(kubectl(address)) -n \(pod.namespace) describe pod \(pod.name)"
      fix = "`\(describe)` says why it does not start."
      if pod.isTerminating { fix += " \(cure(pod.key, address))" }
    }
    if pods.isEmpty {
      fix += "\n`starling doctor` with the context of another member shows what fails here."
    }
    throw AdminError(.unreachable, "\(address): no peer runs in this cluster", fix: fix)
  }

  /// A StatefulSet does not replace a Pod on a dead node. Without a second peer, an admin has to delete it.
  private static func cure(_ pod: ObjectKey, _ address: PeerAddress) -> TerminalText {
    let delete = "\(kubectl(address)) -n \(pod.namespace) delete pod \(pod.name) --force"
    return "If its node is down, start the peer on another one: \(delete)"
  }

  private static func kubectl(_ address: PeerAddress) -> String {
    KubeconfigAdvice.kubectl(context(address))
  }

  private static func context(_ address: PeerAddress) -> String {
    if case .kubernetes(let context) = address { context } else { "" }
  }

  /// Returns the Pods of the peers. Helm can install them in any namespace, and any team can give a Pod their labels. So the
  /// namespace is that of their ClusterRoleBinding. A user who cannot read it names another namespace in the environment.
  private static func find(_ transport: APITransport, _ address: PeerAddress) async throws
    -> [KubernetesObject]
  {
    let path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/starling"
    let binding = try await send(APIRequest(.get, path: path), transport, address)
    let subjects = (try? JSON(parsing: binding.body))?["subjects"]?.array ?? []
    let bound = subjects.first { $0["kind"] == "ServiceAccount" }?["namespace"]?.string
    let variable = "STARLING_KUBERNETES_NAMESPACE"
    let named = ProcessInfo.processInfo.environment[variable].flatMap { $0.isEmpty ? nil : $0 }
    let advice =
      bound == nil && named == nil && binding.status == 403
      ? " If Starling is installed in another namespace, set \(variable) to it." : ""
    let home = bound ?? named ?? namespace
    let response = try await send(
      .list(.pods, namespace: home, labelSelector: labels, limit: 100), transport, address)
    guard response.isSuccess, let pods = ObjectPage(response.body)?.objects else {
      throw AdminError(
        .failed, "\(address): the API server does not list Pods: \(response.failure)",
        fix: response.status == 401
          ? KubeconfigAdvice.unauthorized(context: context(address))
          : "Your user needs the Role starling-reader in \(home), to list Pods and to forward the peers' ports.\(advice)"
      )
    }
    guard pods.isEmpty, !advice.isEmpty else { return pods }
    throw AdminError(
      .unreachable, "\(address): no peer runs in this cluster", fix: "\(home) has no peer.\(advice)"
    )
  }

  private static func send(_ request: APIRequest, _ transport: APITransport, _ address: PeerAddress)
    async throws -> APIResponse
  {
    do throws(TransportFailure) {
      return try await transport.sendPatiently(request)
    } catch {
      throw KubeconfigAdvice.failed("\(address)", error, context: context(address))
    }
  }

  /// Leads to a peer's port for the time of `body`, which receives a Unix socket.
  ///
  /// A Pod on a dead node is ready until the node controller notices, after 50 s by default
  /// (`--node-monitor-grace-period`). So the first ready Pod that answers is used.
  static func with<T>(
    _ address: PeerAddress, _ access: ClusterAccess, _ body: (String) async throws -> T
  ) async throws -> T {
    let transport = APITransport(access)
    let pods: [ObjectKey]
    do {
      pods = try await self.pods(transport, address)
      await transport.shutdown()
    } catch {
      await transport.shutdown()
      throw error
    }
    do {
      return try await PortForward.with(
        PodConnector(access), to: pods, port: PeerAddress.standardPort, limit: answerLimit, body)
    } catch  where error is APIFailure || error is TransportFailure {
      throw explain(error, of: pods, address)
    }
  }

  /// Only a refusal is a matter of rights. The API server answers 5xx if it cannot reach the kubelet.
  static func explain(_ error: any Error, of pods: [ObjectKey], _ address: PeerAddress)
    -> AdminError
  {
    let names = pods.map(\.description).joined(separator: " or ")
    let message: TerminalText = "\(address): no connection to the Pod \(names): \(error)"
    if let failure = error as? APIFailure, [401, 403].contains(failure.code) {
      return AdminError(
        .failed, message,
        fix:
          "Your user needs the right to `get` and `create` pods/portforward there, as the Role starling-reader gives it."
      )
    }
    let list = "\(kubectl(address)) -n \(pods[0].namespace) get pods -l \(labels) -o wide"
    return AdminError(
      .unreachable, message,
      fix: "`\(list)` names its node, and `\(kubectl(address)) get nodes` shows the node's state. "
        + cure(pods[0], address))
  }
}
