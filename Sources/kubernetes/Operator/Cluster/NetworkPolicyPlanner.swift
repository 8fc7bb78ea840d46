internal import Base
internal import Kubernetes
internal import Slices

/// Plans a NetworkPolicy for each namespace of an isolated slice. The policy allows traffic only with the slice's
/// namespaces, the allowed namespaces, the slice's addresses and DNS.
///
/// The policy needs a CNI that enforces it. The node agents enforce membership with any CNI.
struct NetworkPolicyPlanner {
  let view: ClustersetView
  let objects: ClusterObjects
  let cluster: String
  /// The slice of each namespace that takes part.
  let namespaces: [String: String]
  /// The addresses of derived Services, keyed by slice.
  var addresses: [String: [ServiceName: [IPAddress]]] = [:]
  /// The namespace of the gateways, if the slices' traffic comes from their Pods and goes to them.
  var gateways: String?

  /// The limit on entries for the ClusterIPs of imports in one policy. Some CNIs match them before translation.
  static let addressLimit = 512
  /// The namespaces in which a Service with port 53 is taken for the cluster's DNS.
  static let dnsNamespaces = [ClusterDNSPlanner.namespace, openShiftDNS]
  private static let openShiftDNS = "openshift-dns"

  static func name(of slice: String) -> String { "starling-\(slice)" }

  /// The isolated slices that have a namespace here, ascending.
  var isolated: [SliceView] {
    Set(namespaces.values).sorted().compactMap { view.slices[$0] }.filter(\.isolation.enabled)
  }

  var desired: [DesiredObject] {
    isolated.flatMap { slice in
      let members = namespaces.filter { $0.value == slice.name }.keys.sorted()
      let spec = spec(slice, Set(members))
      return members.map {
        DesiredObject(
          .networkPolicies, ObjectKey(namespace: $0, name: Self.name(of: slice.name)),
          labels: [ObjectNames.slice: slice.name], ["spec": spec])
      }
    }
  }

  /// The ClusterIPs of the derived Services, and of the Services without Pods that have an import's ordinary name.
  func clusterIPs(of slice: SliceView) -> Set<IPAddress> {
    let derived = addresses[slice.name] ?? [:]
    let named = derived.keys.compactMap {
      objects.get(K8s.Service.self, ObjectKey(namespace: $0.namespace, name: $0.name))
    }
    return Set(derived.values.joined()).union(
      named.filter { !$0.hasSelector }.flatMap(\.clusterIPs))
  }

  private func spec(_ slice: SliceView, _ members: Set<String>) -> JSON {
    let names = members.union(slice.isolation.allowedNamespaces).sorted()
    let neighbours: JSON = [
      "namespaceSelector": [
        "matchExpressions": [
          [
            "key": .string(Self.nameLabel), "operator": "In",
            "values": .array(names.map { .string($0) }),
          ]
        ]
      ]
    ]
    let ranges = IsolationRanges(slice, in: view, cluster: cluster).ranges.map(Self.block)
    let services = IPPrefix.covering(clusterIPs(of: slice), limit: Self.addressLimit).map(
      Self.block)
    let gateways = gateways.map { [Self.pods(GatewayWorkloads.commonLabels, in: $0)] } ?? []
    let ports = slice.isolation.ports
    var egress = [Self.rule("to", [neighbours] + ranges + services, ports)] + dns
    egress += gateways.map { ["to": [$0], "ports": Self.importPorts] }
    let fronts = IsolationPorts(slice, cluster: cluster)?.fronts ?? []
    let translated = slice.network?.overlay == SliceOverlay.none ? services : ranges + services
    if !fronts.isEmpty, !translated.isEmpty { egress.append(Self.rule("to", translated, fronts)) }
    return [
      "podSelector": .empty, "policyTypes": ["Ingress", "Egress"],
      "ingress": [Self.rule("from", [neighbours] + ranges + gateways, ports)],
      "egress": .array(egress),
    ]
  }

  /// Port 53 is open at any address, because the resolver may run on the node. Most CNIs see the port of the DNS Pods,
  /// which can be another. OpenShift's is given by its number (nmstate/kubernetes-nmstate#1570).
  private var dns: [JSON] {
    func both(_ port: JSON) -> JSON {
      [["port": port, "protocol": "UDP"], ["port": port, "protocol": "TCP"]]
    }
    var rules: [JSON] = [["ports": both(53)]]
    for service in objects.list(K8s.Service.self)
    where Self.dnsNamespaces.contains(service.namespace) {
      let ports = (service.object.spec["ports"]?.array ?? []).compactMap { port -> JSON? in
        guard port["port"] == 53, let target = port["targetPort"], target != 53 else { return nil }
        return ["port": target, "protocol": port["protocol"] ?? "TCP"]
      }
      guard !ports.isEmpty else { continue }
      rules.append([
        "to": [Self.pods(nil, in: service.namespace)],
        "ports": service.namespace == Self.openShiftDNS ? both(5353) : .array(ports),
      ])
    }
    return rules
  }

  /// The server puts this label on every namespace.
  static let nameLabel = "kubernetes.io/metadata.name"

  private static func rule(_ direction: String, _ peers: [JSON], _ ports: [PolicyPort]) -> JSON {
    let list = ports.map { port -> JSON in
      ["port": .integer(Int64(port.port)), "protocol": .string(port.transport.rawValue)]
    }
    return .object([direction: .array(peers), "ports": list.isEmpty ? nil : .array(list)])
  }

  private static func pods(_ labels: [String: String]?, in namespace: String) -> JSON {
    .object([
      "namespaceSelector": ["matchLabels": .texts([nameLabel: namespace])],
      "podSelector": labels.map { ["matchLabels": .texts($0)] },
    ])
  }

  private static let importPorts = JSON.array(
    TransportProtocol.allCases.map {
      [
        "protocol": .string($0.rawValue),
        "port": .integer(Int64(GatewayImportPorts.range.lowerBound)),
        "endPort": .integer(Int64(GatewayImportPorts.range.upperBound)),
      ]
    })

  private static func block(_ prefix: IPPrefix) -> JSON {
    ["ipBlock": ["cidr": .string(prefix.description)]]
  }
}
