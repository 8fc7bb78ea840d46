internal import Base
package import Console
internal import Host
package import Kubernetes
package import KubernetesIO

/// Finds the peer of a Kubernetes cluster, and leads there through its API server.
///
/// The API server carries bytes and nothing else: TLS ends at the peer, whose certificate is checked as over the network.
package enum KubernetesPeer {
  package static let namespace = "starling-system"
  static let labels = "app.kubernetes.io/name=starling,app.kubernetes.io/component=peer"

  /// - Parameter context: of the kubeconfig; empty: the current one.
  package static func access(
    _ context: String, kubeconfig: String?, environment: [String: String]
  ) throws(AdminError) -> ClusterAccess {
    let files = kubeconfig ?? self.kubeconfig(environment)
    do {
      return try AccessLoader.load(kubeconfig: files, context: context, environment: environment)
    } catch {
      throw .usage(
        error is LocatedError ? "\(error)" : "\(files): \(error)",
        fix: "`kubectl config get-contexts` shows the contexts; --kubeconfig names another file.")
    }
  }

  /// As kubectl finds it.
  package static func kubeconfig(_ environment: [String: String]) -> String {
    if let files = environment["KUBECONFIG"], !files.isEmpty { return files }
    return "\(environment["HOME"] ?? "/root")/.kube/config"
  }

  /// The peer's Pod; one that is ready, where there are several.
  package static func pod(_ transport: APITransport, _ address: PeerAddress) async throws
    -> ObjectKey
  {
    var pods = try await list(transport, namespace: namespace, address)
    // Helm installs where its user wants it.
    if pods.isEmpty { pods = try await list(transport, namespace: "", address) }
    let running = pods.filter { $0.status["phase"] == "Running" && !$0.isTerminating }
    if let pod = running.first(where: \.isReady) ?? running.first { return pod.key }
    throw AdminError(
      .unreachable, "\(address): no peer runs in this cluster",
      fix: pods.isEmpty
        ? "Set it up: starling install --context NAME"
        : "`kubectl -n \(pods[0].namespace) describe pod \(pods[0].name)` says why it does not start."
    )
  }

  private static func list(
    _ transport: APITransport, namespace: String, _ address: PeerAddress
  ) async throws -> [KubernetesObject] {
    let response: APIResponse
    do throws(TransportFailure) {
      response = try await transport.send(
        .list(.pods, namespace: namespace, labelSelector: labels, limit: 100))
    } catch {
      throw AdminError(
        .unreachable, "\(address): the API server is \(error)",
        fix: "Check the context with `kubectl get nodes`.")
    }
    if response.status == 403, namespace.isEmpty { return [] }
    guard response.isSuccess, let list = try? JSON(parsing: response.body) else {
      throw AdminError(
        .failed, "\(address): the API server does not list Pods: \(response.failure)",
        fix: "Your user needs the rights to list Pods and to forward their ports there.")
    }
    return (list["items"]?.array ?? []).compactMap { KubernetesObject($0) }
  }

  /// Leads to the peer's port for the time of `body`, which receives a Unix socket.
  static func with<T>(
    _ address: PeerAddress, _ access: ClusterAccess, _ body: (String) async throws -> T
  ) async throws -> T {
    let transport = APITransport(access)
    let pod: ObjectKey
    do {
      pod = try await self.pod(transport, address)
      await transport.shutdown()
    } catch {
      await transport.shutdown()
      throw error
    }
    do {
      return try await PortForward.with(
        PodConnector(access), to: pod, port: PeerAddress.standardPort, body)
    } catch let failure as APIFailure {
      throw AdminError(
        .failed, "\(address): no connection to the Pod \(pod): \(failure)",
        fix: "Your user needs the right to `get` and `create` pods/portforward there.")
    } catch let failure as TransportFailure {
      throw AdminError(.unreachable, "\(address): no connection to the Pod \(pod): \(failure)")
    }
  }
}

extension KubernetesObject {
  /// Of a Pod.
  fileprivate var isReady: Bool {
    (status["conditions"]?.array ?? []).contains {
      $0["type"] == "Ready" && $0["status"] == "True"
    }
  }
}
