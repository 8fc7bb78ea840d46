internal import Base
package import Host
internal import Membership
package import Peer
internal import Replication
internal import Wire

/// What a peer counts. Names are `starling_<area>_<what>`.
package final class PeerMetrics: Sendable {
  package let registry: MetricsRegistry
  private let sentDatagrams: Counter
  private let sentDatagramBytes: Counter
  private let lostDatagrams: Counter
  private let streamedMessages: Counter
  private let sentFrameBytes: Counter
  private let storedChangesets: Counter
  private let storeSeconds: Histogram
  private let forwarded: Counter
  private let duplicates: Counter

  package init(_ registry: MetricsRegistry) {
    self.registry = registry
    sentDatagrams = registry.counter(
      "starling_gossip_sent_datagrams_total", help: "Sealed datagrams sent to peers.")
    sentDatagramBytes = registry.counter(
      "starling_gossip_sent_datagram_bytes_total", help: "Bytes of sealed datagrams sent.")
    lostDatagrams = registry.counter(
      "starling_gossip_unsent_datagrams_total",
      help: "Sealed datagrams that the kernel did not send (no route, a firewall, full buffers).")
    streamedMessages = registry.counter(
      "starling_gossip_streamed_messages_total",
      help: "Messages also sent over TCP, because no UDP arrives from the peer.")
    sentFrameBytes = registry.counter(
      "starling_gossip_sent_frame_bytes_total", help: "Bytes of frames sent over streams.")
    storedChangesets = registry.counter(
      "starling_state_stored_changesets_total", help: "Changesets written to disk.")
    storeSeconds = registry.histogram(
      "starling_state_store_seconds", help: "Time from receiving a changeset to its write to disk.")
    forwarded = registry.counter(
      "starling_gossip_forwarded_copies_total", help: "Changesets forwarded to neighbours.")
    duplicates = registry.counter(
      "starling_gossip_duplicates_total", help: "Changesets received more than once.")
  }

  func sent(datagrams: [OutgoingDatagram]) {
    sentDatagrams.increment(by: UInt64(datagrams.count))
    sentDatagramBytes.increment(by: UInt64(datagrams.reduce(0) { $0 + $1.bytes.count }))
  }

  package func lostDatagram() { lostDatagrams.increment() }

  func streamed(_ messages: Int) { streamedMessages.increment(by: UInt64(messages)) }

  func sent(frameBytes: Int) {
    sentFrameBytes.increment(by: UInt64(frameBytes))
  }

  package func stored(_ count: Int, took duration: Duration) {
    storedChangesets.increment(by: UInt64(count))
    storeSeconds.record(duration)
  }

  func droppedDatagram(_ reason: SealedDrop) {
    registry.counter(
      "starling_gossip_dropped_datagrams_total", help: "Received datagrams dropped, by reason.",
      labels: ["reason": reason.label]
    ).increment()
  }

  func relayed(_ what: String) {
    registry.counter(
      "starling_gossip_relayed_total",
      help: "Datagrams and connections relayed to another peer of this cluster, by kind.",
      labels: ["what": what]
    ).increment()
  }

  package func malformed(_ what: String) {
    registry.counter(
      "starling_gossip_malformed_total", help: "Authentic but malformed input, by message.",
      labels: ["what": what]
    ).increment()
  }

  func uncheckedInput(_ what: String) {
    registry.counter(
      "starling_state_unchecked_input_total",
      help: "Input refused because the queue for signature checks was full.",
      labels: ["what": what]
    ).increment()
  }

  func refusedQuery() {
    registry.counter(
      "starling_gossip_refused_queries_total", help: "Queries of other peers above their rate."
    ).increment()
  }

  func suppressedReport() {
    registry.counter(
      "starling_log_suppressed_total",
      help: "Log lines about remote input that were left out by the rate limit."
    ).increment()
  }

  func refusedStream(_ refusal: StreamRefusal) {
    registry.counter(
      "starling_stream_refused_total", help: "Failed or closed stream connections, by reason.",
      labels: ["reason": refusal.label]
    ).increment()
  }

  package func count(_ event: PeerEvent) {
    switch event {
    case .refused(_, _, _, let outcome):
      rejectedChangeset(outcome)
    case .joining(.enrolled): joinRequest("admitted")
    case .joining(.turnedAway): joinRequest("refused")
    case .sync(.forwarded(_, let copies)):
      forwarded.increment(by: UInt64(copies))
    case .sync(.duplicate):
      duplicates.increment()
    case .sync(.sessionEnded(let report)):
      registry.counter(
        "starling_sync_sessions_total", help: "Anti-entropy sessions, by kind and outcome.",
        labels: ["kind": report.kind.rawValue, "outcome": report.outcome.rawValue]
      ).increment()
    case .sync(.refused):
      registry.counter(
        "starling_sync_refused_total", help: "Anti-entropy messages above a limit."
      ).increment()
    case .membership(.rejected(_, let reason)):
      registry.counter(
        "starling_membership_rejected_total", help: "Membership messages rejected, by reason.",
        labels: ["reason": "\(reason)"]
      ).increment()
    case .membership(.state(_, _, let state)):
      registry.counter(
        "starling_membership_transitions_total", help: "Member state transitions, by new state.",
        labels: ["state": "\(state)"]
      ).increment()
    case .alarm(let alarm):
      registry.counter(
        "starling_state_alarms_total", help: "Trust alarms, by kind.", labels: ["kind": alarm.kind]
      ).increment()
    default: break
    }
  }

  private func joinRequest(_ outcome: String) {
    registry.counter(
      "starling_join_requests_total", help: "Join requests by outcome: admitted or refused.",
      labels: ["outcome": outcome]
    ).increment()
  }

  private func rejectedChangeset(_ outcome: IngestOutcome) {
    registry.counter(
      "starling_state_rejected_changesets_total",
      help: "Changesets not applied, by outcome.",
      labels: ["outcome": outcome.label]
    ).increment()
  }
}

extension IngestOutcome {
  /// For metric labels.
  var label: String {
    switch self {
    case .accepted: "accepted"
    case .notCounting: "notCounting"
    case .pending: "pending"
    case .held: "held"
    case .duplicate: "duplicate"
    case .superseded: "superseded"
    case .refused(let why):
      switch why {
      case .malformed: "malformed"
      case .unsupportedFormat: "unsupportedFormat"
      case .otherClusterSet: "otherClusterSet"
      case .badSignature: "badSignature"
      case .tooFewSignatures: "tooFewSignatures"
      case .unauthorised: "unauthorised"
      case .scopeNotHeld: "scopeNotHeld"
      case .overQuota: "overQuota"
      case .void: "void"
      case .unknownGrant: "unknownGrant"
      case .fromFuture: "fromFuture"
      case .grantExpired: "grantExpired"
      case .tooFast: "tooFast"
      case .overtaken: "overtaken"
      }
    }
  }
}

extension StateAlarm {
  package var kind: String {
    switch self {
    case .rivalEnrolments: "rivalEnrolments"
    case .rivalRoots: "rivalRoots"
    case .overQuota: "overQuota"
    }
  }
}
