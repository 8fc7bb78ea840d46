public import API
public import Base
internal import FoundationEssentials
internal import Identity
internal import POSIX
internal import Replication
internal import Wire

/// The arguments of `starling root rotate`.
public struct RootRotationRequest: Sendable {
  /// The file with this person's key of the new root; `nil`: beside the context.
  public var newKey: String?
  /// Public keys of the new root's other holders.
  public var otherKeys: [PublicKey]
  /// The file for this person's key of the root after the new one; `nil`: beside the context.
  public var nextKey: String?
  public var otherNextKeys: [PublicKey]
  /// How many keys of the root after the new one have to sign; `nil`: as many as of the new one.
  public var threshold: Int?
  /// The changesets to drop: IDs, or their first digits.
  public var dropped: [String]
  /// Drops changesets dated later, too.
  public var droppedSince: APITime?
  /// The age that `droppedSince` was computed from. Unlike that time, it is the same in a repeated command.
  public var droppedAgeMilliseconds: UInt64?
  public var message: String
  /// The file for the other holders' signatures; `nil`: the change is sent.
  public var out: String?
  public var wait: Duration?
  public var format: OutputFormat
  public var isConfirmed: Bool

  public init(
    newKey: String? = nil, otherKeys: [PublicKey] = [], nextKey: String? = nil,
    otherNextKeys: [PublicKey] = [], threshold: Int? = nil, dropped: [String] = [],
    droppedSince: APITime? = nil, droppedAgeMilliseconds: UInt64? = nil, message: String = "",
    out: String? = nil, wait: Duration? = nil,
    format: OutputFormat = .table, isConfirmed: Bool = false
  ) {
    self.newKey = newKey
    self.otherKeys = otherKeys
    self.nextKey = nextKey
    self.otherNextKeys = otherNextKeys
    self.threshold = threshold
    self.dropped = dropped
    self.droppedSince = droppedSince
    self.droppedAgeMilliseconds = droppedAgeMilliseconds
    self.message = message
    self.out = out
    self.wait = wait
    self.format = format
    self.isConfirmed = isConfirmed
  }

  /// The values of the options that shape the change, keyed by option. Those that were not given are empty.
  fileprivate var arguments: [String: String] {
    var all: [String: String] = [:]
    all["--root-key"] = otherKeys.map(\.hex).sorted().joined(separator: " ")
    all["--next-key"] = nextKey ?? ""
    all["--next-root-key"] = otherNextKeys.map(\.hex).sorted().joined(separator: " ")
    all["--threshold"] = threshold?.description ?? ""
    all["--drop"] = dropped.sorted().joined(separator: " ")
    all["--drop-since"] = droppedAgeMilliseconds?.description ?? ""
    all["--out"] = out ?? ""
    return all
  }
}

/// The record of a rotation that was sent, until the context has the new key.
private struct UnfinishedRotation: Codable, Sendable {
  var report: RootRotationReport
  var arguments: [String: String]
}

/// A new root version, as `-o json` shows it. Field names are stable.
public struct RootRotationReport: Codable, Hashable, Sendable {
  /// The ID of the root change, which is the new version.
  public var id: Digest
  public var version: Int
  public var rootKeys: [PublicKey]
  public var rootThreshold: Int
  public var kept: Int
  public var keyFile: String
  public var nextKeyFile: String
  /// The peer's results; empty if the change was written to a file.
  public var results: [APIPushResult]

  public var text: TerminalText {
    """
    version \(version) of the root is in effect (\(id.short)); \(kept) changesets stay
      root key       \(keyFile)
      next root key  \(nextKeyFile)
    \(NextRootKey.advice(nextKeyFile, holders: rootKeys.count))

    """
  }
}

extension AdminSession {
  /// Replaces the root keys: the present ones and those that they name as their successors sign.
  public func rotateRoot(_ request: RootRotationRequest) async throws {
    if let earlier = try await interruptedRotation(request) {
      try preview(["finish the interrupted rotation"]) { [] }
      note("continuing an interrupted run, which has replaced the root keys")
      let report = earlier.report
      let other = request.arguments.filter { earlier.arguments[$0.key] != $0.value }.keys.sorted()
      if other.isEmpty { return try await conclude(report, at: try peerAddress(), request) }
      let keyFile = try adopt(report.keyFile, version: report.version)
      try? Files.remove(rotationMark)
      note(NextRootKey.advice(report.nextKeyFile, holders: report.rootKeys.count))
      let names = other.joined(separator: ", ")
      throw AdminError(
        .failed,
        "the earlier rotation is in effect; these options differ from it and were not applied: \(names)",
        fix:
          "The context now signs with \(keyFile), of version \(report.version). Running this command again replaces the root once more."
      )
    }
    try await withPeer { client in
      // What was signed offline belongs to the present version.
      try await Delivery(self).flush(try await signingState(client).outbox, to: client)
      let present = try await rootVersion(client)
      let (newFile, root) = try newRoot(after: present, request)
      if request.out == nil {
        try Delivery.check(
          GrantChoice(grant: present.id, root: root.threshold > 1 ? root : present.root),
          how: "starling root rotate")
      }
      let list = try await keepList(present, request, client)
      try await LogCheck.require(list.items, with: client)
      let shown = list.table(now: now).text(wide: false, style: errors)
      note("signed under version \(present.number) of the root:\n\(shown)")
      try preview(["replace the root keys, keeping \(list.kept.count) changesets"]) {
        let keys = JSON.array(root.keys.map { .string($0.hex) })
        return [["rootKeys": keys, "rootThreshold": .integer(Int64(root.threshold))]]
      }
      try confirm(
        "Replace the root keys, keeping \(list.kept.count) changesets?",
        isConfirmed: request.isConfirmed)
      let nextFile = request.nextKey ?? standardRootKey(present.number + 2)
      let next = try ClusterSetMaker.nextRootKeys(
        try existingOrNewKey(nextFile), others: request.otherNextKeys, of: root,
        threshold: request.threshold ?? root.threshold)
      try NextRootKey.write(next, besides: nextFile)
      guard try await keepList(present, request, client) == list else {
        throw AdminError(
          .moved, "another change was signed under the root meanwhile; nothing was sent",
          fix: "Run the command again and check the new list.")
      }
      let changesets = try await sign(
        list, present: present, root: root, next: next, newFile, request, client)
      try await finish(
        changesets, present, root, newFile: newFile, nextFile: nextFile, request, client)
    }
  }

  private func rootVersion(_ client: PeerClient) async throws -> RootVersion {
    let genesis = try await genesis(client)
    let state = try await signingState(client)
    guard
      let grant = state.grants.first(where: { $0.rootKeys != nil && $0.state == .valid }),
      let keys = grant.rootKeys
    else {
      throw AdminError(.failed, "\(client.address) does not return the root that is in effect")
    }
    var next = genesis.nextRoot
    if grant.id != genesis.id {
      next = try await client.changeset(grant.id).0.rootChange?.nextRoot
    }
    let own = try signingKey().publicKey
    guard keys.contains(own) else {
      throw AdminError(
        .failed, "the key \(own.short) is not a key of the present root; nothing was signed",
        fix: "Name the file of the present root key with --key.")
    }
    return RootVersion(
      id: grant.id, number: state.chain(of: grant.id).count + 1,
      root: RootKeys(keys: keys, threshold: grant.rootThreshold ?? 1), nextRoot: next)
  }

  /// `root-2.key`: the key of version 2, which can replace version 1.
  func standardRootKey(_ version: Int) -> String { "\(context.folder)/root-\(version).key" }

  /// A file that is there stays as it is: its public half suffices.
  func existingOrNewKey(
    _ path: String, isEncrypted: Bool = true
  ) throws(AdminError) -> PublicKey {
    guard KeyName.isPath(path) else {
      throw .usage("\(path): a next root key has to be named by its file, such as its .pub file")
    }
    return Files.exists(path) || path.hasSuffix(".pub")
      ? try showKey(path).key : try makeKey(at: path, isEncrypted: isEncrypted).key
  }

  private func newRoot(
    after present: RootVersion, _ request: RootRotationRequest
  ) throws(AdminError) -> (file: String, root: RootKeys) {
    let file = request.newKey ?? standardRootKey(present.number + 1)
    guard present.nextRoot == nil || Files.exists(file) || !KeyName.isPath(file) else {
      throw .usage(
        "\(file): next root key not found; nothing was signed",
        fix: "Bring the file from its offline storage and name it with --new-key.")
    }
    let own = try existingOrNewKey(file)
    guard !present.root.keys.contains(own) else {
      throw .usage("\(file): this is a key of the present root; the new root needs new keys")
    }
    var others = request.otherKeys
    for list in [file, standardRootKey(present.number + 1)] where others.isEmpty {
      others = try NextRootKey.read(besides: list)
    }
    return (file, try present.successor(others + [own], threshold: request.threshold))
  }

  private func keepList(
    _ present: RootVersion, _ request: RootRotationRequest, _ client: PeerClient
  ) async throws -> RootKeepList {
    async let detail = client.get("/v1/grants/\(present.id.hex)", as: APIGrantDetail.self)
    async let registers = client.get("/v1/registers?scope=clusterset", as: APIRegisters.self)
    var list = RootKeepList(try await detail, registers: try await registers.registers)
    try list.drop(request.dropped, since: request.droppedSince)
    return list
  }

  /// The root change, last, behind what has to be written again for it.
  private func sign(
    _ list: RootKeepList, present: RootVersion, root: RootKeys, next: RootKeys, _ newFile: String,
    _ request: RootRotationRequest, _ client: PeerClient
  ) async throws -> [Changeset] {
    let state = try await signingState(client)
    var builder = try state.builder(
      GrantChoice(grant: present.id, root: present.root), signer: try signingKey().signer, now: now)
    let limit = RootKeepList.limit(present.root, root)
    let (writes, replaced) = list.rewrites(limit: limit)
    let rewritten = try builder.changesets(
      writes: writes, message: "root change: registers in fewer changesets", after: state.snapshot)
    let keep = (list.kept.filter { !replaced.contains($0) } + rewritten.map(\.id)).sorted()
    guard keep.count <= limit else {
      throw AdminError(
        .failed,
        "\(keep.count) grants and revocations would be kept, but a root change can keep only \(limit); "
          + "nothing was sent",
        fix: "Leave some out with --drop, and grant again under the new root what they granted.")
    }
    let change = try builder.changeset(
      rootChange: RootChange(root: root, keep: keep, nextRoot: next.commitment(.sodium)),
      message: request.message.isEmpty
        ? "version \(present.number + 1) of the root" : request.message,
      after: state.snapshot)
    return rewritten + [try change.endorsed(by: try unlock(newFile).signer)]
  }

  private func finish(
    _ changesets: [Changeset], _ present: RootVersion, _ root: RootKeys, newFile: String,
    nextFile: String, _ request: RootRotationRequest, _ client: PeerClient
  ) async throws {
    guard let change = changesets.last, let kept = change.rootChange?.keep.count else { return }
    var report = RootRotationReport(
      id: change.id, version: present.number + 1, rootKeys: root.keys,
      rootThreshold: root.threshold, kept: kept, keyFile: newFile, nextKeyFile: nextFile,
      results: [])
    if let out = request.out {
      try write(
        changesets, name: "root", comments: ["version \(report.version) of the root"], to: out)
      note(collectingHint(present, root, newFile: newFile, out))
      note(NextRootKey.advice(nextFile, holders: root.keys.count))
      return
    }
    // Clusters that can be reached have these before the root changes, and miss no register in between.
    for changeset in changesets.dropLast() {
      _ = try await Delivery(self, wait: .seconds(10)).send([changeset], to: client)
    }
    let unfinished = UnfinishedRotation(report: report, arguments: request.arguments)
    if let record = try? JSONEncoder().encode(unfinished) {
      try? TextFile.write([UInt8](record), to: rotationMark, replacing: true)
    }
    report.results = try await Delivery(self).send([change], to: client).results
    try await conclude(report, at: client.address, request)
  }

  /// The file with the record of a rotation. It exists from before the change is sent until the context has the new key.
  private var rotationMark: String { "\(context.folder)/rotation.unfinished" }

  /// Returns the record of a rotation that is in effect while the context still has the former key.
  private func interruptedRotation(_ request: RootRotationRequest) async throws
    -> UnfinishedRotation?
  {
    guard let bytes = try? TextFile.readBytes(rotationMark),
      let record = try? JSONDecoder().decode(UnfinishedRotation.self, from: Data(bytes))
    else { return nil }
    var report = record.report
    let own = try showKey(nil).key
    report.keyFile = request.newKey ?? report.keyFile
    guard !report.rootKeys.contains(own), let new = try? showKey(report.keyFile).key,
      report.rootKeys.contains(new)
    else { return nil }
    let grants: [APIGrant]
    do {
      let session = try self.session(signingWith: report.keyFile)
      grants = try await session.withPeer {
        try await $0.get("/v1/grants", as: APIGrants.self).grants
      }
    } catch let error as AdminError where error.message.hasPrefix("The key may not read") {
      return nil
    }
    let id = report.id
    guard grants.contains(where: { $0.id == id && $0.state == .valid }) else { return nil }
    return UnfinishedRotation(report: report, arguments: record.arguments)
  }

  /// After a rotation, the peer no longer answers requests that the former key signs.
  private func session(signingWith key: String) throws(AdminError) -> AdminSession {
    var options = options
    options.key = key
    return try AdminSession(options, environment: environment)
  }

  /// Takes the steps that follow the peer's acceptance of the new root.
  private func conclude(
    _ accepted: RootRotationReport, at address: PeerAddress, _ request: RootRotationRequest
  ) async throws {
    var report = accepted
    report.keyFile = try adopt(accepted.keyFile, version: accepted.version)
    try? Files.remove(rotationMark)
    var done = DeliveryReport(results: accepted.results)
    if let wait = request.wait {
      let delivery = Delivery(self, showsProgress: !request.format.isStructured)
      let session = try self.session(signingWith: report.keyFile)
      try await session.withPeer(at: address, silence: wait + .seconds(10)) {
        try await delivery.follow([accepted.id], for: wait, $0, &done)
      }
    }
    try print(report, request.format) {
      report.text + (done.progressLine.map { "\($0)\n" } ?? "")
    }
    try done.checkArrival()
  }

  /// Which signatures are missing before the change can be sent.
  private func collectingHint(
    _ present: RootVersion, _ root: RootKeys, newFile: String, _ out: String
  ) -> TerminalText {
    let file = out == "-" ? "FILE" : out
    return """
      signed with your present and your new root key, not sent
      missing signatures: \(present.root.threshold - 1) by present root keys, \
      \(root.threshold - 1) by new ones; each holder adds one with
        starling cosign \(file.shellWord) --key KEY-FILE
      then, to put the new root into effect:
        starling push \(file.shellWord)
        starling context set --key \(newFile.shellWord)
      """
  }

  /// From now on the context signs with the new root key. One from a removable disk is copied.
  private func adopt(_ file: String, version: Int) throws(AdminError) -> String {
    let own = standardRootKey(version)
    if !Files.exists(own), case .file = try KeyName(file) {
      try TextFile.makeDirectory(context.folder)
      try TextFile.write(
        try TextFile.readBytes(file, limit: KeyFile.maximumBytes, isSecret: true), to: own)
    }
    let key = try showKey(file).key
    let isCopy = Files.exists(own) ? try showKey(own).key == key : false
    var context = context
    context.key = Self.absolute(isCopy ? own : file)
    try context.save()
    return isCopy ? own : file
  }
}
