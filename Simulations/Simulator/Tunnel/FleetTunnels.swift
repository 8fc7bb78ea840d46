internal import Base
internal import Tunnel

/// A gateway beside each peer of a fleet, behind the same router and on the same clock, with tunnels in a full mesh.
public final class FleetTunnels {
  private static let step = Duration.milliseconds(10)

  private let fleet: Fleet
  private var network: SimulatedNetwork

  public init(_ fleet: Fleet) {
    self.fleet = fleet
    let routers = (0..<fleet.simulation.count).map(fleet.simulation.router)
    network = .sites(behind: routers, seed: fleet.simulation.nextSeed()) {
      ($0.now, $0.isRecording, $0.ledger) = (fleet.now, false, NonceLedger(isKept: false))
      $0.weather = .init(loss: fleet.simulation.network.loss, delay: Self.step * 2)
    }
  }

  /// Gives each pair of gateways a tunnel in each of `count` slices. It is for fleets without NAT.
  func connect(slices count: Int) {
    for index in network.gateways.indices {
      let configs = SimulatedNetwork.configs(index, of: network.gateways.count, slices: count)
      network.gateways[index].handle(.configure(configs), network.time)
    }
  }

  /// The established tunnels, counted at both ends.
  var established: Int {
    network.gateways.flatMap { $0.control.status(network.now) }.count {
      $0.status.state == .established
    }
  }

  /// Runs, and returns the bytes that each site's peer and gateway sent meanwhile, with the headers of UDP and IPv4.
  func sentBytes(during duration: Duration) -> [Int] {
    let before = fleet.simulation.machines.map(\.traffic.bytes)
    network.isRecording = true
    defer { (network.isRecording, network.recorded) = (false, []) }
    run(for: duration)
    return fleet.simulation.machines.map { machine in
      let address = network.gateways[machine.index].endpoint.address
      let datagrams = network.recorded.filter { $0.from.address == address }
      let gossip = machine.traffic.bytes - before[machine.index]
      return datagrams.reduce(gossip) { $0 + $1.bytes.count + 28 }
    }
  }

  /// Runs the peers and the gateways.
  public func run(for duration: Duration) {
    let end = fleet.now + duration
    while fleet.now < end {
      fleet.run(for: Self.step)
      network.step(to: fleet.now)
    }
  }

  /// Runs until a packet has passed from each gateway to each other one. It is a violation if that takes longer.
  public func requirePaths(within limit: Duration) {
    let (all, end) = (network.gateways.indices, fleet.now + limit)
    var missing = Set(
      all.flatMap { from in all.filter { $0 != from }.map { from * all.count + $0 } })
    while !missing.isEmpty, fleet.now < end {
      for pair in missing.sorted() {
        let (from, to) = pair.quotientAndRemainder(dividingBy: all.count)
        network.gateways[from].inject(
          SimulatedNetwork.packet(from: from, to: to, number: UInt32(pair)))
      }
      run(for: .seconds(1))
      for index in all {
        missing.subtract(network.gateways[index].delivered.map { Int(SimulatedNetwork.number($0)) })
        network.gateways[index].delivered = []
      }
    }
    if !missing.isEmpty { fleet.violate("\(missing.count) tunnels carry no packet after \(limit)") }
  }

  /// Slows one site's line for its peer and its gateway. It is a violation if the gateway refuses a packet meanwhile.
  public func spike(_ index: Int, roundTrip: Duration, for duration: Duration) {
    fleet.simulation.spike(index, by: roundTrip, for: duration)
    let (place, end) = (network.gateways[index].endpoint, fleet.now + duration)
    network.lines[place] = roundTrip / 2
    var refusals = 0
    while fleet.now < end {
      for other in network.gateways.indices where other != index {
        network.gateways[index].inject(
          SimulatedNetwork.packet(from: index, to: other, number: .max))
        if network.gateways[index].transmit.refusal != nil { refusals += 1 }
      }
      run(for: .milliseconds(500))
    }
    network.lines[place] = nil
    if refusals > 0 { fleet.violate("a slow line got \(refusals) packets refused") }
  }
}
