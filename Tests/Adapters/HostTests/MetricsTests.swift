import Base
import Testing

@testable import Fixtures
@testable import Host

@Suite(.adapter) struct MetricsTests {
  func text(_ registry: MetricsRegistry) -> String {
    String(decoding: PrometheusText.exposition(of: registry), as: UTF8.self)
  }

  @Test func textForAnyoneIsWrittenOnceASecond() {
    let registry = MetricsRegistry()
    let counter = registry.counter("a_total", help: "")
    let (cached, fresh) = (MetricsText(registry), MetricsText(registry, lifetime: .zero))
    #expect(cached.current(at: .zero).contains("a_total 0\n"))
    #expect(fresh.current(at: .zero).contains("a_total 0\n"))
    counter.increment()
    #expect(cached.current(at: Instant.zero + .milliseconds(999)).contains("a_total 0\n"))
    #expect(cached.current(at: Instant.zero + .seconds(1)).contains("a_total 1\n"))
    #expect(fresh.current(at: .zero).contains("a_total 1\n"))
  }

  @Test func collectedSeriesEndWithWhatTheyDescribe() {
    let registry = MetricsRegistry(seriesLimit: 2)
    let day = registry.counter("day_total", help: "")
    registry.collect {
      $0.counter("sent_total", help: "", labels: ["service": "s\(day.value)"]).raise(to: 7)
    }
    for number in 0..<5 {
      let lines = text(registry).split(separator: "\n").filter { $0.hasPrefix("sent_total") }
      #expect(lines == ["sent_total{service=\"s\(number)\"} 7"])
      day.increment()
    }
  }

  @Test func aScrapeWaitsForPreparedValuesButNotForEver() async {
    let registry = MetricsRegistry()
    registry.prepare { registry in
      await Task.yield()
      registry.counter("reads_total", help: "").increment()
    }
    let metrics = MetricsText(registry, lifetime: .zero)
    for count in 1...2 { #expect(await metrics.prepared().contains("reads_total \(count)\n")) }
    let stall = AsyncStream<Void>.makeStream()
    let stalled = MetricsRegistry()
    stalled.prepare { registry in
      for await _ in stall.stream {}
      registry.counter("late_total", help: "").increment()
    }
    await stalled.runPreparations(patience: .milliseconds(10))
    #expect(text(stalled) == "")
    stall.continuation.finish()
  }

  @Test func expositionFollowsTheFormat() {
    let registry = MetricsRegistry()
    registry.counter("b_total", help: "Things.\nMore \\ things.", labels: ["kind": "x\"y\\z\nw"])
      .increment(by: 3)
    registry.counter("b_total", help: "ignored", labels: ["kind": "a\u{1b}[2J"]).increment()
    registry.gauge("a_ratio", help: "A ratio.").set(0.25)
    let histogram = registry.histogram("c_seconds", help: "Times.", bounds: [0.1, 1])
    histogram.record(0.05)
    histogram.record(.milliseconds(500))
    histogram.record(7)
    histogram.record(.nan)
    #expect(
      text(registry) == """
        # HELP a_ratio A ratio.
        # TYPE a_ratio gauge
        a_ratio 0.25
        # HELP b_total Things.\\nMore \\\\ things.
        # TYPE b_total counter
        b_total{kind="a\\\\u001b[2J"} 1
        b_total{kind="x\\"y\\\\z\\nw"} 3
        # HELP c_seconds Times.
        # TYPE c_seconds histogram
        c_seconds_bucket{le="0.1"} 1
        c_seconds_bucket{le="1"} 2
        c_seconds_bucket{le="+Inf"} 3
        c_seconds_sum 7.55
        c_seconds_count 3

        """)
  }

  @Test func oneNameIsOneMetric() {
    let registry = MetricsRegistry()
    registry.counter("n_total", help: "N.").increment()
    registry.counter("n_total", help: "N.").increment()
    #expect(registry.counter("n_total", help: "N.").value == 2)
    // Another kind or other labels under that name count nothing and break nothing.
    registry.gauge("n_total", help: "N.").set(5)
    registry.counter("n_total", help: "N.", labels: ["a": "b"]).increment()
    #expect(text(registry).contains("n_total 2\n"))
    #expect(!text(registry).contains("5"))
  }

  @Test func labelSetsAreBounded() {
    let registry = MetricsRegistry(seriesLimit: 10)
    for i in 0..<1000 {
      registry.counter("n_total", help: "N.", labels: ["source": "\(i)"]).increment()
    }
    let lines = text(registry).split(separator: "\n")
    #expect(lines.count == 2 + 11)
    #expect(lines.contains("n_total{source=\"other\"} 990"))
    registry.remove("n_total", labels: ["source": "3"])
    #expect(!text(registry).contains("source=\"3\""))
  }

  @Test func numbersAreAsPrometheusReadsThem() {
    #expect(PrometheusText.number(.infinity) == "+Inf")
    #expect(PrometheusText.number(-.infinity) == "-Inf")
    #expect(PrometheusText.number(.nan) == "NaN")
    #expect(PrometheusText.number(1_234_567) == "1234567")
    #expect(PrometheusText.number(1e-7) == "1e-07")
    #expect(PrometheusText.number(1e300) == "1e+300")
  }

  @Test func metricsAreCountedFromManyThreads() async {
    let registry = MetricsRegistry()
    let gauge = registry.gauge("g", help: "G.")
    await withTaskGroup(of: Void.self) { group in
      for _ in 0..<8 {
        group.addTask {
          for _ in 0..<1000 {
            registry.counter("n_total", help: "N.").increment()
            gauge.add(1)
          }
        }
      }
    }
    #expect(registry.counter("n_total", help: "N.").value == 8000)
    #expect(gauge.value == 8000)
  }

  @Test func theProcessIsMeasured() throws {
    let reading = try #require(ProcessMetrics.read())
    #expect(reading.residentBytes > 1_000_000)
    #expect(reading.openFiles >= 3)
    #expect(reading.maximumFiles >= reading.openFiles)
    #expect(reading.threads >= 1)
    #expect(reading.startSeconds > 1_600_000_000)
    let registry = MetricsRegistry()
    ProcessMetrics.register(in: registry)
    #expect(text(registry).contains("# TYPE process_resident_memory_bytes gauge\n"))
    #expect(text(registry).contains("# TYPE process_cpu_seconds_total counter\n"))
  }
}
