internal import Base
internal import Replication
public import Slices

/// Plans many manifests, each on the result of those before it. A plan's cost depends on its own slice, not on their number.
public struct SlicePlanner: Sendable {
  private var registers: IndexedRegisters
  /// Also holds claims that a plan gave up. `PlanRules` checks each rival against the registers.
  private var claims: PlanClaims

  public init(_ table: RegisterTable) {
    let registers = IndexedRegisters(table)
    self.registers = registers
    claims = PlanClaims(registers)
  }

  /// Plans for a ClusterSet that has these clusters and nothing else.
  public init(admitting clusters: Set<String>) {
    var table = RegisterTable()
    for cluster in clusters {
      table[SlicePath.cluster(cluster).text] = Register(value: ClusterAdmission().value)
    }
    self.init(table)
  }

  /// Plans as `SlicePlan.init(applying:to:)` does. An error leaves the planner unchanged.
  public mutating func plan(applying manifest: SliceManifest) throws(ManifestError) -> SlicePlan {
    let plan = try SlicePlan(applying: manifest, to: registers, claims: claims)
    let tunnels = CurrentSlice(manifest.name, in: registers).tunnels(with: manifest)
    claims.load.set(manifest.name, tunnels: tunnels)
    registers.apply(plan.writes)
    claims.held.add(manifest.name, network: manifest.network, members: manifest.members)
    return plan
  }
}

/// The namespaces, ranges and tunnels that the present slices take in each cluster.
struct PlanClaims: Sendable {
  var held = SliceClaims()
  var load = GatewayLoad()

  init(_ source: some RegisterSource) {
    for name in SlicePath.sliceNames(in: source) {
      let slice = CurrentSlice(name, in: source)
      let (network, members) = (slice.network?.section, slice.validMembers)
      held.add(name, network: network, members: members)
      load.set(name, tunnels: GatewayLoad.tunnels(network, members, published: slice.gateways))
    }
  }
}

/// A table that lists the registers of one slice without a look at those of the others.
struct IndexedRegisters: RegisterSource, Sendable {
  private var table: RegisterTable
  /// The paths of the scope `clusterset`, ascending. Each other scope has one slice only.
  private var ascending: [String]

  init(_ table: RegisterTable) {
    self.table = table
    ascending = table.paths(withPrefix: "", in: .clusterset)
  }

  func register(_ path: String, in scope: Scope) -> Register? { table.register(path, in: scope) }

  func paths(withPrefix prefix: String, in scope: Scope) -> [String] {
    guard scope == .clusterset else { return table.paths(withPrefix: prefix, in: scope) }
    let start = ascending.lowerBound { $0 < prefix }
    return Array(ascending[start...].prefix { $0.hasPrefix(prefix) })
  }

  mutating func apply(_ writes: [RegisterWrite]) {
    table.apply(writes)
    for write in writes where write.scope == .clusterset {
      if write.value == nil {
        ascending.removeSorted(write.path)
      } else if !ascending.containsSorted(write.path) {
        ascending.insertSorted(write.path)
      }
    }
  }
}
