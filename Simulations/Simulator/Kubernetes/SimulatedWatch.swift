internal import Base
internal import Kubernetes

/// The daemon's `WatchMachine` for one type in one process, over a simulated connection to an API server.
final class SimulatedWatch {
  let process: SimulatedProcess
  let type: ResourceType
  private(set) var machine: WatchMachine
  /// Called for each request.
  var onRequest: () -> Void = {}
  /// No further message arrives before this time.
  var heldUntil = Instant.zero

  private unowned let server: SimulatedAPIServer
  /// The delay of every message, so that messages arrive in order.
  private let latency: Duration
  private let timer: SimulatedTimer
  private let onChange: (Changes<ObjectKey>) -> Void
  private var rng: SeededGenerator
  private var open: WatchMachine.Call?
  /// The messages on their way to the peer. They keep their order during a pause of the process.
  private var inFlight: [WatchMachine.Input] = []

  /// - Parameter onChange: called after the store has changed, and with `.all` after the first list.
  init(
    _ configuration: WatchConfiguration, of server: SimulatedAPIServer,
    in process: SimulatedProcess, latency: Duration, seed: UInt64,
    onChange: @escaping (Changes<ObjectKey>) -> Void
  ) {
    self.process = process
    self.server = server
    self.latency = latency
    self.onChange = onChange
    type = configuration.type
    timer = SimulatedTimer(process)
    rng = SeededGenerator(seed: seed)
    machine = WatchMachine(configuration, seed: ~seed)
  }

  func start() {
    server.connect(self)
    handle(.start)
  }

  func stop() { handle(.stop) }

  /// Breaks the connection of the open watch.
  func reset() {
    guard let call = open.take() else { return }
    deliver(.ended(call, .unreachable("reset")))
  }

  /// Sends lines on the open watch, in pieces of any size. The connection may break within a line.
  func send(_ lines: [[UInt8]]) {
    guard let call = open, process.isRunning else { return }
    for line in lines {
      let place = rng.below(line.count)
      deliver(.received(call, Array(line[..<place])))
      if server.trouble == .cutting, rng.happens(0.5) { return reset() }
      deliver(.received(call, Array(line[place...])))
    }
  }

  private func handle(_ input: WatchMachine.Input) {
    var effects: [WatchMachine.Effect] = []
    machine.handle(input, now: process.now.instant, effects: &effects)
    for effect in effects {
      switch effect {
      case .send(let call, let request, _):
        onRequest()
        process.schedule(after: latency) { [self] in answer(call, request) }
      case .cancel(let call): if open == call { open = nil }
      case .changed(let keys): onChange(.only(Set(keys)))
      case .synced: onChange(.all)
      case .event: break
      }
    }
    timer.fire(by: machine.nextDeadline) { [self] in handle(.tick) }
  }

  private func answer(_ call: WatchMachine.Call, _ request: APIRequest) {
    switch server.collection(type).answer(request, during: server.trouble, now: server.now) {
    case .unreachable: handle(.ended(call, .unreachable("refused")))
    case .response(let response): handle(.answered(call, response))
    case .watch(let lines):
      open = call
      handle(.opened(call))
      send(lines)
      let seconds = machine.configuration.watchSeconds
      process.schedule(after: .seconds(seconds.lowerBound + rng.below(seconds.count))) { [self] in
        guard open == call else { return }
        send([server.collection(type).bookmark(during: server.trouble, now: server.now)])
        open = nil
        deliver(.ended(call, nil))
      }
    }
  }

  private func deliver(_ input: WatchMachine.Input) {
    inFlight.append(input)
    let delay = max(latency, heldUntil - process.now.instant)
    process.schedule(after: delay) { [self] in handle(inFlight.removeFirst()) }
  }
}
