import Base
import NodeHost
import NodeObjects
import Nodes
internal import POSIX
import Slices
import SlicesIO

/// All that an agent measures, in rounds. A node pings its gateways and watches its calls, a gateway pings the nodes, and whichever serves
/// endpoints probes their ports.
struct NodeSenses {
  /// The part that a plan depends on.
  struct Ways: Equatable {
    var dead: [String: Set<IPAddress>] = [:]
    var stranded: Set<String> = []
    var answering: [String: AnsweringBlocks] = [:]
    var failing: Set<IPEndpoint> = []
    var shortcuts = GatewayShortcuts.Ways()
  }

  private final class Echo {
    let socket: EchoSocket

    init(_ family: IPAddress.Family, role: NodeDocument.Role) throws(SystemError) {
      socket = try EchoSocket(family, hearsQuestions: role == .node)
    }
  }

  private(set) var ways = Ways()
  private let answeringPath: String
  private var answeringStamp: FileStamp?
  private var role = NodeDocument.Role.node
  private var slices: [SlicePart] = []
  private var gateways = GatewayProbes()
  private var shortcuts = GatewayShortcuts()
  private var underlay: (address: IPAddress, tunnels: PodTunnels)?
  private var shortcutSocket: VXLANSocket?
  private var nodes = NodeProbes()
  private var ports = PortProber()
  /// It exists while some endpoint may be probed.
  private var calls: CallWatch?
  private var needsCalls = false
  private var sockets: [IPAddress.Family: Echo]?

  init(document: String) { answeringPath = AnsweringFile.path(forDocument: document) }

  /// Sets the slices that are served.
  mutating func expect(_ served: [SlicePart], of document: NodeDocument, tunnels: PodTunnels) {
    let isSameNetwork = underlay?.address == document.underlay && underlay?.tunnels == tunnels
    guard role != document.role || slices != served || !isSameNetwork else { return }
    underlay = (document.underlay, tunnels)
    if role != document.role { sockets = nil }
    (role, slices, answeringStamp) = (document.role, served, nil)
    let own = role == .node ? served : []
    needsCalls = !CallSets.families(of: own).isEmpty
    if needsCalls { calls?.expect(own) } else { calls = nil }
    gateways.expect(
      own.flatMap { slice in slice.gateways.map { .init(slice: slice.name, gateway: $0.address) } },
      in: own.map(\.name))
    shortcuts.expect(own, at: document.underlay, tunnels: tunnels)
    nodes.expect(role == .gateway && !document.translates ? served : [])
  }

  /// Call it when the rules of these ports are loaded.
  mutating func probe(_ probes: [PortProbe], in kernel: NodeKernel) throws {
    var ports = ports
    defer { self.ports = ports }
    try kernel.inside { try ports.expect(probes) }
  }

  /// Closes the sockets, which would keep a namespace alive that has lost its name.
  mutating func close() { (sockets, ports, calls) = (nil, PortProber(), nil) }

  /// Adds the results for the peers.
  mutating func describe(in status: inout NodeStatus) {
    (status.probes, status.lostNodes) = (ports.results(), nodes.lost())
    status.gateways = role == .node ? gateways.reach(in: slices) : nil
  }

  mutating func beginRound(in kernel: NodeKernel) {
    ports.ask()
    guard let sockets = try? open(in: kernel) else { return }
    for key in gateways.ask() { sockets[key.gateway.family]?.socket.ask(key.gateway) }
    for probe in shortcuts.ask(identifier: sockets[.v4]?.socket.identifier ?? 0) {
      shortcutSocket = shortcutSocket ?? (try? VXLANSocket())
      if let underlay {
        shortcutSocket?.send(probe.payload, from: underlay.address, to: probe.node)
      }
    }
    let payloads = ways.answering.mapValues(\.payload)
    nodes.ask { node in
      let data = payloads[node.slice] ?? []
      return sockets[node.address.family]?.socket.ask(
        node.address, from: node.source, telling: data)
        ?? false
    }
  }

  /// Call it once in each round.
  mutating func watchCalls(in kernel: NodeKernel) throws {
    if needsCalls, calls == nil {
      calls = try kernel.inside { try CallWatch() }
      calls?.expect(slices)
    }
    try calls?.runRound(answering: ways.answering, in: kernel)
  }

  mutating func endRound() {
    guard let sockets else { return }
    let all = sockets.values.map { $0.socket.receive() }
    shortcuts.endRound(
      pings: Set(all.flatMap(\.answers)), probes: Set(all.flatMap(\.answersToVXLAN)))
    for heard in all {
      for address in heard.answers { nodes.answered(address) }
      let answers = Set(role == .node ? heard.answers : [])
      for slice in slices {
        for gateway in slice.gateways {
          let key = GatewayProbes.Key(slice: slice.name, gateway: gateway.address)
          if answers.contains(gateway.address) { gateways.answered(key) }
          if let blocks = heard.questions[gateway.address].flatMap(AnsweringBlocks.init) {
            gateways.told(blocks, by: key)
          }
        }
      }
    }
    guard role == .node else { return readAnswering() }
    ways = Ways(
      dead: gateways.dead, stranded: gateways.stranded, answering: gateways.answering,
      failing: calls?.failing ?? [], shortcuts: shortcuts.ways)
  }

  private mutating func readAnswering() {
    guard let stamp = FileStamp(answeringPath), abs(stamp.age) < AnsweringFile.lifetimeSeconds
    else {
      return (ways, answeringStamp) = (Ways(), nil)
    }
    guard exchange(&answeringStamp, with: stamp) != stamp else { return }
    let json = try? JSON(
      parsing: Files.read(answeringPath, limit: AnsweringFile.limit).bytes, limits: .page)
    ways = Ways(answering: AnsweringFile.read(json ?? .null, slices: slices))
  }

  /// Without IPv6 in the kernel its socket cannot exist.
  private mutating func open(in kernel: NodeKernel) throws -> [IPAddress.Family: Echo] {
    if let sockets { return sockets }
    let families: [IPAddress.Family] = NetworkSetting.hasIPv6 ? [.v4, .v6] : [.v4]
    let made = try kernel.inside { [role] in try families.map { ($0, try Echo($0, role: role)) } }
    let opened = Dictionary(uniqueKeysWithValues: made)
    sockets = opened
    return opened
  }
}
