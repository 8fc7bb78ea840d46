public import Base
public import Slices
public import Standalone

/// Judges what other programs and settings of a standalone host do to the packets and names of slices.
///
/// It says what to look at, and `HostExamination` fills in the results.
public struct HostDiagnosis: Sendable {
  public enum PacketRules: Sendable { case loaded, missing, unreadable }

  /// How the host's programs fared with the zone of the ClusterSet.
  public enum Lookup: Sendable {
    case systemdResolved(isFound: Bool)
    case resolvConf(ProbeResult)
  }

  public var mayAdministerNetwork = true
  /// Errors in the services file.
  public var fileProblems: [String] = []
  /// The reason why the peer cannot probe ports.
  public var probeProblem: String?
  /// The request and the answer of each HTTP check that fails.
  public var failedChecks: [ServiceName: String] = [:]
  public var packetRules = PacketRules.loaded
  /// The reason why the peer cannot count connections.
  public var countingProblem: String?
  /// The rules of other programs, and the routes; needed only with `guests`.
  public var paths: HostPaths?
  /// The entries of `ip -j route`, keyed by family, without the peer's own for the time without a device.
  public var routes: [IPAddress.Family: [JSON]] = [:]
  /// Those of `forwardingDevices` that do not forward.
  public var closedDevices: [String] = []
  /// The result; `nil` unless `needsLookup`.
  public var lookup: Lookup?
  /// The exported endpoints that took no connection.
  public var closedEndpoints: [(service: LocalService, detail: String)] = []

  /// Workloads that are not the host itself, such as containers: only their packets are forwarded.
  public let guests: Set<IPAddress>
  /// Whether the host's own programs have to find the names of slices.
  public let needsLookup: Bool
  private let refusesLocalResolver: Bool
  private let slices: [HostSlice]

  /// Takes the host's settings, and its `own` addresses.
  public init(
    slices: [HostSlice], services: LocalServices, nameServers: [IPEndpoint], showsNamesToAll: Bool,
    own: Set<IPAddress>
  ) {
    self.slices = slices
    let sources = slices.flatMap(\.sampleSources)
    guests = Set(Set(sources).subtracting(own).filter { !$0.isLoopback }.prefix(1024))
    let hasClients = !slices.isEmpty && !nameServers.isEmpty && !services.workloads.isEmpty
    let isRefused =
      !showsNamesToAll && nameServers.allSatisfy(\.address.isLoopback)
      && !sources.contains(where: \.isLoopback)
    refusesLocalResolver = hasClients && isRefused
    needsLookup =
      hasClients && !isRefused
      && services.workloads.flatMap(\.addresses).contains(where: own.contains)
  }

  /// The devices between IPv4 guests and their slices, by `routes`. Only these have to forward.
  public var forwardingDevices: [String] {
    let guests = guests.filter { $0.family == .v4 }
    let table = table(.v4).sorted { $0.range.length > $1.range.length }
    let devices =
      slices.filter { $0.sampleSources.contains(where: guests.contains) }.map(\.device)
      + guests.compactMap { guest in table.first { $0.range.contains(guest) }?.device }
    return Set(devices).sorted()
  }

  public var findings: [Finding] {
    let file = fileProblems.map { Finding(.servicesFileInvalid, "file/services", $0) }
    guard mayAdministerNetwork else {
      return [
        Finding(
          .capabilityMissing, "process/starlingd", "it cannot create devices and packet rules")
      ] + file
    }
    let devices = closedDevices.map {
      Finding(
        .forwardingOff, "interface/\($0)", "it does not forward packets", facts: Facts(device: $0))
    }
    let endpoints = closedEndpoints.map { service, detail in
      Finding(
        .endpointUnreachable, "service/\(service.service)", detail, slice: service.export?.slice)
    }
    let probes = probeProblem.map { [Finding(.probesUnavailable, "process/starlingd", $0)] } ?? []
    let closed = Set(closedEndpoints.map(\.0.service))
    let checks = failedChecks.filter { !closed.contains($0.key) }.sorted { $0.key < $1.key }.map {
      Finding(.checkFailing, "service/\($0.key)", $0.value)
    }
    let counting = countingProblem.map {
      [Finding(.connectionsNotCounted, "process/starlingd", "connections are not counted; \($0)")]
    }
    return firewall + (packetRules == .unreadable ? [] : counting ?? []) + routeConflicts + devices
      + resolver + endpoints + checks + probes + file
  }

  private var firewall: [Finding] {
    guard packetRules != .unreadable else {
      return [Finding(.packetRulesMissing, "program/nft", "it does not run")]
    }
    let own =
      packetRules == .loaded || slices.isEmpty
      ? [] : [Finding(.packetRulesMissing, "table/starling", "nft does not list it")]
    var paths = paths
    return own + (paths?.findings(of: guests) ?? [])
  }

  /// Returns the routes, but for the default route.
  private func table(_ family: IPAddress.Family) -> [(range: IPPrefix, device: String, json: JSON)]
  {
    (routes[family] ?? []).compactMap { route in
      let name = route["dst"]?.string ?? ""
      guard let range = IPPrefix(name) ?? IPPrefix("\(name)/\(family.bits)")
      else { return nil }
      return (range, route["dev"]?.string ?? "", route)
    }
  }

  private var routeConflicts: [Finding] {
    // Of routes with one destination, the first one that is listed is used, and is the one that the cure deletes.
    var seen: Set<IPPrefix> = []
    return (table(.v4) + table(.v6)).compactMap { range, device, route in
      guard seen.insert(range).inserted,
        let slice = slices.first(where: { $0.cidr.contains(range) }),
        device != slice.device, route["protocol"] != "kernel"
      else { return nil }
      return Finding(
        .routeConflict, "route/\(range)",
        "packets of slice \(slice.slice) go to \(route["type"]?.string ?? device)",
        facts: Facts(range: range))
    }
  }

  private var resolver: [Finding] {
    if refusesLocalResolver {
      return [
        Finding(
          .resolverNotAllowed, "option/standalone.dns.clients",
          "queries from loopback belong to no workload")
      ]
    }
    switch lookup {
    case .systemdResolved(isFound: false):
      let detail = "programs ask systemd-resolved, which does not find \(NameRules.clustersetZone)"
      return [Finding(.resolverNotForwarding, "file/resolved.conf", detail)]
    case .resolvConf(let result) where result.outcome != .passed:
      return [Finding(.resolverNotForwarding, "file/resolv.conf", result.detail)]
    default: return []
    }
  }
}
