internal import API
public import Base
internal import Identity
internal import Planning
public import Replication
internal import Slices
internal import Synchronization

/// How a command that changes slices goes about it.
public struct ChangeRequest: Hashable, Sendable {
  public enum Destination: Hashable, Sendable {
    case peer
    /// Signed and written, not sent; `-` is standard output.
    case file(String)
  }

  public var destination: Destination
  /// The reason for the change, for `starling log`; empty: a summary of the change.
  public var message: String
  /// The grant to sign under; `nil`: the least powerful one that suffices.
  public var under: Digest?
  public var wait: Duration?
  public var format: OutputFormat
  /// Asks nothing.
  public var isConfirmed: Bool
  /// Whether the change needs `isConfirmed` if no terminal is available, because the change deletes.
  public var needsConfirmation = false
  /// Fails if another admin changed the registers meanwhile.
  public var ifUnchanged: Bool
  /// The bases that the manifests were made from, by slice.
  public var bases: [String: String]

  public init(
    destination: Destination = .peer, message: String = "", under: Digest? = nil,
    wait: Duration? = nil, format: OutputFormat = .table, isConfirmed: Bool = false,
    ifUnchanged: Bool = false, bases: [String: String] = [:]
  ) {
    self.destination = destination
    self.message = message
    self.under = under
    self.wait = wait
    self.format = format
    self.isConfirmed = isConfirmed
    self.ifUnchanged = ifUnchanged
    self.bases = bases
  }
}

extension AdminSession {
  /// Plans, shows, asks, signs, sends and follows one change.
  ///
  /// - Parameters:
  ///   - declares: whether the admin takes an unchanged slice over from the Slice objects that own it.
  ///   - prepare: runs after the confirmation and before the change is sent, also if nothing has to be sent.
  ///   - plan: pure; called again before anything is signed, on the newest state.
  public func change(
    _ request: ChangeRequest, declares: Bool = false, prepare: (() async throws -> Void)? = nil,
    plan: (RegisterSnapshot) throws(AdminError) -> ChangePlan
  ) async throws {
    try await withPeer { client in
      if request.destination == .peer, options.preview == nil {
        try await admitFirstPeer(client, awaitsOthers: request.wait != nil)
      }
      var state = try await signingState(client)
      var shown = try plan(state.snapshot)
      if declares, options.preview == nil { declare(&shown, state, request) }
      if request.ifUnchanged { try shown.check(unchanged: request.bases) }
      shown = await client.assess(shown, on: state.snapshot)
      try preview(shown, on: state.snapshot)
      if !request.format.isStructured { show(shown, request) }
      guard !shown.isEmpty else {
        try await prepare?()
        try await Delivery(self).flush(state.outbox, to: client)
        return try await followEarlier(shown, state, request, client)
      }
      _ = try keyPath()
      let asked = try confirm(
        "Sign and send this?", isConfirmed: request.isConfirmed,
        isOptional: !request.needsConfirmation
          && !(request.destination == .peer && shown.endsTraffic),
        allowsUnattended: !request.needsConfirmation)
      let key = try signingKey()
      if asked || request.ifUnchanged {
        state = try await signingState(client)
        guard try plan(state.snapshot).bases == shown.bases else {
          throw AdminError(
            .moved, "another admin changed it meanwhile; nothing was sent",
            fix: "Run the command again and check the new plan.")
        }
      }
      var current = try plan(state.snapshot)
      if declares { declare(&current, state, request) }
      current.trafficLoss = shown.trafficLoss
      let choice = try state.choice(
        for: key.publicKey, needs: current.needs, under: request.under, now: now)
      let changesets = try sign(current, state, choice, key.signer, request)
      if case .file(let path) = request.destination {
        try write(changesets, current, to: path, choice)
        return
      }
      try Delivery.check(choice)
      try await prepare?()
      let delivery = Delivery(
        self, wait: request.wait, showsProgress: !request.format.isStructured)
      var done = try await delivery.send(
        changesets, outbox: state.outbox, to: client, plan: current)
      if let wait = request.wait, !current.gone.isEmpty {
        try await delivery.follow(state.changesets(of: current.gone), for: wait, client, &done)
      }
      try report(done, request)
      await sealUsedTokens(state, client)
      try done.checkArrival()
      if request.ifUnchanged { try await checkNoRival(of: current, client) }
    }
  }

  /// A slice without changes needs neither a key nor a right, so their lack is only a note.
  private func declare(_ plan: inout ChangePlan, _ state: SigningState, _ request: ChangeRequest) {
    var declared = plan.slices
    SlicePlan.declare(&declared, in: state.snapshot.table)
    guard declared != plan.slices else { return }
    let key = try? signingKey().publicKey
    for (index, slice) in declared.enumerated() where slice != plan.slices[index] {
      let needs = plan.needs + [.hold(.slice(slice.slice))]
      if let key,
        let choice = try? state.choice(for: key, needs: needs, under: request.under, now: now),
        choice.threshold <= 1 || request.destination != .peer
      {
        plan.slices[index] = slice
      } else {
        plan.slices[index].notes.append(
          "the slice still goes with its Slice object, because this command cannot sign it")
      }
    }
  }

  /// Reports a plan without changes. With `--wait` it first waits for the last change of each slice: a repeated command
  /// must not succeed while the first one's change is not in force.
  private func followEarlier(
    _ plan: ChangePlan, _ state: SigningState, _ request: ChangeRequest, _ client: PeerClient
  ) async throws {
    var done = DeliveryReport(plan: plan)
    if let wait = request.wait, request.destination == .peer {
      let names = Set(plan.slices.map(\.slice))
      let slices = try await client.get("/v1/slices", as: [APISlice].self)
      var last = Set(slices.filter { names.contains($0.name) }.compactMap(\.changeset))
      last.formUnion(state.changesets(of: plan.gone))
      try await Delivery(self, wait: wait, showsProgress: !request.format.isStructured)
        .follow(last.sorted(), for: wait, client, &done)
    }
    try report(done, request)
    try done.checkArrival()
  }

  private func sign(
    _ plan: ChangePlan, _ state: SigningState, _ choice: GrantChoice, _ signer: any AdminSigner,
    _ request: ChangeRequest
  ) throws(AdminError) -> [Changeset] {
    var builder = try state.builder(choice, signer: signer, now: now)
    let changed = plan.slices.filter { !$0.isEmpty }
    let standard = changed.map { "slice \($0.slice): \($0.summary)" }.joined(separator: "; ")
    let changesets = try builder.changesets(
      writes: plan.writes, message: request.message.isEmpty ? standard : request.message,
      after: state.snapshot)
    if changesets.count > 1 {
      note(
        "the change is too large for one changeset: \(changesets.count) are applied in order")
    }
    return changesets
  }

  private func write(
    _ changesets: [Changeset], _ plan: ChangePlan, to path: String, _ choice: GrantChoice
  ) throws(AdminError) {
    let name = plan.slices.first { !$0.isEmpty }?.slice ?? "change"
    try write(changesets, name: name, comments: plan.changes.flatMap(\.lines), to: path)
    note(signingHint(choice, path))
  }

  private func show(_ plan: ChangePlan, _ request: ChangeRequest) {
    // Standard output is the signed file's.
    if request.destination == .file("-") {
      note(plan.text(style: errors))
    } else {
      print(plan.text(style: output))
    }
  }

  func report(_ done: DeliveryReport, _ request: ChangeRequest) throws(AdminError) {
    if request.format.isStructured {
      let document = try request.format.text(done)
      print("\(lines: document)")
    } else if let line = done.progressLine {
      print("\(line)\n")
    } else if let id = done.results.first?.id {
      print("changeset \(id.short) accepted\n")
    }
  }

  /// Whether a rival write met this one on its way: both are kept, and that is no "unchanged".
  private func checkNoRival(of plan: ChangePlan, _ client: PeerClient) async throws {
    let registers = try await client.get(
      "/v1/registers?scope=clusterset&prefix=slice/", as: APIRegisters.self)
    let written = Set(plan.writes.map(\.path))
    let rivals = registers.registers.filter { $0.isConflict && written.contains($0.path) }
    guard let first = rivals.first else { return }
    throw AdminError(
      .moved, "another admin changed \(first.path) at the same time: both values are kept",
      fix: "See `starling conflicts`; the next change of it resolves the conflict.")
  }
}

// MARK: - Pieces that other commands share

extension AdminSession {
  /// Asks at the terminal. Without one: goes on where that `isOptional`, else wants `--yes`.
  ///
  /// - Parameter allowsUnattended: release 0.1.0 went on here without a terminal, and `STARLING_UNATTENDED=1` still does.
  /// - Returns: whether the user was asked.
  @discardableResult
  public func confirm(
    _ question: String, isConfirmed: Bool, isOptional: Bool = false, allowsUnattended: Bool = false
  ) throws(AdminError) -> Bool {
    if isConfirmed || options.preview != nil { return false }
    guard Terminal.isTerminal(.error), Terminal.isTerminal(.output) else {
      if isOptional { return false }
      if allowsUnattended, ["1", "true"].contains(environment["STARLING_UNATTENDED"] ?? "") {
        return false
      }
      let fix: TerminalText =
        allowsUnattended
        ? "Use --yes. For a script that was written for release 0.1.0, set STARLING_UNATTENDED=1."
        : "Use --yes."
      throw .usage("the command needs a confirmation; nothing was sent", fix: fix)
    }
    let answer = Terminal.ask("\(question) [y/N] ", echo: true) ?? ""
    guard ["y", "yes"].contains(answer.lowercased()) else {
      throw AdminError(.failed, "not confirmed; nothing was sent")
    }
    return true
  }

  /// Signed changesets as documents in one file.
  public func write(
    _ changesets: [Changeset], name: String, comments: [String], to path: String
  ) throws(AdminError) {
    try preview(changesets)
    let text = changesets.map { changeset in
      SignedChangesetFile.text(changeset, name: name, comments: comments)
    }.joined(separator: "---\n")
    if path == "-" {
      print("\(lines: text)")
    } else {
      try TextFile.write(Array(text.utf8), to: path, replacing: true)
    }
  }

  public func signingHint(_ choice: GrantChoice, _ path: String) -> TerminalText {
    let file = path == "-" ? "FILE" : path
    return choice.threshold > 1
      ? "signed by 1 of the \(choice.threshold) root keys it needs; next: starling cosign \(file.shellWord)"
      : "signed, not sent; next: starling push \(file.shellWord)"
  }

  public func print(_ text: TerminalText) {
    let isCaptured = captured.withLock { captured in
      captured? += text
      return captured != nil
    }
    // The manifest has standard output to itself.
    if !isCaptured { Terminal.write(text, to: options.preview == .manifest ? .error : .output) }
  }

  /// A list or an object in the format that was asked for.
  public func print(
    _ value: some Encodable, _ format: OutputFormat, table: () -> Table
  ) throws(AdminError) {
    let width = format == .table && Terminal.isTerminal(.output) ? Terminal.columns : nil
    try print(value, format) { table().text(wide: format == .wide, style: output, width: width) }
  }

  public func print(
    _ value: some Encodable, _ format: OutputFormat, text: () -> TerminalText
  ) throws(AdminError) {
    guard format.isStructured else { return print(text()) }
    let document = try format.text(value)
    print("\(lines: document)")
  }
}
