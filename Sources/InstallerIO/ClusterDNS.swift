internal import Base
internal import Console
internal import Installer
internal import Kubernetes

extension ClusterClient {
  /// The same edit that the peer makes, and no other: CoreDNS needs half a minute to read it, which then passes while
  /// the peers start. With `none` it is undone.
  ///
  /// - Returns: whether it changed something.
  @discardableResult
  func editDNS(
    _ adapter: ClusterDNSPlanner.Adapter, zones: [String] = []
  ) async throws -> Bool {
    let key = ObjectKey(namespace: ClusterSurvey.namespace, name: ClusterDNSPlanner.serviceName)
    for attempt in 0..<8 {
      var objects = ClusterObjects()
      for name in ["coredns", "coredns-custom", "node-local-dns"] {
        let key = ObjectKey(namespace: ClusterDNSPlanner.namespace, name: name)
        if let map = try await get(.configMaps, key) { objects.put(map, .configMaps) }
      }
      if adapter != .none, let service = try await get(.services, key) {
        objects.put(service, .services)
      }
      let servers = ClusterDNSPlanner.servers(objects, namespace: ClusterSurvey.namespace)
      let actions = ClusterDNSPlanner.actions(adapter, zones: zones, servers: servers, objects)
      guard !actions.isEmpty else { return attempt > 0 }
      var isWritten = true
      for action in actions {
        let what = "edit \(action.id)"
        let response = try await send(action.request, what)
        // Another program edits it as well: the next attempt begins with its text.
        if response.status == 409 {
          isWritten = false
        } else if !response.isSuccess {
          throw failure(response.failure, what)
        }
      }
      if isWritten {
        try await refreshDNS()
        return true
      }
    }
    throw AdminError(
      .failed, "\(context): the configuration of CoreDNS changes all the time",
      fix: "Run the same command again.")
  }

  /// Forwards `zones` to the peers if the cluster has OpenShift's DNS operator. Without zones the edit is undone.
  ///
  /// - Returns: whether it changed something.
  @discardableResult
  func editOpenShiftDNS(zones: [String]) async throws -> Bool {
    let id = OpenShiftDNS.id
    guard let dns = try await get(id.type, id.key) else { return false }
    let key = ObjectKey(namespace: ClusterSurvey.namespace, name: ClusterDNSPlanner.serviceName)
    let servers = try await get(.services, key)?.spec["clusterIPs"]?.array?.compactMap(\.string)
    guard let patch = OpenShiftDNS.patch(dns, zones: zones, servers: servers ?? []) else {
      return false
    }
    try await self.patch(id, patch)
    return true
  }

  /// The kubelet brings a changed ConfigMap to a Pod when it looks at the Pod, which a change of the Pod makes it do.
  private func refreshDNS() async throws {
    let mark = "starling.dev/refreshed"
    for pod in try await list(
      .pods, namespace: ClusterDNSPlanner.namespace, labels: "k8s-app in (kube-dns, node-local-dns)"
    ) {
      let id = ObjectID(.pods, pod.key)
      for value: JSON in ["1", .null] {
        let patch: JSON = ["metadata": ["annotations": [mark: value]]]
        _ = try await send(.mergePatch(id, patch), "refresh \(id)")
      }
    }
  }
}
