import API
import Admin
import Base
import Daemon
import Everyday
import Glibc
import POSIX
import Replication

/// `starling down`: takes this host out of its ClusterSet, and undoes `starling up`.
struct HostDown {
  let session: AdminSession
  let isConfirmed: Bool

  private static let patience: Duration = .seconds(10)

  func run() async throws {
    guard geteuid() == 0 else {
      throw AdminError(
        .failed, "`starling down` changes this host; nothing was changed", fix: "Use sudo.")
    }
    let (service, configuration) = (HostService(session: session), try HostConfiguration())
    let options = try configuration.options()
    let status = await service.status()
    let files = HostRemoval.dataFiles(options)
    let identity = HostRemoval.identity(options)
    guard
      status != nil || configuration.old != nil || !files.isEmpty
        || !HostResolver.changedFiles.isEmpty
    else {
      try session.preview([]) { [] }
      return session.print("this host is down already\n")
    }
    let isMember = status.map { $0.phase == .joined } ?? (identity != nil)
    let members = try? await session.withPeer {
      try await $0.get("/v1/members", as: [APIMember].self)
    }
    let hasOthers = members.map { $0.contains { !$0.isSelf } } ?? identity?.hasOthers ?? false
    let hasSibling = members?.contains { !$0.isSelf && $0.cluster == status?.cluster } == true
    let isAdmin =
      try (try? session.keyPath()) != nil
      && session.genesis()?.id == (status?.clusterSet?.id ?? identity?.clusterSet)
    let cluster = status?.cluster ?? identity?.cluster ?? ""
    let leaves = isMember && hasOthers && isAdmin && status != nil && !hasSibling

    var steps = leaves ? ["remove \(cluster) from its slices and the ClusterSet"] : []
    let isLast = isMember && !hasOthers
    if isLast { steps.append("end the ClusterSet, since this is its last peer") }
    steps += HostResolver.changedFiles.map { "restore \($0)" }
    steps.append("stop the peer, and delete its routes and packet rules")
    if !files.isEmpty {
      steps.append("delete the peer's key, state and exports in \(options.dataDir)")
    }
    if configuration.old != nil {
      steps.append("\(configuration.isGenerated ? "delete" : "rename") \(HostConfiguration.file)")
    }
    try session.preview(steps) { configuration.old == nil ? [] : [configuration.document] }
    for step in steps where !isConfirmed { session.note("this will \(step)") }
    try session.confirm("Take this host down?", isConfirmed: isConfirmed)
    if leaves { _ = try session.signingKey() }

    if status?.phase == .joined, hasOthers { await withdrawExports() }
    var hasLeft = !isMember || !hasOthers
    if leaves { hasLeft = await leave(cluster) }
    try await stop(service, isRunning: status != nil, options)
    try remove(configuration, options)
    if isAdmin, hasLeft, isMember { try session.forget(cluster) }
    if isAdmin, isLast, let path = try session.retireContext() {
      session.print("The ClusterSet has ended. Its context file is now \(path).\n")
    }
    session.print("this host is down\n")
    if isAdmin { session.print("The admin's keys stay in \(session.context.folder).\n") }
    if isAdmin,
      let other = members?.first(where: { !$0.isSelf && $0.state == .alive })?.addresses.first
    {
      let host = other[..<(other.lastIndex(of: ":") ?? other.endIndex)]
      session.print(
        "To manage the other clusters from here, run this, and give later commands the same --peer:\n  starling trust context pin --peer \("https://\(host):7443".shellWord)\n"
      )
    }
    guard !hasLeft else { return }
    let command =
      hasSibling
      ? "revoke \(status?.key.short ?? "KEY") --keep none" : "delete cluster \(cluster) --force"
    session.print(
      "The other clusters still list it. With an admin's key, run:\n  starling \(command)\n")
    guard members == nil else { return }
    session.print(
      """
      The peer was stopped, so give that command the --peer of another cluster. If \(cluster) has a second host, \
      keep the cluster, and revoke only this peer with `starling trust revoke`.

      """)
  }

  /// Lets the callers move to other exporters before the tunnels end.
  private func withdrawExports() async {
    let entries = try? await session.withPeer { try await $0.host().commanded["services"]?.list }
    guard let entries, !entries.isEmpty else { return }
    try? await session.withPeer { client in
      for entry in entries {
        let name = "\(entry["namespace"]?.string ?? "")/\(entry["name"]?.string ?? "")"
        try await client.change(host: APIHostChange(unexport: name))
      }
    }
    // The default TTL of a name is a second or two.
    try? await Task.sleep(for: .seconds(3))
  }

  /// Returns false if the other clusters may not have got the removal.
  private func leave(_ cluster: String) async -> Bool {
    do {
      _ = try await session.leaveSlices(cluster, at: .local, wait: Self.patience)
      let before = try await answering()
      try await session.removeMember(cluster, at: .local)
      // A peer that has the removal stops answering this one, and passes it on.
      let end = ContinuousClock.now + Self.patience
      while try await answering().isSuperset(of: before) {
        guard ContinuousClock.now < end else { return false }
        try await Task.sleep(for: .milliseconds(100))
      }
      return true
    } catch {
      session.note("warning: \(AdminError.from(error).message)")
      return false
    }
  }

  private func answering() async throws -> Set<String> {
    let members = try await session.withPeer {
      try await $0.get("/v1/members", as: [APIMember].self)
    }
    return Set(members.filter { !$0.isSelf && $0.state == .alive }.map(\.cluster))
  }

  private func stop(_ service: HostService, isRunning: Bool, _ options: DaemonConfiguration)
    async throws
  {
    try await HostResolver.restore()
    // Also if it does not answer: systemd may be about to start it again.
    do throws(AdminError) {
      try await service.control("stop")
    } catch {
      if isRunning { throw error }
    }
    _ = try await HostRemoval.run(options)
  }

  private func remove(_ configuration: HostConfiguration, _ options: DaemonConfiguration) throws {
    try HostRemoval.deleteData(options)
    guard configuration.old != nil else { return }
    if configuration.isGenerated {
      try Files.remove(HostConfiguration.file)
      rmdir(HostConfiguration.directory)
    } else if let kept = try HostRemoval.setAside(HostConfiguration.file) {
      session.print("Your configuration is now \(kept).\n")
    }
  }
}
