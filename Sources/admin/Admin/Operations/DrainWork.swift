internal import API
internal import Base
internal import Identity
internal import Replication
public import Slices

extension AdminSession {
  /// Takes a cluster's endpoints out of use everywhere, or puts them back. Open connections go on until the deadline.
  public func drain(
    cluster: String, _ isDrained: Bool, _ times: DrainTimes = DrainTimes(period: .zero),
    _ request: ChangeRequest
  ) async throws {
    var (end, resets) = (UInt64(0), Range<UInt64>?.none)
    try await changeAdmission("\(isDrained ? "drain" : "undrain") cluster \(cluster)", request) {
      snapshot, client in
      // The warnings are advice, and a drain is often urgent: it goes on without the list.
      let members = (try? await client.get("/v1/members", as: [APIMember].self)) ?? []
      let heard = members.filter { $0.state != .dead && $0.state != .left }
      let down = Set(members.map(\.cluster)).subtracting(heard.map(\.cluster))
      func plan() throws -> DrainPlan {
        let time = now.milliseconds
        var plan = try DrainPlan(
          cluster, isDrained, snapshot, period: time..<time + UInt64(times.period.milliseconds),
          down: down)
        resets = times.resets(after: max(time, plan.endMilliseconds))
        if let resets { try plan.reset(during: resets, snapshot) }
        return plan
      }
      var chosen = try plan()
      if chosen.write == nil {
        note("cluster \(cluster) is already \(isDrained ? "drained" : "in use")")
      } else {
        if !request.format.isStructured { print(chosen.text(style: output)) }
        if options.preview == nil { _ = try keyPath() }
        try confirm(
          "Sign and send this?", isConfirmed: request.isConfirmed, isOptional: !isDrained,
          allowsUnattended: true)
        // The period starts after the answer.
        chosen = try plan()
      }
      for slice in isDrained ? [] : ClustersetView(snapshot.table).slices(of: cluster) {
        for service in slice.drains.filter({ $0.value[cluster] != nil }).keys.sorted().prefix(16) {
          note("\(service) stays drained; run: starling undrain \(cluster) --service \(service)")
        }
      }
      end = chosen.endMilliseconds
      return chosen.write
    }
    let start = now.milliseconds
    if end > start { note("the last endpoints leave in \((end - start + 999) / 1000) s") }
    guard isDrained, request.wait != nil else { return }
    try await followDrain(of: cluster, service: nil, end: max(start, end), resets: resets, request)
  }

  /// Sets labels of a cluster; an empty value removes one.
  public func label(cluster: String, _ labels: [String: String], _ request: ChangeRequest)
    async throws
  {
    try ArgumentRules.check(labels: labels.filter { !$0.value.isEmpty })
    try await changeAdmission("label cluster \(cluster)", request) { snapshot, _ in
      var fields = try snapshot.admission(of: cluster)
      var all = try ClusterAdmission(.map(fields: fields)).labels
      // An invalid label that an earlier release stored can be removed.
      try ArgumentRules.check(labels: labels.filter { all[$0.key] == nil })
      for (name, value) in labels { all[name] = value.isEmpty ? nil : value }
      fields["labels"] = .map(fields: all.mapValues { .string($0) })
      _ = try ClusterAdmission(.map(fields: fields))
      return RegisterWrite(path: SlicePath.cluster(cluster).text, value: .map(fields: fields))
    }
  }

  private func changeAdmission(
    _ message: String, _ request: ChangeRequest,
    _ plan: (RegisterSnapshot, PeerClient) async throws -> RegisterWrite?
  ) async throws {
    try await withPeer { client in
      let state = try await signingState(client)
      let planned = try await plan(state.snapshot, client)
      try preview(planned == nil ? [] : [message], writes: planned.map { [$0] } ?? [])
      guard let write = planned else { return }
      let key = try signingKey()
      let choice = try state.choice(
        for: key.publicKey, needs: [.hold(.admit)], under: request.under, now: now)
      try Delivery.check(choice)
      var builder = try state.builder(choice, signer: key.signer, now: now)
      let changeset = try builder.changeset(
        writes: [write], message: request.message.isEmpty ? message : request.message,
        after: state.snapshot)
      let delivery = Delivery(
        self, wait: request.wait, showsProgress: !request.format.isStructured)
      let report = try await delivery.send([changeset], outbox: state.outbox, to: client)
      try print(report, request.format) {
        "\(report.progressLine ?? "changeset \(changeset.id.short) accepted")\n"
      }
      await sealUsedTokens(state, client)
      try report.checkArrival()
    }
  }
}

extension RegisterSnapshot {
  /// The fields of `cluster/<c>`, with those of later releases.
  fileprivate func admission(of cluster: String) throws(AdminError) -> [String: Value] {
    guard let value = table.value(SlicePath.cluster(cluster).text) else {
      throw .usage("cluster \"\(cluster)\" not found", fix: "See `starling get clusters`.")
    }
    return Dictionary((value.fields ?? []).map { ($0.name, $0.value) }, uniquingKeysWith: { $1 })
  }
}

/// The one register that drains a cluster; what else it says stays.
public struct DrainPlan: Hashable, Sendable {
  public var cluster: String
  public var isDrained: Bool
  /// The write to send; `nil` if the state is already as requested.
  public var write: RegisterWrite?
  /// Names that lose their last endpoints, ascending.
  public var orphans: [String]
  /// The services with a moving spread in their namespace. The state does not say which Deployment serves a name.
  private var awaitingReplicas: Set<String> = []
  /// The other members of the cluster's slices that are down, ascending. Their endpoints and room do not count.
  private var absent: [String] = []
  /// The warnings about outside clients that the drain does not move.
  private var stranded: [String] = []
  /// The warnings about clients whose policy has no other cluster, and about those that stay with the cluster's Pods.
  private var unmoved: [String] = []
  /// The spreads with replicas in the cluster, ascending.
  public var spreads: [SpreadDrain] = []
  /// The end of the drain, in milliseconds since 1970; 0: at once.
  public var endMilliseconds: UInt64

  public init(
    _ cluster: String, _ isDrained: Bool, _ snapshot: RegisterSnapshot,
    period: Range<UInt64> = 0..<0, down: Set<String> = []
  ) throws(AdminError) {
    self.cluster = cluster
    self.isDrained = isDrained
    orphans = []
    var fields = try snapshot.admission(of: cluster)
    let old = (try? ClusterAdmission(.map(fields: fields))) ?? ClusterAdmission()
    endMilliseconds = old.isDrained ? old.drainPeriod?.upperBound ?? 0 : 0
    // A second drain can only shorten the first.
    guard old.isDrained != isDrained || period.upperBound < endMilliseconds else { return }
    let isGradual = isDrained && !period.isEmpty
    let start =
      old.isDrained ? min(old.drainPeriod?.lowerBound ?? 0, period.lowerBound) : period.lowerBound
    endMilliseconds = isGradual ? period.upperBound : 0
    fields["drained"] = isDrained ? .bool(true) : nil
    fields["drainStart"] = isGradual ? .integer(Int64(clamping: start)) : nil
    fields["drainEnd"] = isGradual ? .integer(Int64(clamping: endMilliseconds)) : nil
    // A release that does not know these fields leaves them behind when it ends a drain.
    if !isDrained || !old.isDrained { (fields["resetStart"], fields["resetEnd"]) = (nil, nil) }
    write = RegisterWrite(path: SlicePath.cluster(cluster).text, value: .map(fields: fields))
    guard isDrained else { return }
    let view = ClustersetView(snapshot.table)
    let others = view.slices(of: cluster).flatMap { $0.members.map(\.cluster) }
    absent = down.intersection(others).subtracting(view.drained.union([cluster])).sorted()
    orphans = Self.orphans(cluster, view, down: down)
    spreads = SpreadDrain.all(of: cluster, view, in: snapshot.table, down: down)
    for slice in view.slices(of: cluster) {
      stranded += slice.exports.filter {
        $0.cluster == cluster && $0.strandsOutsideClients(under: slice.traffic)
      }.map(\.strandingWarning)
      unmoved += slice.services.flatMap { warnings(about: $0, in: slice, view, down: down) }
      let moving = spreads.filter { $0.slice == slice.name && $0.isMoving }
      let namespaces = Set(moving.map(\.deployment.namespace))
      awaitingReplicas.formUnion(
        slice.services.filter { namespaces.contains($0.service.namespace) }
          .map { "\(slice.name)/\($0.service)" })
    }
  }

  /// Adds the order to reset the connections that remain, also to an earlier drain.
  mutating func reset(during period: Range<UInt64>, _ snapshot: RegisterSnapshot) throws(AdminError)
  {
    var fields = try snapshot.admission(of: cluster)
    if let planned = write?.value?.fields {
      fields = Dictionary(planned.map { ($0.name, $0.value) }) { $1 }
    }
    fields["resetStart"] = .integer(Int64(clamping: period.lowerBound))
    fields["resetEnd"] = .integer(Int64(clamping: period.upperBound))
    write = RegisterWrite(path: SlicePath.cluster(cluster).text, value: .map(fields: fields))
    unmoved.insert(
      contentsOf: ["other clusters reset the connections that are open at the deadline"]
        + snapshot.warnings(
          on: ClustersetView(snapshot.table).slices(of: cluster), without: .connectionResets,
          "resets no connections"), at: 0)
  }

  private func warnings(
    about service: ServiceImport, in slice: SliceView, _ view: ClustersetView, down: Set<String>
  ) -> [String] {
    guard let export = service.export(of: cluster), export.endpoints.contains(where: \.ready) else {
      return []
    }
    let name = "\(slice.name)/\(service.service)"
    let staying = export.obstacle.map { [$0.warning(about: service.service, in: cluster)] } ?? []
    guard !orphans.contains(name), slice.traffic.policy(for: service) != nil else { return staying }
    let members = slice.members.filter { $0.isActive && !$0.namespaces.isEmpty }.map(\.cluster)
    let cut = members.filter { client in
      var state = Reachability(
        local: client, reachable: Set(service.clusters).subtracting(down),
        drained: view.drained.subtracting([cluster]))
      (state.zone, state.region) = view.neighbourhood(of: client)
      guard !EndpointSelection(service, in: slice, reachability: state).shares.isEmpty else {
        return false
      }
      state.drained.insert(cluster)
      return EndpointSelection(service, in: slice, reachability: state).shares.isEmpty
    }
    guard !cut.isEmpty else { return staying }
    let clients = cut.prefix(Self.shownOrphans).joined(separator: ", ")
    return [
      "\(name) has no other cluster in its traffic policy: it will stop answering the clients in \(clients)"
    ] + staying
  }

  /// Services of which no other cluster in use has a ready endpoint that answers.
  private static func orphans(_ cluster: String, _ view: ClustersetView, down: Set<String>)
    -> [String]
  {
    let out = view.drained.union(down).union([cluster])
    return view.slices.values.flatMap { slice in
      slice.services.filter { service in
        let serving = service.exports.filter {
          $0.endpoints.contains { $0.ready && !$0.isTerminating }
        }
        return serving.contains { $0.cluster == cluster }
          && serving.allSatisfy { export in
            out.contains(export.cluster)
              || export.endpoints.allSatisfy { !$0.ready || $0.health == .failing }
          }
      }.map { "\(slice.name)/\($0.service)" }
    }.sorted()
  }

  static let shownOrphans = 16

  public func text(style: TextStyle) -> TerminalText {
    let state = isDrained ? "drained" : "no longer drained"
    var out: TerminalText =
      write == nil ? "" : "\(style(.warning, "~ cluster/\(cluster): \(state)"))\n"
    if !absent.isEmpty {
      let names = absent.prefix(Self.shownOrphans).joined(separator: ", ")
      out += "\(style(.warning, "! clusters that are down, and may not take over: \(names)"))\n"
    }
    for name in orphans.prefix(Self.shownOrphans) {
      let unless = awaitingReplicas.contains(name) ? ", unless a spread starts one in time" : ""
      let line = style(
        .warning, "! \(name) has no endpoint in another cluster: it will stop answering\(unless)")
      out += "\(line)\n"
    }
    if orphans.count > Self.shownOrphans {
      out += "\(style(.warning, "! and \(orphans.count - Self.shownOrphans) more"))\n"
    }
    for warning in stranded.prefix(Self.shownOrphans) + unmoved.prefix(Self.shownOrphans) {
      out += "\(style(.warning, "! \(warning)"))\n"
    }
    if unmoved.count > Self.shownOrphans {
      out += "\(style(.warning, "! and \(unmoved.count - Self.shownOrphans) more"))\n"
    }
    for shortage in spreads.compactMap(\.shortage).prefix(Self.shownOrphans) {
      out += "\(style(.warning, "! \(shortage); the rest stay in \(cluster), without traffic"))\n"
    }
    if case let moving = spreads.filter(\.isMoving), !moving.isEmpty {
      let names = moving.prefix(Self.shownOrphans).map { "\($0.deployment)" }.joined(
        separator: ", ")
      out +=
        "! replicas of \(names) start elsewhere now; choose --over longer than their start takes\n"
    }
    return out
  }
}
