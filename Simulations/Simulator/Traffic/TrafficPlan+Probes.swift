internal import Base

extension TrafficPlan {
  /// Probes that get no answer although the Pods serve.
  struct WrongProbes: Sendable, CustomStringConvertible {
    var length: Duration
    /// They fail and work in turn, each for this time; `nil`: they fail throughout.
    var phase: Duration?

    var description: String {
      (phase.map { "flap every \($0)" } ?? "are wrong") + " for \(length)"
    }

    func isWrong(after time: Duration) -> Bool {
      time < length && phase.map { (time.nanoseconds / $0.nanoseconds) % 2 == 0 } != false
    }
  }

  /// Adds wrong probes to some plans. They have a stream of their own, so that the other steps stay the same.
  mutating func addWrongProbes() {
    var rng = SeedStreams(seed: seed).stream("wrong probes")
    guard rng.happens(0.4) else { return }
    for index in clusters.indices where index == 0 || rng.happens(0.5) {
      let flaps = rng.happens(0.5)
      let wrong = WrongProbes(
        length: .seconds(flaps ? 100 : 20 + rng.below(30)),
        phase: flaps ? .milliseconds(2_200 + rng.below(1_000)) : nil)
      // Some have never succeeded.
      let start: Duration =
        !flaps && rng.happens(0.3)
        ? .zero : Self.sliceCreation + grace + rng.duration(upTo: .seconds(15))
      steps.append(Step(at: start, action: .misleadProbes(index, wrong)))
    }
  }
}
