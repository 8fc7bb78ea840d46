internal import API
internal import Admin
internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Foundation
internal import Host
internal import POSIX
internal import Slices

/// Lets a host's own programs find the names of slices. `deploy/debian/postrm` takes both kinds of change back.
struct HostResolver {
  private let servers: [IPEndpoint]
  private let zones: [String]

  private static let mark = "# Added by starling setup."
  private static let list = "/etc/resolv.conf"
  private static let dropIn = "/etc/systemd/resolved.conf.d/starling.conf"
  private static let byHand: TerminalText =
    "Let your resolver forward the zones: see docs/guides/resolvers.md."

  init(_ host: APIHost) {
    let all = host.nameServers.compactMap { IPEndpoint($0) }.map {
      $0.address.value == 0 ? IPEndpoint(IPAddress(v4: 0x7f00_0001), port: $0.port) : $0
    }
    servers = all.filter(\.address.isLoopback) + all.filter { !$0.address.isLoopback }
    zones = (host.zones.isEmpty ? ["slice.local"] : host.zones) + [NameRules.clustersetZone]
  }

  /// Returns a sentence about the result.
  func forwardZones() async throws -> String {
    guard let server = servers.first else {
      throw AdminError(
        .failed, "the peer has no name server",
        fix: "Set its option standalone.dns.listen to 127.0.0.1:53.")
    }
    do {
      return SystemResolver.setup.usesResolved
        ? try await configureResolved(server) : try putFirst(server)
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
    if Files.exists(Self.dropIn), !(try TextFile.read(Self.dropIn)).hasPrefix(Self.mark) {
      return "\(Self.dropIn) is yours, and stays as it is"
    }
    try await checkLinksHaveServers(beside: server)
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
    let own = ["\(server)", "\(server.address)"]
    guard !servers("Link ").isEmpty, servers("Global").allSatisfy({ own.contains(String($0)) })
    else {
      throw AdminError(
        .failed,
        "systemd-resolved has global name servers, or none on a link, so other names could fail; nothing was changed",
        fix:
          "Give a link your name servers instead; `resolvectl dns` shows them. See docs/guides/resolvers.md#systemd-resolved."
      )
    }
  }

  /// The peer refuses other names, so programs go on to the next server. They use three at most (resolv.conf(5)).
  private func putFirst(_ server: IPEndpoint) throws -> String {
    let present = SystemResolver.setup.servers
    guard server.port == 53 else {
      throw AdminError(
        .failed, "\(Self.list) cannot name the peer's port \(server.port)", fix: Self.byHand)
    }
    guard present.first != server.address else {
      return "\(Self.list) names the peer first already"
    }
    guard present.count < 3 else {
      throw AdminError(
        .failed, "\(Self.list) has three name servers, and a fourth would hide the last",
        fix: Self.byHand)
    }
    let old = Files.exists(Self.list) ? try Files.read(Self.list).bytes : []
    let text = Array("\(Self.mark)\nnameserver \(server.address)\n".utf8) + old
    // In place and without emptying it: it can be a link or a mount, and programs read it meanwhile.
    let file = open(Self.list, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644)
    guard file >= 0 else { throw SystemError("cannot write \(Self.list)") }
    defer { close(file) }
    try Files.write(text, to: file, Self.list)
    return
      "\(Self.list) names the peer first. If DHCP writes that file again, `starling doctor` reports it"
  }
}
