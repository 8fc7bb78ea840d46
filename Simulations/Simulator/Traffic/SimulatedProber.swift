internal import Base
internal import Slices

/// The probes of a node or a host. It runs `ProbeRounds` like `PortProber`.
final class SimulatedProber {
  private(set) var results = ProbeResults()
  var onChange: () -> Void = {}
  /// Returns true while the prober's process does nothing.
  var isPaused: () -> Bool = { false }

  private let site: Site
  private let workloads: Workloads
  private var rounds = ProbeRounds(PortProbe.pace)
  private var probes: [PortProbe] = []
  private var isTicking = false

  init(_ site: Site, _ workloads: Workloads) {
    self.site = site
    self.workloads = workloads
  }

  /// Probes the endpoints of these rules.
  func follow(_ rules: LoadedRules?) {
    let targets = workloads.transport == .tcp ? rules?.targets ?? [:] : [:]
    let wanted = targets.sorted { $0.key < $1.key }.map {
      PortProbe(name: IPEndpoint($0, port: 80), from: $0, to: IPEndpoint($1, port: 80))
    }
    guard wanted != probes else { return }
    probes = wanted
    rounds.expect(wanted.map(\.way))
    ask(isRound: false)
    if !isTicking { scheduleRound() }
  }

  private func scheduleRound() {
    isTicking = !probes.isEmpty
    guard isTicking else { return }
    site.after(.milliseconds(PortProbe.intervalMilliseconds)) { [self] in
      let before = results
      if !isPaused() { ask(isRound: true) }
      scheduleRound()
      if results != before { onChange() }
    }
  }

  private func ask(isRound: Bool) {
    var asked: [PortProbe.Way] = []
    func send(_ way: PortProbe.Way) -> Bool {
      asked.append(way)
      return true
    }
    if isRound { rounds.ask(send) } else { rounds.askNew(send) }
    for way in asked where workloads.answersProbe(at: way.destination.address) {
      rounds.record(.answered, of: way)
    }
    results = ProbeResults(of: probes, in: rounds)
  }
}
