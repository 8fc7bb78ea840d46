import Base
import Tunnel

/// Runs the gateways of a network on processors that they share, as processes of one machine do.
///
/// Each piece of work has a price in processor time, and the gateways that have work get equal shares. So one with a long
/// queue is late, while one with little to do is on time.
struct SharedProcessors {
  struct Prices {
    /// A datagram that is sent or received, or a timer.
    var event: Duration = .microseconds(50)
    /// A flight of TLS that is made or checked.
    var flight: Duration = .milliseconds(2)
    /// What the gateway's owner does if a cluster becomes reachable or unreachable.
    var reachability: Duration = .milliseconds(5)
  }

  private struct Process {
    /// The processor time that it needs before it can go on.
    var debt = Duration.zero
    var socket: [SimulatedNetwork.Flying] = []
    /// The datagrams that it handles before it looks at its timers, the next one last.
    var batch: [SimulatedNetwork.Flying] = []
    var flights = 0
  }

  private static let step: Duration = .milliseconds(10)
  private static let socketSize = 512

  var network: SimulatedNetwork
  var cores: Double
  var prices = Prices()
  /// The flights of TLS that all gateways have worked on; four are one handshake.
  var flights: Int { processes.reduce(0) { $0 + $1.flights } }
  /// How often a gateway has given up a cluster that it had reached.
  private(set) var losses = 0
  private var processes: [Process]

  init(_ network: SimulatedNetwork, cores: Double) {
    (self.network, self.cores) = (network, cores)
    processes = network.gateways.map { _ in Process() }
  }

  mutating func run(for duration: Duration) {
    let end = network.now + duration
    let owners = Dictionary(
      uniqueKeysWithValues: processes.indices.map { (network.gateways[$0].endpoint.address, $0) })
    while network.now < end {
      let now = network.now + Self.step
      network.now = now
      for datagram in network.flying where datagram.at <= now {
        guard let index = owners[datagram.to.address],
          processes[index].socket.count < Self.socketSize
        else { continue }
        processes[index].socket.append(datagram)
      }
      network.flying.removeAll { $0.at <= now }
      let runnable = processes.indices.filter { processes[$0].debt > .zero || hasWork($0) }
      let share = Self.step * min(1, cores / Double(max(1, runnable.count)))
      for index in runnable {
        processes[index].debt -= share
        while processes[index].debt < .zero, hasWork(index) { work(index) }
        processes[index].debt = max(.zero, processes[index].debt)
      }
      network.collect()
    }
  }

  private func hasWork(_ index: Int) -> Bool {
    !processes[index].batch.isEmpty || !processes[index].socket.isEmpty
      || network.gateways[index].nextDeadline <= network.now
  }

  private mutating func work(_ index: Int) {
    let (time, sent) = (network.time, network.gateways[index].outbox.count)
    if processes[index].batch.isEmpty {
      processes[index].batch = exchange(&processes[index].socket, with: []).reversed()
    }
    if let datagram = processes[index].batch.popLast() {
      network.gateways[index].arrive(
        datagram.bytes, from: datagram.from, port: datagram.to.port, time)
    }
    if processes[index].batch.isEmpty, network.gateways[index].nextDeadline <= time.instant {
      network.gateways[index].handle(.tick, time)
    }
    let flights = network.gateways[index].flights.count
    var price = prices.event * (1 + network.gateways[index].outbox.count - sent)
    price += prices.flight * (flights - exchange(&processes[index].flights, with: flights))
    for case .reachability(_, _, let isUp) in exchange(&network.gateways[index].events, with: []) {
      price += prices.reachability
      if !isUp { losses += 1 }
    }
    processes[index].debt += price
  }
}
