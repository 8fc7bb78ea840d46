package import Base
package import Logging

/// Sends spans to an OpenTelemetry collector, as OTLP/HTTP with JSON.
///
/// The IDs of a change's trace and of its root span are the first bytes of the changeset's ID. So all peers write to one
/// trace, and gossip carries no trace context.
package final class TraceExporter: Sendable {
  private let spans = AsyncStream<JSON>.makeStream(bufferingPolicy: .bufferingNewest(256))

  /// - Parameter url: the collector's, with `/v1/traces`.
  package init(url: String, cluster: String, logger: Logger) {
    let resource: JSON = [
      "attributes": Self.attributes(["service.name": "starling", "starling.cluster": cluster])
    ]
    let collector = TraceCollector(url: url, logger: logger)
    Task { [stream = spans.stream] in
      var wasFailing = false
      for await span in stream {
        let body: JSON = [
          "resourceSpans": [["resource": resource, "scopeSpans": [["spans": [span]]]]]
        ]
        let failure = await collector.send(body.bytes)
        if let failure, !wasFailing {
          logger.warning(
            "the collector at traces.url does not accept spans", metadata: ["reason": "\(failure)"])
        }
        wasFailing = failure != nil
      }
    }
  }

  deinit { spans.continuation.finish() }

  /// Times are milliseconds since 1970.
  package func export(
    _ name: String, of change: Digest, isRoot: Bool = false, from start: UInt64, to end: UInt64
  ) {
    let root = JSON.string(Array(change.bytes[16..<24]).hex)
    let own = JSON.string((0..<8).map { _ in UInt8.random(in: 1...255) }.hex)
    var span: JSON = [
      "name": .string(name), "kind": 1, "traceId": .string(Array(change.bytes[..<16]).hex),
      "startTimeUnixNano": .string("\(start)000000"),
      "endTimeUnixNano": .string("\(max(start, end))000000"),
      "attributes": Self.attributes(["starling.changeset": change.hex]),
    ]
    span["spanId"] = isRoot ? root : own
    if !isRoot { span["parentSpanId"] = root }
    spans.continuation.yield(span)
  }

  private static func attributes(_ values: KeyValuePairs<String, String>) -> JSON {
    .array(values.map { ["key": .string($0.key), "value": ["stringValue": .string($0.value)]] })
  }
}
