internal import AsyncHTTPClient
internal import Foundation
internal import Logging
internal import NIOCore
internal import NIOHTTP1

/// The HTTP side of an OpenTelemetry collector: headers and retries.
///
/// Sources: "Retryable Response Codes" and "OTLP/HTTP Throttling" in the OTLP specification, and "Specifying headers via
/// environment variables" in that of its exporters.
struct TraceCollector: Sendable {
  private let url: String
  private var headers = HTTPHeaders()

  private static let retryableCodes: Set<UInt> = [429, 502, 503, 504]
  /// The waits between them begin at 0.1 s and double: at most 51 s together, unless the collector asks for more.
  private static let attempts = 10
  /// The limit of one wait, in seconds.
  private static let longestWait = 300.0

  init(url: String, logger: Logger) {
    self.url = url
    let environment = ProcessInfo.processInfo.environment
    let variable =
      environment["OTEL_EXPORTER_OTLP_TRACES_HEADERS", default: ""].isEmpty
      ? "OTEL_EXPORTER_OTLP_HEADERS" : "OTEL_EXPORTER_OTLP_TRACES_HEADERS"
    for (index, entry) in environment[variable, default: ""].split(separator: ",").enumerated() {
      if let header = Self.header(entry) {
        headers.add(name: header.name, value: header.value)
      } else {
        // Its text may be a secret.
        logger.warning("entry \(index + 1) of \(variable) is left out: write it as name=value")
      }
    }
    headers.replaceOrAdd(name: "content-type", value: "application/json")
  }

  /// Reads `name=value`, with a percent-encoded value; `nil` if HTTP does not allow it (RFC 9110 sections 5.1 and 5.5).
  private static func header(_ entry: Substring) -> (name: String, value: String)? {
    let parts = entry.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      .map { $0.trimmingCharacters(in: .whitespacesAndNewlines) }
    guard parts.count == 2, !parts[0].isEmpty, let value = parts[1].removingPercentEncoding,
      parts[0].allSatisfy({
        $0.isASCII && ($0.isLetter || $0.isNumber || "!#$%&'*+-.^_`|~".contains($0))
      }),
      value.utf8.allSatisfy({ $0 == 9 || ($0 >= 0x20 && $0 != 0x7f) })
    else { return nil }
    return (parts[0], value)
  }

  /// Posts a request, and repeats it while the collector is away or busy.
  ///
  /// - Returns: why it was given up; `nil` if the collector took it.
  func send(_ body: [UInt8]) async -> String? {
    var request = HTTPClientRequest(url: url)
    request.method = .POST
    request.headers = headers
    request.body = .bytes(ByteBuffer(bytes: body))
    var failure = ""
    var wait = 0.0
    for attempt in 0..<Self.attempts {
      try? await Task.sleep(for: .seconds(min(wait, Self.longestWait)))
      wait = Double(1 << attempt) * .random(in: 0.05...0.1)
      do {
        let response = try await HTTPClient.shared.execute(request, timeout: .seconds(5))
        if (200..<300).contains(response.status.code) { return nil }
        failure = "HTTP \(response.status.code)"
        guard Self.retryableCodes.contains(response.status.code) else { break }
        wait = max(wait, response.headers.first(name: "retry-after").flatMap(Self.seconds) ?? 0)
      } catch {
        failure = "no answer"
      }
    }
    return failure
  }

  /// Reads `Retry-After`: seconds or a date (RFC 9110 section 10.2.3).
  private static func seconds(_ text: String) -> Double? {
    if let seconds = UInt64(text) { return Double(seconds) }
    let format = DateFormatter()
    format.locale = Locale(identifier: "en_US_POSIX")
    format.dateFormat = "EEE, dd MMM yyyy HH:mm:ss zzz"
    return format.date(from: text)?.timeIntervalSinceNow
  }
}
