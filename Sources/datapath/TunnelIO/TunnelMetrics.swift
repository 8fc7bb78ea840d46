internal import Base
package import Host
internal import Tunnel

/// Tunnels as metrics, by slice and remote cluster.
package enum TunnelMetrics {
  package static func set(all statuses: [GatewayStatus], in registry: MetricsRegistry) {
    for status in statuses { set(status, in: registry) }
  }

  static func set(_ status: GatewayStatus, in registry: MetricsRegistry) {
    for tunnel in status.tunnels {
      let labels: KeyValuePairs = [
        "gateway": status.replica, "slice": tunnel.slice, "cluster": tunnel.cluster,
        "replica": tunnel.replica,
      ]
      func count(_ name: String, _ help: String, _ value: UInt64) {
        registry.counter(name, help: help, labels: labels).raise(to: value)
      }
      func show(_ name: String, _ help: String, _ value: Double?) {
        guard let value else { return }
        registry.gauge(name, help: help, labels: labels).set(value)
      }
      count("starling_tunnel_sent_packets_total", "Inner packets sent.", tunnel.sentPackets)
      count("starling_tunnel_sent_bytes_total", "Inner bytes sent.", tunnel.sentBytes)
      count(
        "starling_tunnel_received_packets_total", "Inner packets received.", tunnel.receivedPackets)
      count("starling_tunnel_received_bytes_total", "Inner bytes received.", tunnel.receivedBytes)
      count(
        "starling_tunnel_relayed_packets_total", "Datagrams relayed to the remote gateway.",
        tunnel.relayedPackets)
      count(
        "starling_tunnel_relayed_bytes_total", "Bytes relayed to the remote gateway.",
        tunnel.relayedBytes)
      count("starling_tunnel_handshakes_total", "Successful full handshakes.", tunnel.handshakes)
      count(
        "starling_tunnel_failed_handshakes_total", "Handshakes that failed.",
        tunnel.failedHandshakes)
      count("starling_tunnel_rekeys_total", "Key changes (epochs).", tunnel.rekeys)
      show("starling_tunnel_epoch", "Current key epoch.", tunnel.epoch.map(Double.init))
      show(
        "starling_tunnel_relayed", "1 if the tunnel goes through a relay.",
        tunnel.relay == nil ? 0 : 1)
      show(
        "starling_tunnel_streaming", "1 if the tunnel uses TCP, because UDP is blocked.",
        tunnel.stream == nil ? 0 : 1)
      show(
        "starling_tunnel_stream_sent_bytes", "Bytes sent in the TCP stream in use.",
        tunnel.stream.map { Double($0.sentBytes) })
      show(
        "starling_tunnel_stream_dropped_packets",
        "Datagrams dropped because the TCP stream in use was full.",
        tunnel.stream.map { Double($0.droppedPackets) })
      show(
        "starling_tunnel_up", "1 if the tunnel carries traffic.",
        tunnel.state == .established ? 1 : 0)
      show(
        "starling_tunnel_rtt_seconds", "Round-trip time of probes.",
        tunnel.roundTripTime.map { $0.milliseconds / 1e3 })
      show(
        "starling_tunnel_jitter_seconds", "Jitter of probes.",
        tunnel.jitter.map { $0.milliseconds / 1e3 })
      show("starling_tunnel_loss_ratio", "Share of probes without an answer.", tunnel.loss)
      show(
        "starling_tunnel_path_size_bytes", "Largest datagram that the path carries.",
        tunnel.pathSize.map(Double.init))
      show(
        "starling_tunnel_key_age_seconds", "Age of the keys.",
        tunnel.keyAge.map { $0.milliseconds / 1e3 })
      show(
        "starling_tunnel_certificate_expiry_timestamp_seconds", "Expiry of the local certificate.",
        tunnel.localCertificateExpiry.map(Double.init))
      show(
        "starling_tunnel_translated", "1 if address translation is in front of the gateway.",
        tunnel.isTranslated.map { $0 ? 1 : 0 })
      for kind in tunnel.classes {
        setClass(kind, of: tunnel, gateway: status.replica, in: registry)
      }
      for drop in tunnel.drops {
        registry.counter(
          "starling_tunnel_dropped_packets_total", help: "Packets dropped, by reason.",
          labels: [
            "gateway": status.replica, "slice": tunnel.slice, "cluster": tunnel.cluster,
            "replica": tunnel.replica, "reason": drop.reason,
          ]
        ).raise(to: drop.packets)
      }
    }
    for drop in status.drops {
      registry.counter(
        "starling_gateway_dropped_datagrams_total",
        help: "Datagrams that match no tunnel, by reason.",
        labels: ["gateway": status.replica, "reason": drop.reason]
      ).raise(to: drop.packets)
    }
    for queue in status.queues { setQueue(queue, gateway: status.replica, in: registry) }
    for service in status.services {
      setService(service, gateway: status.replica, in: registry)
    }
  }

  private static func setClass(
    _ kind: ClassTraffic, of tunnel: TunnelStatus, gateway: String, in registry: MetricsRegistry
  ) {
    guard kind.figures.sentPackets > 0 || kind.figures.receivedPackets > 0 else { return }
    func count(_ name: String, _ help: String, _ value: UInt64) {
      registry.counter(
        name, help: help,
        labels: [
          "gateway": gateway, "slice": tunnel.slice, "cluster": tunnel.cluster,
          "replica": tunnel.replica, "class": kind.name,
        ]
      ).raise(to: value)
    }
    count(
      "starling_tunnel_class_sent_packets_total",
      "Inner packets sent, by class: standard, background, assured or expedited.",
      kind.figures.sentPackets)
    count(
      "starling_tunnel_class_sent_bytes_total", "Inner bytes sent, by class.",
      kind.figures.sentBytes)
    count(
      "starling_tunnel_class_received_packets_total", "Inner packets received, by class.",
      kind.figures.receivedPackets)
    count(
      "starling_tunnel_class_received_bytes_total", "Inner bytes received, by class.",
      kind.figures.receivedBytes)
  }

  private static func setQueue(
    _ queue: QueueStatus, gateway: String, in registry: MetricsRegistry
  ) {
    func drop(_ reason: String, _ packets: UInt64) {
      registry.counter(
        "starling_tunnel_shaping_dropped_packets_total",
        help: "Packets dropped by rate limiting: queue_limit, queue_delay or bad_inner_packet.",
        labels: [
          "gateway": gateway, "slice": queue.slice, "class": queue.className, "reason": reason,
        ]
      ).raise(to: packets)
    }
    drop("queue_limit", queue.refusedPackets)
    drop("queue_delay", queue.delayedPackets)
    drop("bad_inner_packet", queue.malformedPackets)
    registry.counter(
      "starling_tunnel_shaping_marked_packets_total",
      help: "Packets marked as congested (ECN) by rate limiting.",
      labels: ["gateway": gateway, "slice": queue.slice, "class": queue.className]
    ).raise(to: queue.markedPackets)
    registry.gauge(
      "starling_tunnel_shaping_queue_bytes", help: "Bytes queued by rate limiting.",
      labels: ["gateway": gateway, "slice": queue.slice, "class": queue.className]
    ).set(Double(queue.bytes))
  }

  private static func setService(
    _ service: ServiceTraffic, gateway: String, in registry: MetricsRegistry
  ) {
    let labels: KeyValuePairs = [
      "gateway": gateway, "slice": service.slice, "cluster": service.cluster,
      "exporter": service.exporter, "namespace": service.namespace, "service": service.name,
    ]
    func count(_ name: String, _ help: String, _ value: UInt64) {
      registry.counter(name, help: help, labels: labels).raise(to: value)
    }
    let figures = service.figures
    count(
      "starling_service_sent_packets_total", "Inner packets of a service sent.", figures.sentPackets
    )
    count("starling_service_sent_bytes_total", "Inner bytes of a service sent.", figures.sentBytes)
    count(
      "starling_service_received_packets_total", "Inner packets of a service received.",
      figures.receivedPackets)
    count(
      "starling_service_received_bytes_total", "Inner bytes of a service received.",
      figures.receivedBytes)
  }
}
