package import Base
package import Diagnosis
internal import Foundation
internal import Host

/// Looks up names as the other programs of this host do.
///
/// Starling's programs are static and load none of the host's NSS modules, so this runs the host's `getent`.
package enum SystemResolver {
  private static let timeout: Duration = .seconds(3)

  /// Exists while the admin wants this host's programs to find the names of slices. DHCP clients replace `resolv.conf`.
  package static let intentFile = "/etc/starling/resolver-configured"

  package static var isConfigured: Bool { FileManager.default.fileExists(atPath: intentFile) }

  package static var setup: ResolverSetup {
    func text(_ path: String) -> String {
      (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
    }
    return ResolverSetup(resolvConf: text("/etc/resolv.conf"), nsswitch: text("/etc/nsswitch.conf"))
  }

  /// Returns what `getaddrinfo` gives, which is empty for an unknown name; `nil` if `getent` is missing or takes too long.
  package static func addresses(of name: String) async -> [IPAddress]? {
    guard !name.hasPrefix("-") else { return nil }
    return await withTaskGroup(of: [IPAddress]?.self) { group in
      group.addTask { await ask(name) }
      group.addTask {
        try? await Task.sleep(for: timeout)
        return nil
      }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
  }

  private static func ask(_ name: String) async -> [IPAddress]? {
    do {
      var seen: Set<IPAddress> = []
      // Each address has a line for each type of socket.
      return try await CommandRunner.run("getent", ["ahosts", name]).split(separator: "\n")
        .compactMap { IPAddress($0.prefix { !$0.isWhitespace }) }
        .filter { seen.insert($0).inserted }
    } catch {
      // The status of a key that was not found.
      return error.reason == "exit status 2" ? [] : nil
    }
  }
}

extension Prober {
  /// The name of the result that compares the system's resolver with the name servers of `resolv.conf`.
  package static let systemCheck = "resolver"

  /// Like `request`, with the addresses that the programs of this host get.
  package func requestAsPrograms(_ name: String, port: UInt16, isUDP: Bool) async -> [ProbeResult] {
    async let asked = SystemResolver.addresses(of: name)
    let (lookup, direct) = await lookUp(name, at: Self.systemServers)
    guard let addresses = await asked, !(addresses + direct).isEmpty else {
      return await [lookup] + contact(direct, port: port, isUDP: isUDP)
    }
    guard !addresses.isEmpty else {
      let detail = "`getent ahosts \(name)` finds nothing"
      return [lookup, ProbeResult(Self.systemCheck, .failed, detail)]
    }
    let found = addresses.prefix(8).map(\.description).joined(separator: ", ")
    var out = [direct.isEmpty ? ProbeResult("dns", .passed, found) : lookup]
    if ResolverSetup.differ(programs: addresses, server: direct) {
      out.append(ProbeResult(Self.systemCheck, .skipped, "`getent ahosts \(name)` gives \(found)"))
    }
    return await out + contact(addresses, port: port, isUDP: isUDP)
  }

  /// Returns the full name that a short one has by the search list, as in a Pod: `web.shop`.
  package func completing(_ name: String) async -> String {
    guard IPAddress(name) == nil, name.split(separator: ".").count <= 3 else { return name }
    for domain in SystemResolver.setup.searchDomains
    where (try? await resolve("\(name).\(domain)")) != nil {
      return "\(name).\(domain)"
    }
    return name
  }
}
