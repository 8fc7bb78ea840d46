import Base
import Foundation
import Testing
import Tunnel

@testable import Fixtures
@testable import Host
@testable import TunnelIO

/// docs/reference/metrics.md is generated from the text of the sources. For tunnels, the labels are not in the calls.
@Suite(.adapter) struct DocumentedMetricsTests {
  private static let root = URL(filePath: #filePath).resolvingSymlinksInPath()
    .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent()

  @Test func thePageHasTheLabelsThatAGatewayServes() throws {
    let figures = TrafficFigures(sent: .init(), received: .init())
    var counted = figures
    counted.sentPackets = 1
    var tunnel = TunnelStatus(
      LinkID(slice: "blue", cluster: "us", replica: "0"), state: .established)
    (tunnel.keyAge, tunnel.roundTripTime, tunnel.jitter) = (.seconds(1), .milliseconds(1), .zero)
    (tunnel.loss, tunnel.pathSize, tunnel.localCertificateExpiry) = (0, 1_452, 1)
    tunnel.classes = [ClassTraffic(name: "standard", figures: counted)]
    tunnel.drops = [DropCount(reason: "replayed", packets: 1)]
    let status = GatewayStatus(
      listen: IPEndpoint(IPAddress(v4: 0), port: 7_900), tunnels: [tunnel],
      drops: [DropCount(reason: "malformed", packets: 1)],
      queues: [
        QueueStatus(
          slice: "blue", className: "standard", bytes: 1, refusedPackets: 0, delayedPackets: 0,
          malformedPackets: 0, markedPackets: 0)
      ],
      services: [
        ServiceTraffic(
          slice: "blue", cluster: "us", exporter: "us", namespace: "shop", name: "web",
          figures: counted)
      ])
    let registry = MetricsRegistry()
    TunnelMetrics.set(status, in: registry)
    let page = try String(
      contentsOf: Self.root.appending(path: "docs/reference/metrics.md"), encoding: .utf8)
    #expect(registry.families().count > 25)
    for (name, family) in registry.families() {
      let labels = family.labels.map { "`\($0)`" }.joined(separator: ", ")
      let isListed = page.contains("| `\(name)` | \(labels) | \(family.help) |")
      #expect(isListed, "\(name)")
    }
  }
}
