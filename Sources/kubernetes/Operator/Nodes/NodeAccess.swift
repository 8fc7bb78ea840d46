internal import Base
internal import Controller
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Keeps what the access filters of all nodes have in common: the compiled rules, and the Pods behind calling Services.
struct NodeAccess: Sendable {
  /// The compilers without destinations, keyed by slice.
  private var compilers: [String: AccessCompiler] = [:]
  /// Those with all destinations; `nil` unless a place needs them.
  private var whole: [String: AccessCompiler]?
  /// The addresses of each Service that a rule names as a caller.
  private var addresses: [ServiceName: Set<IPAddress>] = [:]
  private var services: [IPAddress: Set<ServiceName>] = [:]
  /// The groups of the ServiceAccounts that a rule names.
  private var accounts: Set<String> = []
  /// True if the last update changed the filters that have all destinations.
  private(set) var hasOtherDestinations = false

  var rules: [String: OutboundRules] { compilers.mapValues(\.rules) }

  /// Returns the nodes whose filters may have changed.
  mutating func update(
    _ plan: ClusterPlan, isViewChanged: Bool, _ planner: ServicePlanner, _ objects: ClusterObjects,
    _ layout: ClusterLayout
  ) -> Changes<String> {
    var out = Changes<String>.nothing
    var examined = planner.planned.filter { addresses[$0] != nil }
    if isViewChanged {
      let old = exchange(&compilers, with: [:])
      for slice in plan.view.slices(of: layout.cluster) where slice.access.mode != .off {
        compilers[slice.name] = AccessCompiler(withoutDestinations: slice, cluster: layout.cluster)
      }
      if old != compilers { out = .all }
      accounts = Set(compilers.values.flatMap(\.rules.groups)).filter {
        AccessRule.Source.account(of: $0) != nil
      }
      examined = callingServices
      for service in addresses.keys where !examined.contains(service) {
        replace(service, with: nil)
      }
    }
    var moved: Set<IPAddress> = []
    for service in examined {
      // Also Pods that are not ready: they may need the call to become ready.
      let endpoints = planner.index.endpointSlices(of: service, in: objects).flatMap(\.endpoints)
      let current = Set(endpoints.compactMap(\.address))
      moved.formUnion(current.symmetricDifference(addresses[service] ?? []))
      replace(service, with: current)
    }
    out.formUnion(.only(layout.pods.nodes(with: moved)))
    if isViewChanged || !planner.planned.isEmpty || !plan.changedImports.isEmpty,
      let old = whole.take()
    {
      compileDestinations(plan, cluster: layout.cluster)
      hasOtherDestinations = old != whole
    } else {
      hasOtherDestinations = false
    }
    return out
  }

  private var callingServices: Set<ServiceName> {
    Set(
      compilers.values.flatMap(\.rules.groups).compactMap { group in
        let parts = group.split(separator: "/").map { String($0) }
        return parts.count == 2 && !accounts.contains(group)
          ? ServiceName(namespace: parts[0], name: parts[1]) : nil
      })
  }

  private mutating func replace(_ service: ServiceName, with current: Set<IPAddress>?) {
    for address in exchange(&addresses[service], with: current) ?? [] {
      services[address]?.remove(service)
      if services[address]?.isEmpty == true { services[address] = nil }
    }
    for address in current ?? [] { services[address, default: []].insert(service) }
  }

  /// Prepares filters with all destinations, until `forgetDestinations`. Their cost grows with all remote endpoints.
  mutating func compileDestinations(_ plan: ClusterPlan, cluster: String) {
    guard whole == nil else { return }
    whole = compilers.keys.reduce(into: [:]) { out, name in
      out[name] = plan.view.slices[name].map {
        AccessCompiler(
          $0, cluster: cluster, plan.view, withdrawn: plan.withdrawnImports[name] ?? [])
      }
    }
  }

  mutating func forgetDestinations() { whole = nil }

  /// A Service cannot claim the Pods of another namespace.
  ///
  /// - Parameter hosts: returns the addresses of a node, which the Pods in its network share.
  func callers(_ pods: [NodePods.Entry], hosts: (String) -> [IPAddress]) -> Callers {
    var out = Callers()
    for (key, pod) in pods {
      let own = pod.addresses.flatMap { services[$0] ?? [] }.filter {
        $0.namespace == key.namespace
      }
      var groups = [key.namespace] + own.map(\.description)
      if !accounts.isEmpty,
        case let account = AccessRule.Source.group(ofAccount: pod.account, in: key.namespace),
        accounts.contains(account)
      {
        groups.append(account)
      }
      for address in pod.addresses + (pod.usesHostNetwork ? hosts(pod.node) : []) {
        out[address, default: []].formUnion(groups)
      }
    }
    return out
  }

  /// Returns a node's filter; `nil` if the slice needs none.
  func filter(
    of slice: String, _ overlay: SlicePart.Overlay, pods: [NodePods.Entry],
    endpoints: [ExportedEndpoint], hasDestinations: Bool, hosts: (String) -> [IPAddress]
  ) -> AccessFilter? {
    guard let compiler = hasDestinations ? whole?[slice] : compilers[slice] else { return nil }
    var filter = compiler.filter(callers: callers(pods, hosts: hosts), endpoints: endpoints)
    for (key, pod) in pods where overlay == .pod { filter.pods["\(key)"] = pod.addresses.first }
    return filter
  }
}
