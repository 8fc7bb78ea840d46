internal import API
package import Admin
internal import Base
internal import Connections
internal import Diagnosis
internal import Foundation

/// `starling flows`.
package struct FlowListing: Sendable {
  /// The callers' cluster; `nil` shows all.
  private let cluster: String?
  private var filter = FlowFilter()

  private let session: AdminSession
  private let format: OutputFormat
  /// Keyed by slice.
  private var cursors: [String: String] = [:]
  private var silent: [String: [String]] = [:]
  /// The widths of the columns so far; empty before the headings.
  private var widths: [Int] = []

  private static let titles = [
    "TIME", "FROM", "CALLER", "ACCOUNT", "SERVICE", "TO", "RULE", "COUNT", "OUTCOME",
  ]

  package init(
    _ session: AdminSession, format: OutputFormat, cluster: String?, namespace: String?,
    service: String?, showsOnlyFailures: Bool
  ) {
    (self.session, self.format, self.cluster) = (session, format, cluster)
    (filter.namespace, filter.service) = (namespace, service)
    filter.wantsOnlyFailures = showsOnlyFailures
  }

  /// While it follows, it outlasts a restart of the peer.
  package mutating func run(slice: String?, follows: Bool) async throws {
    let slices = try await slices(named: slice)
    var complaint = ""
    while true {
      do {
        try await session.withPeer { client in
          repeat {
            try await show(slices, client)
            complaint = ""
            if follows { try await Task.sleep(for: .seconds(1)) }
          } while follows && Terminal.isOutputRead
        }
        break
      } catch let error as AdminError where follows && !cursors.isEmpty {
        if exchange(&complaint, with: error.message) != error.message {
          session.note("\(error.message); trying again")
        }
        try await Task.sleep(for: .seconds(1))
      }
    }
    if widths.isEmpty, !format.isStructured {
      let isAll = filter == FlowFilter() && cluster == nil
      session.print(
        isAll ? "No connection between clusters is known.\n" : "None of the latest flows matches.\n"
      )
    }
    guard follows || silent.values.allSatisfy(\.isEmpty) else {
      throw AdminError(.failed, "the list is incomplete", fix: "Run `starling doctor`.")
    }
  }

  private func slices(named name: String?) async throws -> [String] {
    if let name { return [name] }
    let names = try await session.withPeer { [cluster] client in
      let own = try await client.get("/v1/status", as: APIStatus.self).cluster
      return try await client.get("/v1/slices", as: [APISlice].self).filter { slice in
        Set(slice.members.map(\.cluster)).isSuperset(of: [own, cluster ?? own])
      }.map(\.name)
    }
    guard !names.isEmpty else {
      throw AdminError(
        .failed, "the asked cluster is in no slice" + (cluster.map { " with \($0)" } ?? ""),
        fix: "Ask a peer of a member: see `starling get slices`.")
    }
    return names
  }

  private mutating func show(_ slices: [String], _ client: PeerClient) async throws {
    for slice in slices {
      var query = filter.parameters
      (query["slice"], query["cluster"], query["after"]) = (slice, cluster, cursors[slice])
      let parameters = query.map { "\($0.key)=\(PeerAddress.percentEncoded($0.value))" }
      let page = try await client.get(
        "/v1/flows?" + parameters.joined(separator: "&"), as: FlowPage.self)
      cursors[slice] = page.cursor
      try show(page.flows)
      for (cluster, count) in page.dropped.sorted(by: { $0.key < $1.key }) {
        if format == .json {
          let note: JSON = [
            "slice": .string(slice), "cluster": .string(cluster), "dropped": .integer(count),
          ]
          session.print("\(note.description)\n")
        } else {
          session.note("\(count) connections from \(cluster) are not shown: too many at once")
        }
      }
      if silent.updateValue(page.silent, forKey: slice) != page.silent, !page.silent.isEmpty {
        let names = page.silent.joined(separator: ", ")
        session.note("no flows from \(names): its peers do not answer, or run an earlier release")
      }
    }
  }

  private mutating func show(_ flows: [Flow]) throws {
    guard format.isStructured else { return show(rows: flows.map(cells)) }
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    for flow in flows {
      guard format != .json else {
        session.print("\(String(decoding: try encoder.encode(flow), as: UTF8.self))\n")
        continue
      }
      if format == .yaml { session.print("---\n") }
      try session.print(flow, format, text: { "" })
    }
  }

  private func cells(of flow: Flow) -> [String] {
    let reason: String? =
      switch flow.stoppedBy {
      case .accessRules: "no rule allows it"
      case .membership: "the caller is not in the slice"
      case .nodeFilter: "the caller's node drops it"
      case nil: flow.toCluster.isEmpty ? "the service has no endpoint" : nil
      }
    let port = flow.destination.split(separator: ":").last ?? ""
    let target = flow.service.map { "\($0):\(port)" } ?? flow.destination
    let cells = [
      String(flow.time.dropFirst(11).prefix(8)) + "Z", flow.cluster, flow.caller,
      flow.serviceAccount ?? "-", target + (flow.protocol == "TCP" ? "" : "/\(flow.protocol)"),
      flow.toCluster.isEmpty ? "-" : flow.toCluster, flow.rule ?? "-", "\(flow.connections)",
      flow.outcome.rawValue + (reason.map { ": \($0)" } ?? ""),
    ]
    let wide = [flow.slice, flow.node ?? "-", flow.source ?? "-", flow.destination]
    return (cells + (format == .wide ? wide : [])).map { $0.printable(limit: 320) }
  }

  /// Columns only ever grow, because lines that are printed cannot move.
  private mutating func show(rows: [[String]]) {
    guard !rows.isEmpty else { return }
    let titles = Self.titles + (format == .wide ? ["SLICE", "NODE", "SOURCE", "DESTINATION"] : [])
    let lines = (widths.isEmpty ? [titles] : []) + rows
    widths = titles.indices.map { column in
      lines.reduce(widths.isEmpty ? 0 : widths[column]) { max($0, $1[column].count) }
    }
    for line in lines {
      let padded = zip(line.dropLast(), widths).map {
        $0 + String(repeating: " ", count: $1 - $0.count)
      }
      session.print("\((padded + line.suffix(1)).joined(separator: "  "))\n")
    }
  }
}
