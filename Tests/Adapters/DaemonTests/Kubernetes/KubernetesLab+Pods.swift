import Base
import Kubernetes
import Logging

@testable import Daemon
@testable import Fixtures
@testable import KubernetesIO

/// Peers as the Pods of a StatefulSet run them.
extension KubernetesLab {
  /// Creates an empty Secret, as the manifests do.
  func makeSecret(_ name: String, in index: Int) async throws -> SecretClient {
    let secret = SecretClient(name, namespace: namespace, clusters[index].api)
    _ = try await secret.transport.object(
      .create(KubernetesObject(.secrets, secret.id.key, ["type": "Opaque"]), .secrets))
    return secret
  }

  /// Runs a peer that starts as the daemon does, for the time of `body`.
  ///
  /// - Parameters:
  ///   - name: of the Pod; by default that of the lab's own peers.
  ///   - volume: by default an empty one.
  func pod(
    _ name: String? = nil, in index: Int, on volume: TemporaryDirectory = TemporaryDirectory(),
    flags: [String: String] = [:], _ body: (PeerHost) async throws -> Void
  ) async throws {
    var configuration = try await self.configuration(of: index, in: volume, flags: flags)
    if let name { configuration.kubernetes.podName = name }
    try await IdentityVault.restore(
      configuration, logger: Logger(label: "pod") { _ in SwiftLogNoOpLogHandler() })
    try await Self.running(configuration, body)
    withExtendedLifetime(volume) {}
  }
}
