public import Base
internal import Nodes
public import Slices

/// Judges a peer's own process: its identity, its volume and its name server.
public struct PeerDiagnosis: Sendable {
  /// The addresses of another process that has the peer's key.
  public var twin: [String]?
  /// The reason why the last write failed.
  public var storageProblem: String?
  public var freeBytes: UInt64?
  /// The name server's addresses that did not answer. `isMissing`: the host does not have the address yet.
  public var silentNameServers: [(address: IPEndpoint, detail: String, isMissing: Bool)] = []
  /// The chains that filter incoming packets, as in `PeerReport`.
  public var inputChains: [String] = []

  private let node: String
  private let dataDirectory: String

  /// Takes the short form of the peer's node ID, and the option `dataDir`.
  public init(node: String, dataDirectory: String) {
    (self.node, self.dataDirectory) = (node, dataDirectory)
  }

  /// Returns the whole report of a peer that is in no ClusterSet.
  public static func notJoined(node: String, cluster: String, reason: String) -> DoctorReport {
    report(of: Finding(.notJoined, "peer/\(node)", reason), cluster: cluster)
  }

  /// Returns the whole report of a peer without an admission. That is an error, whatever the cause.
  public static func report(of finding: Finding, cluster: String) -> DoctorReport {
    var finding = finding.attributed(to: cluster)
    finding.severity = .error
    return DoctorReport(peers: 1, answered: 1, findings: [finding])
  }

  /// Returns the finding of a peer that has lost its state, and with it the names of the clusters that it waits for.
  public static func lostState(seeds: [String]) -> Finding {
    let place = seeds.isEmpty ? "" : " at " + seeds.prefix(8).joined(separator: ", ")
    return Finding(
      .stateUnconfirmed, "scope/clusterset",
      "it has lost its state, and waits for another peer\(place): until then, members, slices and services are missing",
      facts: Facts(stateFault: .lost))
  }

  /// The finding of a peer that lacks exports which only its sibling can have.
  public static var awaitedSibling: Finding {
    Finding(
      .stateUnconfirmed, "scope/clusterset",
      "it waits for the other peer of this cluster since its start: until then, it publishes no export "
        + "in a slice without another member",
      facts: Facts(stateFault: .sibling))
  }

  /// Returns what waits for the confirmation of the state by clusters that are not heard. The others agree within seconds.
  public static func waits(_ doubt: Doubt, heard: Set<String>) -> [Finding] {
    func clusters(_ wait: Doubt.Wait) -> String? {
      let names = wait.awaited.subtracting(heard).sorted()
      let more = names.count > 8 ? " and \(names.count - 8) more" : ""
      return names.isEmpty ? nil : names.prefix(8).joined(separator: ", ") + more
    }
    var out: [Finding] = []
    for (slice, wait) in doubt.slices.sorted(by: { $0.key < $1.key }).prefix(16) {
      guard let names = clusters(wait) else { continue }
      out.append(
        Finding(
          .stateUnconfirmed, "slice/\(slice)",
          "it waits for \(names) since the peer's start: no export of these clusters is removed, unknown "
            + "names get SERVFAIL, and spreads do not shrink"
            + (wait.isReadOnly ? "; this cluster's exports are not published" : ""), slice: slice))
    }
    if let names = doubt.clusterSet.flatMap(clusters) {
      out.append(
        Finding(
          .stateUnconfirmed, "scope/clusterset",
          "it waits for \(names) since the peer's start: slices that this peer does not know stay "
            + "as they were, and unknown names outside its slices get SERVFAIL"))
    }
    return out
  }

  public var findings: [Finding] {
    var out: [Finding] = []
    if let twin {
      out.append(
        Finding(
          .duplicateIdentity, "peer/\(node)",
          "another process has its key, at \(twin.joined(separator: ", "))"))
    }
    let volume = "option/dataDir"
    if let storageProblem {
      out.append(Finding(.storageFailing, volume, storageProblem))
    } else if let freeBytes, freeBytes < 64 << 20 {
      out.append(Finding(.storageLow, volume, "\(dataDirectory) has \(freeBytes >> 20) MiB left"))
    }
    let chains = FirewallChain.all(inPaths: inputChains[...])
    out += silentNameServers.map { server, detail, isMissing in
      isMissing
        ? Finding(.addressMissing, "address/\(server.address)", "the DNS server waits for it")
        : Finding(
          .nameServerSilent, "port/\(server.port)", detail,
          facts: Facts(transport: .udp, port: server.port, inputChains: chains))
    }
    return out
  }
}
