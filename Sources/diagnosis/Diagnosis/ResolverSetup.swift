public import Base
internal import Naming

/// How the programs of a host look up names, by its `resolv.conf` and `nsswitch.conf`.
public struct ResolverSetup: Hashable, Sendable {
  /// The addresses of the lines `nameserver`.
  public private(set) var servers: [IPAddress] = []
  /// True if `options rotate` makes glibc ask them in turn.
  public private(set) var rotates = false
  /// The domains of the last line `search`.
  public private(set) var searchDomains: [String] = []
  /// The words of the line `hosts:`, such as `files` and `[!UNAVAIL=return]`.
  public private(set) var sources: [String] = []

  /// Reads the text of both files (resolv.conf(5), nsswitch.conf(5)).
  public init(resolvConf: String, nsswitch: String = "") {
    for words in Self.lines(resolvConf) {
      if words.first == "options", words.contains("rotate") { rotates = true }
      if words.first == "search" { searchDomains = Array(words.dropFirst()) }
      if words.first == "nameserver", words.count > 1, let address = IPAddress(words[1]) {
        servers.append(address)
      }
    }
    let hosts = Self.lines(nsswitch).first { $0.first == "hosts:" }
    sources = Array(hosts?.dropFirst() ?? [])
  }

  private static func lines(_ text: String) -> [[String]] {
    text.split(separator: "\n").map { line in
      line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).map(String.init)
    }
  }

  /// Whether programs ask systemd-resolved through its module, and so ignore `resolv.conf` (nss-resolve(8)).
  public var hasResolvedModule: Bool { sources.contains("resolve") }

  /// Whether they ask it at all: also through its stub listener (systemd-resolved(8)).
  public var usesResolved: Bool { hasResolvedModule || servers.first == IPAddress("127.0.0.53") }

  /// Returns the servers to which a peer forwards the names that it does not know. It is empty unless the host's programs
  /// ask the peer at that address.
  ///
  /// - Parameter own: the addresses at which the peer listens.
  public func upstreams(ofPeerAt asked: IPEndpoint, own: [IPEndpoint]) -> [IPAddress] {
    guard asked.port == 53, servers.contains(asked.address) else { return [] }
    let own = own.filter { $0.port == 53 }.map(\.address)
    // systemd-resolved's listeners would send the query back, if it has the peer as a server.
    let excluded =
      own + [asked.address] + ["127.0.0.53", "127.0.0.54"].compactMap { IPAddress($0) }
    let hasWildcard = own.contains { $0.value == 0 }
    return Array(
      servers.filter { !excluded.contains($0) && !(hasWildcard && $0.isLoopback) }.prefix(3))
  }

  /// The domain of a Kubernetes cluster, if these are the files of one of its Pods.
  public var clusterDomain: String? {
    searchDomains.first { $0.hasPrefix("svc.") }.map { String($0.dropFirst(4)) }
  }

  /// The advice for a client whose files are not known.
  public static let generalCure =
    "If `starling doctor` finds no fault, the client's resolver has to forward the zone to the peer: see docs/reference/dns.md#resolvers. On the peer's host, `starling up --resolver` does that."

  /// The advice if programs do not find the names of slices.
  public var cure: String {
    if usesResolved {
      return "This host uses systemd-resolved. Set DNS= to the peer's address and "
        + "Domains=~slice.local ~clusterset.local: see docs/reference/dns.md#systemd-resolved. "
        + "On the peer's host, `starling up --resolver` does that."
    }
    guard !sources.isEmpty, sources.filter({ $0 != "files" }).first != "dns" else {
      return Self.generalCure
    }
    return
      "Forward the zone to the peer (see docs/reference/dns.md#resolvers), and put dns before the modules that "
      + "answer for .local in /etc/nsswitch.conf, which has: hosts: \(sources.joined(separator: " "))"
  }

  /// Whether programs get other addresses than the name server gives.
  ///
  /// The name server gives only some addresses of a service at a time, so two full answers may have none in common.
  public static func differ(programs: [IPAddress], server: [IPAddress]) -> Bool {
    let alike = programs.filter { $0.family == server.first?.family }
    return server.count < Resolver.sampleLimit
      && !alike.isEmpty && Set(alike).isDisjoint(with: server)
  }
}
