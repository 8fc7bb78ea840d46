internal import Admin
package import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Foundation
internal import Host
internal import POSIX
internal import Slices

/// Lets a host's own programs find the names of slices. `deploy/debian/postrm` takes both kinds of change back.
package struct HostResolver: Sendable {
  private let servers: [IPEndpoint]
  private let zones: [String]

  private static let mark = ResolvConfEdit.mark
  private static let list = "/etc/resolv.conf"
  private static let dropIn = "/etc/systemd/resolved.conf.d/starling.conf"
  private static let byHand: TerminalText =
    "Run the same command with --no-resolver, or `setup` without --resolver, and let your resolver forward the zones: see docs/reference/dns.md#resolvers."

  /// - Parameter zones: those of the ClusterSet; empty if they are not known yet.
  package init(servers: [IPEndpoint], zones: [String]) {
    let all = servers.map {
      $0.address.value == 0 ? IPEndpoint(IPAddress(v4: 0x7f00_0001), port: $0.port) : $0
    }
    self.servers = all.filter(\.address.isLoopback) + all.filter { !$0.address.isLoopback }
    self.zones = (zones.isEmpty ? ["slice.local"] : zones) + [NameRules.clustersetZone]
  }

  /// The address at which the host's programs ask the peer.
  package var server: IPEndpoint? { servers.first }

  /// The file that `forwardZones` changes.
  package static var file: String { usesResolved ? dropIn : list }

  /// systemd-resolved can also write a list of its servers for programs (systemd-resolved(8), "/etc/resolv.conf").
  private static var usesResolved: Bool {
    SystemResolver.setup.usesResolved
      || URL(filePath: list).resolvingSymlinksInPath().path.hasPrefix("/run/systemd/resolve/")
  }

  /// Throws if `forwardZones` cannot work on this host, and changes nothing.
  @discardableResult
  package func check() async throws -> IPEndpoint {
    guard let server else {
      throw AdminError(
        .failed, "the peer has no DNS server",
        fix: "Run the same command with --dns-listen 127.0.0.1:53.")
    }
    if Self.usesResolved {
      if !Self.hasOwnDropIn { try await checkLinksHaveServers(beside: server) }
    } else if server.port != 53 {
      throw AdminError(
        .failed, "\(Self.list) cannot name the peer's port \(server.port)", fix: Self.byHand)
    }
    return server
  }

  private static var hasOwnDropIn: Bool {
    Files.exists(dropIn) && (try? TextFile.read(dropIn))?.hasPrefix(mark) != true
  }

  /// Returns a sentence about the result.
  package func forwardZones() async throws -> String {
    let server = try await check()
    do {
      let result = Self.usesResolved ? try await configureResolved(server) : try putFirst(server)
      if Files.exists(Files.directory(of: SystemResolver.intentFile)) {
        try Files.replace(SystemResolver.intentFile, with: [])
      }
      return result
    } catch let error as AdminError {
      throw error
    } catch {
      throw AdminError(
        .failed, "cannot change the resolver: \(lines: "\(error)")", fix: "Use sudo.")
    }
  }

  /// A domain with `~` only routes queries (resolved.conf(5)). Without one, none below `.local` reaches a server.
  private func configureResolved(_ server: IPEndpoint) async throws -> String {
    let text = """
      \(Self.mark)
      [Resolve]
      DNS=\(server)
      Domains=\(zones.map { "~\($0)" }.joined(separator: " "))

      """
    guard !Self.hasOwnDropIn else { return "\(Self.dropIn) is yours, and stays as it is" }
    let folder = Files.directory(of: Self.dropIn)
    if !Files.exists(folder) {
      try Files.makeDirectory(folder)
      try Files.share(folder)
    }
    try Files.replace(Self.dropIn, with: Array(text.utf8))
    try Files.share(Self.dropIn)
    try await CommandRunner.run("systemctl", ["restart", "systemd-resolved"])
    return
      "systemd-resolved forwards \(zones.joined(separator: " and ")) to the peer, by \(Self.dropIn)"
  }

  /// `DNS=` adds to the global servers, which all have to know the same names, and it turns off the servers of `resolv.conf`
  /// and `FallbackDNS=` (resolved.conf(5)). So other names have to be the business of a link's servers.
  private func checkLinksHaveServers(beside server: IPEndpoint) async throws {
    // The lines are `Global: 1.1.1.1` and `Link 2 (eth0): 10.0.0.2` (`status_print_strv_ifindex` in resolvectl.c).
    let lines = ((try? await CommandRunner.run("resolvectl", ["dns"])) ?? "").split(separator: "\n")
    func servers(_ start: String) -> [Substring] {
      lines.filter { $0.hasPrefix(start) }.flatMap {
        $0.drop { $0 != ":" }.dropFirst().split(separator: " ")
      }
    }
    let earlier = ((try? TextFile.read(Self.dropIn)) ?? "").split(separator: "\n")
      .compactMap { $0.hasPrefix("DNS=") ? IPEndpoint(String($0.dropFirst(4))) : nil }
    let own = ([server] + earlier).flatMap { ["\($0)", "\($0.address)"] }
    guard !servers("Link ").isEmpty, servers("Global").allSatisfy({ own.contains(String($0)) })
    else {
      throw AdminError(
        .failed,
        "systemd-resolved has global DNS servers, or none on a link, so other names could fail; nothing was changed",
        fix:
          "Give a link your DNS servers instead; `resolvectl dns` shows them. Or run the same command with --no-resolver. See docs/reference/dns.md#systemd-resolved."
      )
    }
  }

  /// The peer forwards other names to the other servers. While it is stopped, programs go on to those at once.
  private func putFirst(_ server: IPEndpoint) throws -> String {
    let old = try Self.readList()
    let isAdmins = SystemResolver.setup.servers.first == server.address && !old.contains(Self.mark)
    guard !isAdmins || SystemResolver.setup.rotates else {
      return "\(Self.list) names the peer first already"
    }
    try Self.writeList(ResolvConfEdit.applied(to: old, server: "\(server.address)"), over: old)
    return
      "\(Self.list) names the peer first. If DHCP writes that file again, `starling doctor` reports it"
  }

  private static func readList() throws -> String {
    Files.exists(list) ? String(decoding: try Files.read(list).bytes, as: UTF8.self) : ""
  }

  /// Writes in place and without emptying the file: it can be a link or a mount, and programs read it meanwhile.
  private static func writeList(_ text: String, over old: String) throws {
    guard text != old else { return }
    let file = open(list, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
    guard file >= 0 else { throw SystemError("cannot write \(list)") }
    defer { close(file) }
    try Files.write(Array(text.utf8), to: file, list)
    guard ftruncate(file, text.utf8.count) == 0 else { throw SystemError("cannot write \(list)") }
  }

  // MARK: Undoing

  /// The files that have Starling's changes.
  package static var changedFiles: [String] {
    [list, dropIn].filter { (try? TextFile.read($0))?.contains(mark) == true }
  }

  /// Whether `forwardZones` has run, even if another program has undone its change since.
  package static var isWanted: Bool { SystemResolver.isConfigured || !changedFiles.isEmpty }

  /// Takes back what `forwardZones` has changed.
  package static func restore() async throws {
    if SystemResolver.isConfigured { try Files.remove(SystemResolver.intentFile) }
    for file in changedFiles {
      if file == list {
        let old = try readList()
        try writeList(ResolvConfEdit.undone(old), over: old)
      } else {
        try Files.remove(dropIn)
        rmdir(Files.directory(of: dropIn))
        try await CommandRunner.run("systemctl", ["restart", "systemd-resolved"])
      }
    }
  }
}
