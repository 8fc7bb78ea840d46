internal import Base
internal import Diagnosis
internal import Host
package import Nodes
internal import Slices
internal import Standalone

/// The nftables chains of this host.
package struct HostFirewall: Sendable {
  private let listing: JSON

  package init() async { listing = await Self.list(["chains"]) }

  private static func list(_ words: [String]) async -> JSON {
    (try? JSON(parsing: try await CommandRunner.run("nft", ["-j", "--terse", "list"] + words)))
      ?? .null
  }

  /// Those of other programs that filter incoming packets.
  package var input: [FirewallChain] { FirewallChain.all(at: "input", in: listing) }

  var isReadable: Bool { listing != .null }

  var hasOwnRules: Bool {
    (listing["nftables"]?.array ?? []).contains { $0.at("chain", "table") == "starling" }
  }

  /// Reads the rules of the first tables of other programs that filter packets.
  private func rules(for families: Set<IPAddress.Family>) async -> FirewallRules {
    var out = FirewallRules()
    let chains = ["input", "forward", "output"].flatMap { FirewallChain.all(at: $0, in: listing) }
    let tables = Set(chains.map { Array($0.path.prefix(2)) }).sorted {
      $0.lexicographicallyPrecedes($1)
    }
    for table in tables.prefix(8) { out.add(nftables: await Self.list(["table"] + table)) }
    for family in families {
      let text = try? await CommandRunner.run(
        family == .v4 ? "iptables-save" : "ip6tables-save", [])
      out.add(iptables: text ?? "", family: family)
    }
    return out
  }

  /// Reads the rules and the routes that decide the way of slices' packets.
  func paths(of slices: [HostSlice]) async -> HostPaths {
    let families = Set(slices.map(\.cidr.network.family))
    var routes: [HostPaths.Route] = []
    for family in families {
      let text = try? await CommandRunner.run("ip", ["-j", family == .v4 ? "-4" : "-6", "route"])
      routes += HostPaths.Route.all(in: (try? JSON(parsing: text ?? "")) ?? .null, family: family)
    }
    return HostPaths(
      await rules(for: families), slices: slices, own: Prober.localAddresses, routes: routes)
  }
}
