internal import Base
internal import Connections
internal import Netlink
internal import NetlinkIO
internal import POSIX
public import Slices

/// Runs the `ConnectionSweep`s of one network namespace.
///
/// It notes the last one in a file, so that a restart ends connections only if a rule has gone in the meantime.
public struct ConnectionSweeper: Sendable {
  public let path: String
  private var swept: ConnectionSweep.Digests

  public init(folder: String) {
    path = "\(folder)/swept.json"
    swept = (try? JSON(parsing: Files.read(path).bytes))?.texts ?? [:]
  }

  /// Makes the kernel forget the chosen connections. The access filters refuse their next packets.
  ///
  /// - Parameter inside: runs its argument in the network namespace.
  public mutating func follow(
    _ borders: [SliceBorder], inside: (() throws -> Void) throws -> Void = { try $0() }
  ) throws {
    let sweep = ConnectionSweep(borders, after: swept)
    guard sweep.digests != swept else { return }
    if !sweep.families.isEmpty { try inside { try Self.run(sweep) } }
    swept = sweep.digests
    // Without the file, the next start sweeps once more.
    try? Files.remove(path)
    guard !swept.isEmpty else { return }
    try? Files.makeDirectory(Files.directory(of: path))
    try? Files.replace(path, with: JSON.texts(swept).bytes, isOnlyWriter: true)
  }

  private static func run(_ sweep: ConnectionSweep) throws {
    let transports: [(TransportProtocol, UInt8)] = [(.tcp, 6), (.udp, 17), (.sctp, 132)]
    for family in sweep.families {
      for (transport, number) in transports {
        try TrackedFlow.forget(family, transport: number) { flow in
          sweep.ends(
            from: flow.source, dialled: IPEndpoint(flow.destination, port: flow.port),
            target: IPEndpoint(flow.target, port: flow.targetPort), transport)
        }
      }
    }
  }
}
