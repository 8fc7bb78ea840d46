internal import API
package import Admin
internal import Base
internal import Planning
package import Slices

/// `starling switch`. Each step follows from the signed state, so the same command resumes after an interruption.
package struct PrimarySwitch: Sendable {
  package let service: ServiceName
  package let target: String
  package var slice: String?
  /// Whether it stops once the old primary has closed.
  package var pauses = false
  package var isForced = false
  /// The time for each of the two steps.
  package var timeout: Duration = .seconds(60)
  private let session: AdminSession
  private static let probeTime: Duration = .seconds(5)

  package init(_ service: ServiceName, to target: String, _ session: AdminSession) {
    (self.service, self.target, self.session) = (service, target, session)
  }

  package func run(_ request: ChangeRequest) async throws {
    let (slice, unheard, drained) = try await session.withPeer { client in
      let view = ClustersetView(try await session.signingState(client).snapshot.table)
      let members = try await client.get("/v1/members", as: [APIMember].self)
      let heard = members.filter { [.alive, .degraded, .suspect].contains($0.state) }
      return (
        try view.slice(with: service, named: self.slice),
        Set(members.map(\.cluster)).subtracting(heard.map(\.cluster)), view.drained
      )
    }
    var state = try check(slice, unheard: unheard, drained: drained)
    if state.token?.holder == target, state.serving == target, state.wanted != nil, !pauses {
      return session.print("\(target) is already the primary of \(service)\n")
    }
    var request = request
    state.wanted = SlicePrimary(service, in: target)
    let gone = state.awaited.filter { slice.member($0) == nil }
    if let first = gone.first, !isForced {
      throw AdminError(
        .failed,
        "\(first) has left the slice, so it cannot confirm that it has closed \(service); nothing was sent",
        fix: "Stop the database there, and add --force. That can lose writes.")
    }
    let cut = gone + state.awaited.filter(unheard.contains)
    if !cut.isEmpty, !isForced {
      throw AdminError(
        .failed,
        "\(cut.joined(separator: ", ")) does not answer, so it cannot confirm that it has closed \(service); nothing was sent",
        fix: "Let it return first. --force goes on without it, and can lose writes.")
    }
    if case .plan = session.options.preview {
      let close = state.awaited.map { "close \(service) in \($0), and reset its connections" }
      try session.preview(close + (pauses ? [] : ["open \(service) in \(target)"])) { [] }
    }
    if session.options.preview == .manifest {
      try await session.change(request) { snapshot throws(AdminError) in
        var manifest = try SliceWork.manifest(slice.name, snapshot)
        manifest.traffic.set(SlicePrimary(service, in: target, isPaused: pauses))
        return try SliceWork.plan(manifest, snapshot)
      }
    }
    let risk = isForced ? " If the old primary does not confirm, writes can be lost." : ""
    try session.confirm(
      "Make \(target) the primary of \(service), and reset its connections?\(risk)",
      isConfirmed: request.isConfirmed)
    request.isConfirmed = true
    if state.token?.holder != target || pauses {
      try await close(in: slice.name, mayConfirm: cut.isEmpty, request)
    }
    guard !pauses else {
      return session.print(
        "no cluster serves \(service). Promote the database in \(target), then run: starling switch \(service) --to \(target)\n"
      )
    }
    try await sign(in: slice.name, isPaused: false, request)
    guard try await wait(in: slice.name, until: { $0.serving == target }).isDone else {
      throw AdminError(
        .timedOut, "\(target) has not opened \(service) yet; it does so as soon as it can",
        fix: "See `starling doctor`.")
    }
    session.print("\(target) is the primary of \(service)\n")
    try await warnOfSilence(in: slice.name)
  }

  /// Probes begin when the Service opens.
  private func warnOfSilence(in slice: String) async throws {
    func isSilent(_ view: SliceView) -> Bool? {
      guard let export = view.service(service)?.export(of: target), view.traffic.probes(service),
        export.ports.contains(where: { $0.transport == .tcp })
      else { return false }
      if !export.silentPorts.isEmpty { return true }
      let answers = export.endpoints.contains { $0.ready && $0.health != .failing }
      return answers && !export.answeredPorts.isEmpty ? false : nil
    }
    let (view, _) = try await session.awaitSlice(slice, for: Self.probeTime) { isSilent($0) != nil }
    guard isSilent(view) != false else { return }
    session.note(
      "warning: no endpoint of \(service) in \(target) has answered yet; see `starling explain \(service)`"
    )
  }

  private func check(_ slice: SliceView, unheard: Set<String>, drained: Set<String>)
    throws(AdminError) -> PrimaryState
  {
    let state = slice.primaryState(of: service)
    guard slice.primaries[service] != nil || !state.records.isEmpty else {
      throw .usage(
        "\(service) has no primary", fix: "starling export \(service) --primary \(target)")
    }
    let exporters = slice.service(service)?.clusters ?? []
    guard let export = slice.service(service)?.export(of: target) else {
      throw .usage(
        "\(target) does not export \(service); nothing was sent",
        fix: "Exporters: \(exporters.isEmpty ? "none" : exporters.joined(separator: ", ")).")
    }
    guard !unheard.contains(target) else {
      throw AdminError(
        .failed, "\(target) does not answer; nothing was sent",
        fix: "Ask a peer that reaches it, with --context or --peer.")
    }
    guard !drained.contains(target), slice.drains[service]?[target] == nil else {
      throw AdminError(
        .failed, "\(target) is drained, so no client would reach it; nothing was sent",
        fix: "starling undrain \(target)\(drained.contains(target) ? "" : " --service \(service)")")
    }
    // A standby may become ready only with its promotion, and a closed endpoint gets no probes.
    if !export.endpoints.contains(where: \.ready) {
      session.note("warning: \(service) has no ready endpoint in \(target)")
    }
    return state
  }

  /// Returns when the target holds the token, and no cluster serves.
  private func close(in slice: String, mayConfirm: Bool, _ request: ChangeRequest) async throws {
    func isClosed(_ state: PrimaryState) -> Bool {
      state.token?.holder == target && state.records[target]?.isServing != true
    }
    var awaited: [String] = []
    if mayConfirm {
      try await sign(in: slice, isPaused: true, request)
      let (view, isDone) = try await wait(in: slice, until: isClosed)
      if isDone { return }
      awaited = view.primaryState(of: service).awaited
      guard isForced else {
        let obstacle = awaited.lazy.compactMap { view.service(service)?.export(of: $0) }
          .compactMap(view.obstacleToClosing).first.map { ", because \($0)" }
        throw AdminError(
          .timedOut,
          "\((awaited.isEmpty ? [target] : awaited).joined(separator: ", ")) has not confirmed that it has closed \(service)\(obstacle ?? ""). The switch stays paused, and no cluster gets new connections",
          fix:
            "All of its nodes have to confirm: see `starling doctor`. Run the command again to resume, or switch back with --to. --force goes on, and can lose writes."
        )
      }
    }
    awaited = try await sign(in: slice, isPaused: true, takesOver: true, request)
    let names = awaited.joined(separator: ", ")
    session.note(
      "warning: \(names) has not closed \(service). Clients in \(names), and in clusters that reach \(names) and have not received this change, can still write there until the link returns"
    )
  }

  /// - Returns: the clusters that had yet to confirm.
  @discardableResult
  private func sign(
    in slice: String, isPaused: Bool, takesOver: Bool = false, _ request: ChangeRequest
  )
    async throws -> [String]
  {
    var (request, awaited) = (request, [String]())
    if request.message.isEmpty {
      let step = takesOver ? "force" : isPaused ? "begin" : "finish"
      request.message = "\(step) the switch of \(service) to \(target)"
    }
    try await session.change(request) { snapshot throws(AdminError) in
      var manifest = try SliceWork.manifest(slice, snapshot)
      let entry = SlicePrimary(service, in: target, isPaused: isPaused)
      manifest.traffic.set(entry)
      var plan = try SliceWork.plan(manifest, snapshot)
      guard var state = ClustersetView(snapshot.table).slices[slice]?.primaryState(of: service)
      else { return plan }
      state.wanted = entry
      awaited = state.awaited
      // Otherwise the name would open in the target later, at an unexpected time.
      guard isPaused || state.token?.holder == target else { throw moved }
      if takesOver {
        plan.slices[0].takeOver(
          service, for: target, after: state, now: session.now.milliseconds, in: snapshot.table)
      }
      return plan
    }
    return awaited
  }

  private var moved: AdminError {
    AdminError(
      .moved, "another change has moved the primary of \(service) meanwhile",
      fix: "See `starling log`, and run the command again.")
  }

  private func wait(in slice: String, until isDone: (PrimaryState) -> Bool) async throws
    -> (view: SliceView, isDone: Bool)
  {
    try await session.awaitSlice(slice, for: timeout) { view in
      let state = view.primaryState(of: service)
      guard state.wanted?.cluster == target else { throw moved }
      return isDone(state)
    }
  }
}

extension AdminSession {
  /// Reads a slice until it meets a condition, or the time is over.
  func awaitSlice(_ name: String, for timeout: Duration, until isDone: (SliceView) throws -> Bool)
    async throws -> (view: SliceView, isDone: Bool)
  {
    let end = ContinuousClock.now + timeout
    return try await withPeer { client in
      while true {
        let registers = try await client.get("/v1/registers", as: APIRegisters.self)
        let view =
          ClustersetView(RegisterSnapshot(registers).table).slices[name] ?? SliceView(name: name)
        if try isDone(view) { return (view, true) }
        guard ContinuousClock.now < end else { return (view, false) }
        try await Task.sleep(for: .milliseconds(300))
      }
    }
  }
}

extension SliceTraffic {
  /// Replaces the entry of a service in its place, or adds one.
  mutating func set(_ primary: SlicePrimary) {
    guard let index = primaries.firstIndex(where: { $0.service == primary.service }) else {
      return primaries.append(primary)
    }
    primaries[index] = primary
  }
}
