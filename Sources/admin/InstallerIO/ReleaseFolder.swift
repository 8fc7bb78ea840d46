internal import Admin
internal import Base
internal import Host
internal import Identity
internal import Installer
internal import Kubernetes
internal import KubernetesIO

/// The images in a folder that `deploy/release` made.
struct ReleaseFolder: Sendable {
  private var archives: [[UInt8]] = []

  static let archiveLimit = 1 << 30
  /// How many nodes receive the images at once, through their API server.
  static let batch = 4

  /// Reads the archives, and throws if one differs from its line in `SHA256SUMS`.
  init(_ path: String) throws(AdminError) {
    let sums = try TextFile.read("\(path)/SHA256SUMS").split(separator: "\n")
    for name in ["starling.tar", "starling-node.tar"] {
      let bytes = try TextFile.readBytes("\(path)/\(name)", limit: Self.archiveLimit)
      guard sums.contains("\(Sodium.sha256(bytes).hex)  \(name)") else {
        throw .usage(
          "\(path)/\(name) does not match its checksum in SHA256SUMS",
          fix: "Copy the directory again."
        )
      }
      archives.append(bytes)
    }
  }

  /// Imports the images on every ready Linux node. The namespace of the peers has to exist.
  func load(into client: ClusterClient, _ progress: InstallProgress) async throws {
    let nodes = try await client.list(.nodes, labels: "kubernetes.io/os=linux")
      .filter { $0.isReady && $0.isLinuxMachine }
    for start in stride(from: 0, to: nodes.count, by: Self.batch) {
      _ = try await Array(nodes[start...].prefix(Self.batch)).concurrentMap { node in
        guard let pod = ImageLoaderPod.pod(on: node) else {
          throw failure(client, node.name, "it has no image that could run the import")
        }
        // An interrupted run can leave a Pod that has ended.
        try await client.delete(.pods, pod.id.key)
        do {
          try await load(with: pod, on: node, client)
        } catch {
          _ = try? await client.delete(.pods, pod.id.key)
          throw error
        }
        try await client.delete(.pods, pod.id.key)
        progress.step("\(client.context): the node \(node.name) has the images")
      }
    }
  }

  private func load(
    with pod: InstallObject, on node: KubernetesObject, _ client: ClusterClient
  ) async throws {
    try await client.applyPods([pod])
    let started = try await client.wait(.seconds(60)) { () async throws -> KubernetesObject? in
      try await client.get(.pods, pod.id.key).flatMap { $0.status["phase"] == "Pending" ? nil : $0 }
    }
    guard started?.status["phase"] == "Running" else {
      throw failure(client, node.name, "the Pod \(pod.id.key) does not start")
    }
    for archive in archives {
      let done = try await client.pods.run(
        ImageLoaderPod.command(on: node), in: pod.id.key, container: ImageLoaderPod.container,
        input: archive, timeout: .seconds(600))
      guard done.exitCode == 0 else {
        throw failure(client, node.name, done.errors.printable(limit: 300))
      }
    }
  }

  private func failure(_ client: ClusterClient, _ node: String, _ reason: String) -> AdminError {
    AdminError(
      .failed, "\(client.context): cannot import the images on the node \(node): \(reason)",
      fix: "Import both archives with the node's own tools, and run the command without --from.")
  }
}
