internal import Base
package import Operator
package import Tunnel
package import TunnelIO

extension TunnelReport {
  package init(_ tunnel: TunnelStatus) {
    self.init(remote: tunnel.cluster, replica: tunnel.replica, state: tunnel.state)
    texts[.endpoint] = tunnel.endpoint?.description
    texts[.relay] = tunnel.relay
    texts[.observed] = tunnel.observed?.description
    texts[.cipher] = tunnel.cipher
    texts[.keyExchange] = tunnel.keyExchange?.rawValue
    texts[.lastError] = tunnel.lastError
    isTranslated = tunnel.isTranslated
    figures[.epoch] = tunnel.epoch.map { Int64(clamping: $0) }
    figures[.keyAgeSeconds] = tunnel.keyAge.map { $0.nanoseconds / 1_000_000_000 }
    figures[.roundTripMicroseconds] = tunnel.roundTripTime.map { $0.nanoseconds / 1000 }
    figures[.jitterMicroseconds] = tunnel.jitter.map { $0.nanoseconds / 1000 }
    figures[.lossPermille] = tunnel.loss.map { Int64(min(max($0, 0), 1) * 1000) }
    figures[.pathSize] = tunnel.pathSize.map { Int64($0) }
    figures[.localCertificateExpiry] = tunnel.localCertificateExpiry
    figures[.remoteCertificateExpiry] = tunnel.remoteCertificateExpiry
    let counts: KeyValuePairs<Figure, UInt64> = [
      .sentPackets: tunnel.sentPackets, .sentBytes: tunnel.sentBytes,
      .receivedPackets: tunnel.receivedPackets, .receivedBytes: tunnel.receivedBytes,
      .handshakes: tunnel.handshakes, .failedHandshakes: tunnel.failedHandshakes,
      .rekeys: tunnel.rekeys,
    ]
    for (figure, count) in counts { figures[figure] = Int64(clamping: count) }
  }

  package func status(of slice: String) -> TunnelStatus {
    func count(_ figure: Figure) -> UInt64 { UInt64(clamping: figures[figure] ?? 0) }
    func time(_ figure: Figure, _ unit: Int64) -> Duration? {
      figures[figure].map { .nanoseconds(min($0, 1 << 50) * unit) }
    }
    var out = TunnelStatus(LinkID(slice: slice, cluster: remote, replica: replica), state: state)
    out.endpoint = texts[.endpoint].flatMap { IPEndpoint($0) }
    out.observed = texts[.observed].flatMap { IPEndpoint($0) }
    (out.relay, out.cipher, out.lastError) = (texts[.relay], texts[.cipher], texts[.lastError])
    out.keyExchange = texts[.keyExchange].flatMap(KeyExchange.init)
    out.isTranslated = isTranslated
    out.epoch = figures[.epoch].map { UInt64(clamping: $0) }
    out.keyAge = figures[.keyAgeSeconds].map { .seconds(min($0, 1 << 32)) }
    out.roundTripTime = time(.roundTripMicroseconds, 1000)
    out.jitter = time(.jitterMicroseconds, 1000)
    out.loss = figures[.lossPermille].map { Double(min($0, 1000)) / 1000 }
    out.pathSize = figures[.pathSize].map { Int(clamping: $0) }
    (out.sentPackets, out.sentBytes) = (count(.sentPackets), count(.sentBytes))
    (out.receivedPackets, out.receivedBytes) = (count(.receivedPackets), count(.receivedBytes))
    out.localCertificateExpiry = figures[.localCertificateExpiry]
    out.remoteCertificateExpiry = figures[.remoteCertificateExpiry]
    (out.handshakes, out.failedHandshakes) = (count(.handshakes), count(.failedHandshakes))
    out.rekeys = count(.rekeys)
    return out
  }
}

extension GatewayStatus {
  package func exported(by cluster: String) -> [ServiceBytes] {
    ServiceBytes.sums(
      services.filter { $0.exporter == cluster }.map { traffic in
        var out = ServiceBytes(
          slice: traffic.slice, service: "\(traffic.namespace)/\(traffic.name)")
        (out.sent, out.received) = (traffic.figures.sentBytes, traffic.figures.receivedBytes)
        return out
      })
  }

  /// One for each gateway, ascending.
  package static func list(_ reports: [SliceGatewayReport]) -> [GatewayStatus] {
    Dictionary(grouping: reports, by: \.gateway).sorted { $0.key < $1.key }.map { gateway, own in
      GatewayStatus(
        replica: gateway,
        listen: own.lazy.compactMap { IPEndpoint($0.listen) }.first
          ?? IPEndpoint(IPAddress(v4: 0), port: 0),
        tunnels: own.flatMap { report in report.tunnels.map { $0.status(of: report.slice) } },
        drops: [], queues: [], services: [])
    }
  }
}
