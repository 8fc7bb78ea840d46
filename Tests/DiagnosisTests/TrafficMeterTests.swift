import Diagnosis
import Testing

@Suite struct TrafficMeterTests {
  @Test func aRateLastsUntilTheNextUpdateIsDue() {
    var (meter, activity) = (TrafficMeter(), Activity())
    activity.refreshSeconds = 15
    let steps: [(seconds: Double, bytes: UInt64, rate: Double)] = [
      (0, 100, 0), (5, 115, 8), (10, 115, 8), (20, 145, 16), (40, 145, 0), (45, 3, 0),
    ]
    for step in steps {
      activity.received = ["blue/shop/web": step.bytes]
      meter.record([activity], at: step.seconds)
      #expect(meter.rates.map(\.total) == [step.rate])
    }
  }
}
