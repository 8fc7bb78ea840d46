public import Base
internal import Nodes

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
    let finding = Finding(.notJoined, "peer/\(node)", reason)
    return DoctorReport(peers: 1, answered: 1, findings: [finding.attributed(to: cluster)])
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
        ? Finding(.addressMissing, "address/\(server.address)", "the name server waits for it")
        : Finding(
          .nameServerSilent, "port/\(server.port)", detail,
          facts: Facts(transport: .udp, port: server.port, inputChains: chains))
    }
    return out
  }
}
