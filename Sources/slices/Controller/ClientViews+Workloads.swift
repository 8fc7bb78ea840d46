internal import Base
internal import Naming
internal import Slices

extension ClientViews {
  /// Shows the workloads of a standalone cluster the slices of their namespaces.
  init(_ view: ClustersetView, cluster: String, local: LocalServices) {
    let members = view.slices(of: cluster).filter { $0.isActive(cluster) }.compactMap { slice in
      slice.member(cluster).map { (slice: slice.name, member: $0) }
    }
    func slices(of namespace: String) -> Set<String> {
      Set(members.filter { $0.member.includes(namespace: namespace) }.map(\.slice))
    }
    self.init()
    for (namespace, addresses) in local.addressesByNamespace() {
      let seen = slices(of: namespace)
      for address in addresses where !seen.isEmpty { clients[address] = seen }
    }
    for (namespace, prefixes) in local.rangesByNamespace().sorted(by: { $0.key < $1.key }) {
      let seen = slices(of: namespace)
      ranges += prefixes.map { ($0, seen) }
    }
  }
}
