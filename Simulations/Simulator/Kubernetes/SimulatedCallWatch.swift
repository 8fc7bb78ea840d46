internal import Base
internal import Nodes
internal import Slices

/// Runs a node's `SuspectEndpoints` like `CallWatch`, with a model of the kernel's `CallSets`.
struct SimulatedCallWatch {
  var suspects = SuspectEndpoints()
  private var rounds = ProbeRounds(SuspectEndpoints.pace)
  /// The time at which each element of the two sets ends.
  private var waiting: [IPEndpoint: Instant] = [:]
  private var answered: [IPEndpoint: Instant] = [:]
  private var nextRound = Instant.zero

  var failing: Set<IPEndpoint> { suspects.failing }

  mutating func note(_ address: IPAddress, isAnswered: Bool, now: Instant) {
    let (endpoint, end) = (IPEndpoint(address, port: 80), now + .seconds(1))
    if max(answered[endpoint] ?? now, waiting[endpoint] ?? now) <= now { waiting[endpoint] = end }
    if isAnswered { answered[endpoint] = end }
  }

  /// Does nothing until a round is due.
  mutating func runRound(
    answering: [String: AnsweringBlocks], now: Instant, answers: (IPAddress) -> Bool
  ) {
    guard nextRound <= now else { return }
    nextRound = now + .milliseconds(PortProbe.intervalMilliseconds)
    var asked: [PortProbe.Way] = []
    func send(_ way: PortProbe.Way) -> Bool {
      asked.append(way)
      return true
    }
    rounds.ask(send)
    var results = ProbeResults()
    for probe in suspects.probes { results.outcomes[probe.name] = rounds.outcome(of: probe.way) }
    (waiting, answered) = (waiting.filter { now < $1 }, answered.filter { now < $1 })
    suspects.update(
      waiting: Set(waiting.keys), answered: Set(answered.keys), results: results,
      answering: answering)
    rounds.expect(suspects.probes.map(\.way))
    rounds.askNew(send)
    for way in asked where answers(way.destination.address) { rounds.record(.answered, of: way) }
  }
}
