internal import Base
internal import FoundationEssentials
internal import HTTPTypes
internal import Host
internal import Hummingbird
internal import NIOCore
internal import Replication
internal import Sockets

/// The endpoints, v1. Each reads its parameters, asks the peer and encodes the answer.
struct APIRoutes: Sendable {
  let service: any PeerService
  let scans: ScanQueue

  func add(to router: Router<APIContext>) {
    addPeer(to: router.group("v1"))
    addState(to: router.group("v1").add(middleware: scans))
    addNetwork(to: router.group("v1").add(middleware: scans))
    addChangesets(to: router.group("v1"))
    addDiagnosis(to: router.group("v1"))
  }

  // MARK: The peer and its ClusterSet

  private func addPeer(to v1: RouterGroup<APIContext>) {
    v1.get("status") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.status())
    }
    v1.get("members") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.members())
    }
    v1.get("members/events") { request, _ in
      _ = try request.query()
      return ServerSentEvents.response(try await service.memberEvents()) { try .init("member", $0) }
    }
    v1.get("genesis") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.genesis())
    }
    v1.post("join") { request, context in
      try await request.withBody(upTo: APILimits.tokenBytes + 1024, from: context.client) { body in
        guard let join = try? JSONDecoder().decode(APIJoinRequest.self, from: Data(body)) else {
          throw APIProblem.badRequest("The body is not {\"token\": \"...\"}.")
        }
        return try Response.json(try await service.join(token: join.token))
      }
    }
    v1.post("backup") { _, _ in
      let backup = try await service.backup()
      // It may stand in a header, and in a shell, wherever it came from.
      let name = String(
        backup.fileName.unicodeScalars.map { scalar -> Character in
          scalar.isASCII
            && (scalar.properties.isAlphabetic || "0123456789.-_".contains("\(scalar)"))
            ? Character(scalar) : "_"
        })
      return Response(
        status: .ok,
        headers: [
          .contentType: "application/octet-stream", .cacheControl: "no-store",
          .contentDisposition: "attachment; filename=\"\(name)\"",
        ],
        body: .init { writer in
          for try await chunk in backup.chunks {
            try await writer.write(ByteBuffer(bytes: chunk))
          }
          try await writer.finish(nil)
        })
    }
  }

  // MARK: Replicated state

  private func addState(to v1: RouterGroup<APIContext>) {
    v1.get("registers") { request, _ in
      let query = try request.query(allowing: "scope", "prefix")
      let scope = try query["scope"].map { text throws(APIProblem) in
        guard let scope = Scope(text) else {
          throw .badRequest("scope is invalid.", fix: "Use clusterset or slice/<name>.")
        }
        return scope
      }
      return try Response.json(
        try await service.registers(scope: scope, prefix: query["prefix"] ?? ""))
    }
    v1.get("grants") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.grants())
    }
    v1.get("grants/{id}") { request, context in
      _ = try request.query()
      return try Response.json(try await service.grant(id: try Self.digest(context)))
    }
    v1.get("conflicts") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.conflicts())
    }
    v1.get("log") { request, _ in
      let query = try request.query(allowing: "limit", "path", "rejected")
      let log = APILogQuery(
        limit: try Self.integer("limit", in: query, 1...APILogQuery.maximumLimit) ?? 50,
        path: query["path"], rejected: try Self.bool("rejected", in: query) ?? false)
      return try Response.json(try await service.log(log))
    }
  }

  // MARK: Slices, services, tunnels

  private func addNetwork(to v1: RouterGroup<APIContext>) {
    v1.get("slices") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.slices())
    }
    v1.get("slices/{name}") { request, context in
      _ = try request.query()
      return try Response.json(
        try await service.slice(named: try context.parameters.require("name")))
    }
    v1.get("services") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.services())
    }
    v1.get("tunnels") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.tunnels())
    }
    v1.get("spreads") { request, _ in
      _ = try request.query()
      return try Response.json(try await service.spreads())
    }
    v1.get("explain") { request, _ in
      let query = try request.query(allowing: "name", "slice", "tunnel", "spread")
      guard query.count == 1, let (kind, text) = query.first, !text.isEmpty else {
        throw APIProblem.badRequest("Exactly one of name, slice, tunnel and spread is required.")
      }
      let subject: APIExplainSubject =
        switch kind {
        case "name": .name(text)
        case "slice": .slice(text)
        case "spread": .spread(text)
        default: .tunnel(text)
        }
      return try Response.json(try await service.explain(subject))
    }
  }

  // MARK: Diagnosis

  /// These wait for other peers, so they stay out of the queue of scans.
  private func addDiagnosis(to v1: RouterGroup<APIContext>) {
    let plain: [(RouterPath, APIDiagnosisRequest)] = [
      ("doctor", .doctor), ("verify", .verify), ("activity", .activity), ("access", .access),
    ]
    for (path, kind) in plain {
      v1.get(path) { request, _ in
        _ = try request.query()
        return try await answer(kind)
      }
    }
    v1.get("probe") { request, _ in
      let query = try request.query(allowing: "name", "port")
      let port = query["port"].flatMap { UInt16($0) }
      guard port != nil || query["port"] == nil else {
        throw APIProblem.badRequest("port is not a number from 0 to 65535.")
      }
      return try await answer(.probe(name: query["name"] ?? "", port: port))
    }
    v1.get("flows") { request, _ in
      let query = try request.query(
        allowing: "slice", "cluster", "after", "namespace", "service", "failed")
      guard let slice = query["slice"] else { throw APIProblem.badRequest("slice is missing.") }
      return try await answer(
        .flows(slice: slice, cluster: query["cluster"], after: query["after"], filter: query))
    }
    v1.get("overview") { request, _ in
      try await answer(
        .overview(revision: try request.query(allowing: "revision")["revision"] ?? ""))
    }
  }

  private func answer(_ request: APIDiagnosisRequest) async throws -> Response {
    let value = try await service.diagnose(request)
    return try Response.json(value)
  }

  // MARK: Changesets

  private func addChangesets(to v1: RouterGroup<APIContext>) {
    v1.post("changesets") { request, context in
      let type = request.headers[.contentType]?.prefix { $0 != ";" } ?? ""
      guard type == "application/x-protobuf" || type == "application/protobuf" else {
        throw APIProblem(
          code: "mediaType", status: 415, title: "Unsupported media type",
          detail: "Content-Type is not application/x-protobuf.",
          fix: "Send signed changesets as `starling push` does.")
      }
      return try await request.withBody(upTo: context.batchBytes, from: context.client) { body in
        guard !body.isEmpty else { throw APIProblem.badRequest("The body is empty.") }
        return try Response.json(try await service.push(body, from: context.client?.source))
      }
    }
    v1.get("changesets/{id}") { request, context in
      _ = try request.query()
      return try Response.json(try await service.changeset(id: try Self.digest(context)))
    }
    v1.get("changesets/{id}/progress") { request, context in
      let query = try request.query(allowing: "timeoutMilliseconds")
      let timeout = try Self.integer("timeoutMilliseconds", in: query, 1...600_000) ?? 30_000
      let progress = try await service.progress(
        of: try Self.digest(context), timeoutMilliseconds: UInt64(timeout))
      return ServerSentEvents.response(progress) { step in
        switch step {
        case .expected(let event): try .init("expected", event)
        case .confirmed(let event): try .init("confirmed", event)
        case .inForce(let event): try .init("inForce", event)
        case .done(let event): try .init("done", event)
        }
      }
    }
  }

  // MARK: Parameters

  private static func digest(_ context: APIContext) throws -> Digest {
    guard let digest = Digest(hex: try context.parameters.require("id")) else {
      throw APIProblem.badRequest("The ID is not 64 hexadecimal digits.")
    }
    return digest
  }

  private static func integer(
    _ name: String, in query: [String: String], _ range: ClosedRange<Int>
  ) throws(APIProblem) -> Int? {
    guard let text = query[name] else { return nil }
    guard let number = Int(text), range.contains(number) else {
      throw .badRequest(
        "\(name) is not a whole number from \(range.lowerBound) to \(range.upperBound).")
    }
    return number
  }

  private static func bool(
    _ name: String, in query: [String: String]
  ) throws(APIProblem) -> Bool? {
    switch query[name] {
    case nil: nil
    case "true", "1", "": true
    case "false", "0": false
    default: throw .badRequest("\(name) has to be true or false.")
    }
  }
}

extension Parameters {
  fileprivate func require(_ name: String) throws(APIProblem) -> String {
    guard let text = get(name) else {
      throw .badRequest("\(name) is missing.")
    }
    return text
  }
}

/// What monitors ask, over plain HTTP and on the Unix socket.
struct HealthRoutes: Sendable {
  let service: any PeerService
  let metrics: MetricsText

  func add(to router: Router<APIContext>) {
    router.get("healthz") { _, _ -> Response in
      guard let hang = service.hang else { return Response.text("ok\n") }
      return Response.text("\(hang)\n", status: .serviceUnavailable)
    }
    router.get("readyz") { request, _ in
      let readiness = await service.readiness()
      // As at an API server of Kubernetes: what a probe leaves out stays in the answer.
      let excluded = Set(request.uri.queryParameters.getAll("exclude"))
      let isReady = readiness.isReady(except: excluded)
      return try Response.json(readiness, status: isReady ? .ok : .serviceUnavailable)
    }
    router.get("metrics") { _, _ in
      Response.text(await metrics.prepared(), mediaType: PrometheusText.mediaType)
    }
  }
}
