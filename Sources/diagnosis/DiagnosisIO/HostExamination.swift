package import Base
package import Diagnosis
internal import Foundation
internal import Host
internal import Netlink
package import Slices
package import Standalone

/// Collects the facts about a standalone host that `HostDiagnosis` judges.
package struct HostExamination: Sendable {
  private let slices: [HostSlice]
  private let services: LocalServices
  private let nameServers: [IPEndpoint]
  private let showsNamesToAll: Bool

  package init(
    slices: [HostSlice], services: LocalServices, nameServers: [IPEndpoint], showsNamesToAll: Bool
  ) {
    self.slices = slices
    self.services = services
    self.nameServers = nameServers
    self.showsNamesToAll = showsNamesToAll
  }

  /// - Parameter isThorough: also connects to exported endpoints.
  package func examine(isThorough: Bool) async -> HostDiagnosis {
    var out = HostDiagnosis(
      slices: slices, services: services, nameServers: nameServers,
      showsNamesToAll: showsNamesToAll, own: Prober.localAddresses)
    out.mayAdministerNetwork = Self.mayAdministerNetwork
    guard out.mayAdministerNetwork else { return out }

    let needsLookup = out.needsLookup || (SystemResolver.isConfigured && !slices.isEmpty)
    async let lookup = needsLookup ? lookUpZone() : nil
    async let routes = routes()
    async let closed = isThorough ? closedEndpoints() : []
    let firewall = await HostFirewall()
    out.packetRules = firewall.hasOwnRules ? .loaded : firewall.isReadable ? .missing : .unreadable
    if !out.guests.isEmpty { out.paths = await firewall.paths(of: slices) }
    (out.routes, out.lookup, out.closedEndpoints) = await (routes, lookup, closed)
    out.closedDevices = out.forwardingDevices.filter {
      Self.read("/proc/sys/net/ipv4/conf/\($0)/forwarding") == "0\n"
    }
    return out
  }

  private static func read(_ path: String) -> String {
    (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
  }

  /// CAP_NET_ADMIN is bit 12 (capabilities(7)).
  package static var mayAdministerNetwork: Bool {
    let line = read("/proc/self/status").split(separator: "\n").first { $0.hasPrefix("CapEff:") }
    return line.flatMap { UInt64($0.suffix(16), radix: 16) }.map { $0 & 1 << 12 != 0 } ?? true
  }

  private func routes() async -> [IPAddress.Family: [JSON]] {
    var out: [IPAddress.Family: [JSON]] = [:]
    for family in Set(slices.map(\.cidr.network.family)) {
      let text = try? await CommandRunner.run("ip", ["-j", family == .v4 ? "-4" : "-6", "route"])
      out[family] = (try? JSON(parsing: text ?? ""))?.array?.filter {
        // The `ip` of Debian 13 has a name for that number (`RTPROT_OVN` in `linux/rtnetlink.h`).
        !["\(GuardRules.hostOwner)", "ovn"].contains($0["protocol"]?.string)
      }
    }
    return out
  }

  private func lookUpZone() async -> HostDiagnosis.Lookup {
    if SystemResolver.setup.hasResolvedModule,
      let found = await SystemResolver.addresses(of: "ns.dns.\(NameRules.clustersetZone)")
    {
      return .systemdResolved(isFound: !found.isEmpty)
    }
    let servers = Prober.systemServers
    for server in SystemResolver.setup.rotates && servers.count > 1 ? servers : [] {
      let result = await Prober().zone(at: [server])
      guard result.outcome != .passed else { continue }
      let detail = "with `options rotate`, programs ask each server in turn; \(result.detail)"
      return .resolvConf(ProbeResult(result.check, result.outcome, detail))
    }
    return .resolvConf(await Prober().zone(at: servers))
  }

  private func closedEndpoints() async -> [(service: LocalService, detail: String)] {
    var targets: [(service: LocalService, endpoint: IPEndpoint)] = []
    for service in services.services
    where slices.contains(where: { $0.slice == service.export?.slice }) {
      for endpoint in service.endpoints.filter(\.ready).prefix(16) {
        for port in service.ports where port.transport == .tcp {
          targets.append((service, IPEndpoint(endpoint.address, port: port.targetPort)))
        }
      }
    }
    return await targets.shuffled().prefix(128).concurrentMap { service, endpoint in
      await Self.problem(at: endpoint).map { (service: service, detail: "\(endpoint): \($0)") }
    }.compactMap { $0 }
  }

  private static func problem(at endpoint: IPEndpoint) async -> String? {
    // Linux would connect this host to itself.
    guard endpoint.address.value != 0 else { return "a wildcard is not an address; use 127.0.0.1" }
    guard let error = await Prober().knock(endpoint) else { return nil }
    let twin = IPEndpoint(IPAddress(v6: 1), port: endpoint.port)
    guard endpoint.address.isLoopback, await Prober().accepts(at: twin) else { return "\(error)" }
    return "\(error); the server listens on \(twin), which other clusters cannot reach"
  }
}
