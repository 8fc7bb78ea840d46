internal import API
internal import Admin
internal import Base
internal import Diagnosis
internal import Foundation
internal import POSIX
internal import Slices

/// The data of the dashboard. It polls the peer once for all viewers, and not at all without one.
actor DashboardModel {
  private let session: AdminSession
  /// JSON by name, with the revision at which it last changed.
  private var parts: [String: (revision: Int, json: [UInt8])] = [:]
  private var revision = 0
  private var viewedAt = ContinuousClock.now
  private var overviewRevision = ""
  /// As `slice/namespace/name`.
  private var services: Set<String> = []
  private var lastChange: String?
  private var lastPeers: [String: [Int]]?
  /// Until then a change is spreading.
  private var eagerUntil = ContinuousClock.now
  private var isDoctorDue = true
  private var meter = TrafficMeter()
  /// The traffic of all services: milliseconds since 1970, and bits per second.
  private var history: [[Double]] = []

  init(_ session: AdminSession) { self.session = session }

  /// Returns the parts that changed after a revision as a JSON object. Waits up to 2 s for one.
  func changes(since known: Int) async -> [UInt8] {
    viewedAt = .now
    for _ in 0..<80 where revision == known { try? await Task.sleep(for: .milliseconds(25)) }
    var out = Array("{\"revision\":\(revision)".utf8)
    for (name, part) in parts where part.revision > known {
      out += Array(",\"\(name)\":".utf8) + part.json
    }
    return out + "}".utf8
  }

  /// Doctor connects to applications, so it runs only at the start and on request.
  func requestDoctor() { isDoctorDue = true }

  /// Returns the peer's explanation of a service's name as JSON; `nil` if the service is not known, or the peer is silent.
  func explanation(of service: String) async -> [UInt8]? {
    let words = service.split(separator: "/")
    guard services.contains(service), words.count == 3 else { return nil }
    let name = PeerAddress.percentEncoded("\(words[2]).\(words[1]).svc.\(NameRules.clustersetZone)")
    return try? await session.withPeer { @Sendable in try await $0.bytes("/v1/explain?name=\(name)")
    }
  }

  /// Polls until it is cancelled, and connects again after an error.
  func run() async {
    repeat {
      do {
        try await session.withPeer { @Sendable client in
          try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await self.poll { try await self.readOverview(client) } }
            group.addTask {
              try await self.poll(rest: .seconds(10)) { try await self.readDetails(client) }
            }
            group.addTask { try await self.poll { try await self.readDoctor(client) } }
            try await group.next()
          }
        }
      } catch {
        set("error", AdminError.from(error).message)
      }
    } while (try? await Task.sleep(for: .seconds(1))) != nil
  }

  /// - Parameter rest: between two reads, unless a change is spreading.
  private func poll(rest: Duration = .zero, _ read: @Sendable () async throws -> Void) async throws
  {
    var due = ContinuousClock.now
    while true {
      if viewedAt + .seconds(30) > .now, due <= .now || eagerUntil > .now {
        due = .now + rest
        try await read()
      }
      try await Task.sleep(for: .milliseconds(500))
    }
  }

  private func readOverview(_ client: PeerClient) async throws {
    let overview = try await client.get(
      "/v1/overview?revision=\(PeerAddress.percentEncoded(overviewRevision))", as: Overview.self)
    set("error", "")
    guard overview.revision != overviewRevision else { return }
    // Without a new read, the tunnels of a cluster that has just gone would be shown for 10 s more.
    if overview.changes.last?.id != lastChange || overview.peers != lastPeers {
      eagerUntil = .now + .seconds(1)
    }
    lastPeers = overview.peers
    services = Set(overview.services.map(\.name))
    (overviewRevision, lastChange) = (overview.revision, overview.changes.last?.id)
    set("overview", overview)
  }

  private func readDetails(_ client: PeerClient) async throws {
    set("status", try await client.get("/v1/status", as: APIStatus.self))
    set("conflicts", try await client.get("/v1/conflicts", as: [APIConflict].self))
    set("tunnels", try await client.get("/v1/tunnels", as: [APITunnel].self))
    // A peer of an earlier release lacks the route.
    set("spreads", (try? await client.get("/v1/spreads", as: [APISpread].self)) ?? [])
    let activities = try await client.get("/v1/activity", as: [Activity].self)
    let now = SystemClock.now
    meter.record(activities, at: Double(now.instant.nanoseconds) / 1e9)
    if parts["activity"] != nil {
      history =
        history.suffix(199) + [
          [Double(now.wallMilliseconds), meter.rates.reduce(0) { $0 + $1.total }]
        ]
    }
    set("activity", activities)
    set("rates", meter.rates)
    set("history", history)
  }

  private func readDoctor(_ client: PeerClient) async throws {
    guard isDoctorDue else { return }
    var report = try await client.get("/v1/doctor", as: DoctorReport.self)
    for (index, finding) in report.findings.enumerated() {
      report.findings[index].message = finding.lines.first ?? ""
      report.findings[index].evidence = Array(finding.lines.dropFirst())
    }
    set("doctor", report)
    set("checkedPeers", lastPeers ?? [:])
    set("checkedAt", SystemClock.now.wallMilliseconds)
    isDoctorDue = false
  }

  private func set(_ name: String, _ value: some Encodable) {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    guard let json = try? Array(encoder.encode(value)), json != parts[name]?.json else { return }
    revision += 1
    parts[name] = (revision, json)
  }
}
