internal import API
internal import Base
internal import Glibc
internal import Host
internal import Identity
internal import POSIX
internal import PeerIO
internal import Replication
internal import Wire

/// Signed files, backups, versions.
extension AdminSession {
  /// Adds this key's signature to every changeset of a file.
  public func cosign(_ file: String, to target: String, isConfirmed: Bool) throws(AdminError) {
    let text = try TextFile.read(file)
    let changesets = try SignedChangesetFile.read(text, file: file)
    let genesis = try genesis()
    for changeset in changesets {
      guard SignedChangesetFile.isSigned(changeset) else {
        throw AdminError(
          .failed, "\(file): \(changeset.id.short) has an invalid signature",
          fix: "Do not sign it. Get the file again from its author.")
      }
      if let genesis, changeset.clusterSet != genesis.id {
        throw AdminError(
          .failed, "\(file): the change is for another ClusterSet (\(changeset.clusterSet.short))")
      }
      note(describe(changeset, genesis))
    }
    let key = try signingKey()
    for changeset in changesets
    where changeset.endorsements.contains(where: { $0.key == key.publicKey }) {
      throw AdminError(
        .failed, "\(file): the key \(key.publicKey.short) has already signed this change")
    }
    try confirm("Sign this?", isConfirmed: isConfirmed, allowsUnattended: true)
    let signed = try changesets.map { one throws(AdminError) in try one.endorsed(by: key.signer) }
    let comments = text.split(separator: "\n").filter { $0.hasPrefix("# ") }.map {
      String($0.dropFirst(2))
    }
    try write(signed, name: "cosigned", comments: comments, to: target)
    for changeset in signed {
      note("\(changeset.id.short) has \(changeset.endorsements.count) signatures")
    }
  }

  private func describe(_ changeset: Changeset, _ genesis: Genesis?) -> TerminalText {
    let shown = APIChangeset(changeset, state: .pending, bytes: changeset.body.count)
    let content = JSON(SignedContent.document(changeset)).yaml
    var lines: [TerminalText] = [
      errors(.strong, "changeset \(changeset.id.hex)"),
      "  made      \(shown.at) by \(changeset.author.hex)",
      "  under     \(changeset.under.hex)",
      "  scope     \(changeset.scope)",
      "  message   \(changeset.message)",
      "  does      \(ChangesetSummary.content(shown))",
    ]
    lines += content.split(separator: "\n").map { line -> TerminalText in
      "    \(lines: String(line))"
    }
    let names = changeset.endorsements.map { endorsement in
      let isRoot = genesis?.root.keys.contains(endorsement.key) ?? false
      let isNew = changeset.rootChange?.root.keys.contains(endorsement.key) ?? false
      return endorsement.key.short + (isNew ? " (new root)" : isRoot ? " (root)" : "")
    }
    lines.append("  signed by \(names.joined(separator: ", "))")
    return lines.joined(separator: "\n")
  }

  /// Sends the changesets of files.
  public func push(_ files: [String], wait: Duration?, _ format: OutputFormat) async throws {
    var changesets: [Changeset] = []
    for file in files {
      changesets += try SignedChangesetFile.read(try TextFile.read(file), file: file)
    }
    try await withPeer { client in
      let delivery = Delivery(self, wait: wait, showsProgress: !format.isStructured)
      let report = try await delivery.send(changesets, to: client)
      try print(report, format) {
        let results = report.results.map { result -> TerminalText in
          "changeset \(result.id?.short ?? "?") \(result.outcome.rawValue)\n"
        }
        return results.joined() + (report.progressLine.map { "\($0)\n" } ?? "")
      }
      try report.checkArrival()
    }
  }

  /// Writes a copy of the peer's store to a new file.
  ///
  /// - Returns: how many bytes were written.
  public func backup(to path: String) async throws -> Int {
    try await withPeer(silence: PeerClient.backupTimeout) { client in
      try await backup(to: path, client)
    }
  }

  private func backup(to path: String, _ client: PeerClient) async throws -> Int {
    try TextFile.checkIsNew(path)
    let temporary = "\(path).\(Sodium.randomBytes(6).hex).new"
    let file = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard file >= 0 else {
      throw AdminError(.failed, "\(path): cannot write the file: \(SystemError.last.reason)")
    }
    var total = 0
    do {
      defer { close(file) }
      try await client.backup { chunk in
        do throws(SystemError) {
          try Files.write(chunk, to: file, path)
        } catch {
          throw AdminError(.failed, "\(path): cannot write the file: \(error.reason)")
        }
        total += chunk.count
      }
      guard fsync(file) == 0, rename(temporary, path) == 0 else {
        throw AdminError(.failed, "\(path): cannot write the file: \(SystemError.last.reason)")
      }
    } catch {
      unlink(temporary)
      throw error
    }
    return total
  }

  public func restore(from backup: String, to dataDirectory: String) throws(AdminError) {
    guard access(backup, R_OK) == 0 else {
      throw AdminError(.failed, "\(backup): cannot read the backup: \(SystemError.last.reason)")
    }
    // The peer would take the backup's name, for which its key has no grant.
    if let own = BackupOwner(directory: dataDirectory), let other = BackupOwner(backup: backup),
      other != own
    {
      let place = other.sharesClusterSet(with: own) ? "" : " of another ClusterSet"
      throw AdminError(
        .failed,
        "\(backup) is a backup of \(other.cluster.printable())\(place), but \(dataDirectory) belongs to "
          + "\(own.cluster.printable()); nothing was changed",
        fix: "Restore this peer's own backup.")
    }
    try preview(["replace the store in \(dataDirectory) by \(backup)"]) {
      [["backup": .string(backup), "dataDir": .string(dataDirectory)]]
    }
    do throws(StorageError) {
      let kept = try ChangesetStore.restore(
        from: backup, to: dataDirectory, wallMilliseconds: now.milliseconds)
      if let kept {
        note(
          "This host now has the backup's exports and namespace. Those until now are in \(kept). "
            + "To keep them, rename that file to \(DataFiles.commandedServices) before the peer starts."
        )
      }
    } catch {
      throw AdminError.from(error)
    }
    if !["peer.key", DataFiles.identity].contains(where: { Files.exists("\(dataDirectory)/\($0)") })
    {
      note(
        "warning: \(dataDirectory) has no peer's key, and a backup has none either. "
          + "Check --data-dir, or copy the peer's identity.json there.")
    }
  }

  public func versions() async -> VersionReport {
    var report = VersionReport(starling: StarlingVersion.current)
    guard (try? reachablePeer()) != nil else { return report }
    let status = try? await withPeer { client in
      try await client.get("/v1/status", as: APIStatus.self)
    }
    report.peer = status?.version
    return report
  }
}

public struct VersionReport: Codable, Hashable, Sendable {
  public var starling: String
  /// The peer's version; absent if no peer could be reached.
  public var peer: String?

  public var text: TerminalText {
    "starling \(starling)\n" + (peer.map { "starlingd \($0) (the peer)\n" } ?? "")
  }
}
