public import Base
public import Kubernetes

/// Configures the cluster's own DNS to forward our zones to the peers, and undoes that.
public enum ClusterDNSPlanner {
  /// How the cluster's DNS is configured.
  public enum Adapter: String, CaseIterable, Hashable, Sendable {
    /// Leaves the cluster's DNS alone, and undoes earlier edits.
    case none
    /// Edits the key `Corefile` of `kube-system/coredns`.
    case coredns
    /// Adds a key to `kube-system/coredns-custom` (AKS, k3s).
    case custom = "coredns-custom"
    /// Adds stub domains to `kube-system/kube-dns` (GKE).
    case kubeDNS = "kube-dns"
  }

  public static let namespace = "kube-system"
  /// The ConfigMap of NodeLocal DNSCache, which Pods ask first if it is installed. The cache forwards only the
  /// cluster's own domain to the cluster's DNS, so it needs our zones too.
  public static let nodeLocal = "node-local-dns"
  static let key = "starling.server"
  /// The Service in the peers' namespace at whose ClusterIP names are answered. Without it, or while it
  /// is being deleted, the cluster's DNS is left as it was before.
  public static let serviceName = "starling-dns"
  /// The Service of the standby name server, which answers when no peer does.
  public static let standbyName = "starling-names"

  /// Returns the ID of a ConfigMap of the cluster's DNS. Each adapter has the name of its ConfigMap.
  static func configMap(_ name: String) -> ObjectID {
    ObjectID(.configMaps, ObjectKey(namespace: namespace, name: name))
  }

  /// Returns the addresses that answer names, the standby's last; none if the peers' Service does not exist.
  public static func servers(_ objects: ClusterObjects, namespace: String) -> [String] {
    func addresses(of name: String) -> [String] {
      guard
        let service = objects.get(K8s.Service.self, ObjectKey(namespace: namespace, name: name)),
        !service.isTerminating
      else { return [] }
      return service.clusterIPs.map(\.description)
    }
    let peers = addresses(of: serviceName)
    return peers.isEmpty ? [] : peers + addresses(of: standbyName)
  }

  /// Returns the requests that edit the ConfigMaps. Each patch names its resource version, so it overwrites no
  /// concurrent edit.
  ///
  /// - Parameter configMaps: the names of more ConfigMaps with a Corefile, of CoreDNS or of a cache.
  public static func actions(
    _ adapter: Adapter, configMaps: [String] = [], zones: [String], servers: [String],
    _ objects: ClusterObjects
  ) -> [ObjectDiffer.Action] {
    // The Services of the name servers may be among the missed objects.
    guard !servers.isEmpty || objects[.services]?.overflowed.isEmpty != false else { return [] }
    let main = Adapter.coredns.rawValue
    // Beside kube-dns a cache copies the stub domains into its Corefile, and would then have our zones twice
    // (`updateCorefile` in kubernetes/dns, cmd/node-cache).
    let editsCorefiles = adapter == .coredns || adapter == .custom
    let more = Set(configMaps + [nodeLocal]).subtracting([main]).sorted().map {
      edit(configMap($0), editsCorefiles ? servers : [], zones, objects)
    }
    // kube-dns cannot be given an order of servers, so it does not get the standby.
    let stubs = editStubDomains(adapter == .kubeDNS ? servers.first : nil, zones, objects)
    return
      ([edit(configMap(main), adapter == .coredns ? servers : [], zones, objects)] + more
      + [custom(adapter, zones, servers, objects), stubs]).compactMap { $0 }
  }

  /// Returns the requests that undo earlier edits of the Corefiles which `actions` does not edit. A peer has no right
  /// to these ConfigMaps, so this is for the installer.
  public static func removals(
    outside configMaps: [String], _ objects: ClusterObjects
  ) -> [ObjectDiffer.Action] {
    let edited = configMaps + [Adapter.coredns.rawValue, nodeLocal]
    return objects.all(.configMaps).filter { !edited.contains($0.name) }
      .compactMap { edit(configMap($0.name), [], [], objects) }
  }

  /// Returns the merge patch that takes our reverse zones out of the ConfigMap of kube-dns; `nil` if it has none.
  public static func removalOfReverseZones(from object: KubernetesObject) -> JSON? {
    let old = stubDomains(in: K8s.ConfigMap(object))
    let new = old.withoutReverseZones
    guard new != old else { return nil }
    return ["metadata": ["resourceVersion": .string(object.resourceVersion)], "data": data(new)]
  }

  private static func stubDomains(in map: K8s.ConfigMap) -> StubDomains {
    StubDomains(map.value(StubDomains.key), inserted: map.value(StubDomains.insertedKey))
  }

  private static func data(_ stubs: StubDomains) -> JSON {
    [
      StubDomains.key: stubs.text.map(JSON.string) ?? .null,
      StubDomains.insertedKey: stubs.inserted.map(JSON.string) ?? .null,
    ]
  }

  private static func editStubDomains(
    _ server: String?, _ zones: [String], _ objects: ClusterObjects
  ) -> ObjectDiffer.Action? {
    let id = configMap(Adapter.kubeDNS.rawValue)
    guard let map = objects.get(K8s.ConfigMap.self, id.key) else { return nil }
    let old = stubDomains(in: map)
    let new = old.serving(zones, at: server)
    return new == old ? nil : patch(map, id, data(new))
  }

  /// Returns the patch of a Corefile. Without servers, the patch undoes the edit.
  private static func edit(
    _ id: ObjectID, _ servers: [String], _ zones: [String], _ objects: ClusterObjects
  ) -> ObjectDiffer.Action? {
    guard let map = objects.get(K8s.ConfigMap.self, id.key), let text = map.value("Corefile") else {
      return nil
    }
    let old = Corefile(text)
    let new = old.serving(zones, at: servers)
    return new == old ? nil : patch(map, id, ["Corefile": .string(new.text)])
  }

  private static func custom(
    _ adapter: Adapter, _ zones: [String], _ servers: [String], _ objects: ClusterObjects
  ) -> ObjectDiffer.Action? {
    let id = configMap(Adapter.custom.rawValue)
    let map = objects.get(K8s.ConfigMap.self, id.key)
    let old = map?.value(key)
    // The Corefile imports all keys with this ending, and CoreDNS does not start if two blocks have one zone.
    let others = (map?.object.json["data"]?.texts ?? [:]).filter {
      $0.key != key && $0.key.hasSuffix(".server")
    }
    let taken = Set(others.values.flatMap { Corefile($0).zones })
    let free = zones.filter { !taken.contains($0) }
    let wanted =
      adapter == .custom && !servers.isEmpty && !free.isEmpty
      ? Corefile("").serving(free, at: servers).text : nil
    guard old != wanted else { return nil }
    guard let map else {
      guard let wanted else { return nil }
      var object = KubernetesObject(.configMaps, id.key, ["data": [key: .string(wanted)]])
      object.json["metadata"]?["labels"] = .texts([ObjectNames.managedBy: ObjectNames.manager])
      return ObjectDiffer.Action(
        id: id, kind: .create, request: .create(object, .configMaps), resourceVersion: "")
    }
    return patch(map, id, [key: wanted.map { .string($0) } ?? .null])
  }

  private static func patch(
    _ map: K8s.ConfigMap, _ id: ObjectID, _ data: JSON
  ) -> ObjectDiffer.Action {
    ObjectDiffer.Action(
      id: id, kind: .update,
      request: .mergePatch(
        id,
        ["metadata": ["resourceVersion": .string(map.object.resourceVersion)], "data": data]),
      resourceVersion: map.object.resourceVersion)
  }
}
