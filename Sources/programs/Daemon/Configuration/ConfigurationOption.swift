public import Base
internal import Host
internal import Slices
internal import Tunnel

/// One option of the daemon. Its three spellings follow from its name: `api.unixSocket` in the file is
/// `STARLING_API_UNIX_SOCKET` in the environment and `--api-unix-socket` on the command line.
public struct ConfigurationOption: Hashable, Sendable {
  public indirect enum Kind: Hashable, Sendable {
    /// A file or a folder; at most `limit` bytes.
    case path(limit: Int)
    /// A DNS label.
    case label
    /// Printable text, not shown by `--check-config`.
    case secret
    case choice([String])
    case integer(ClosedRange<Int64>)
    case duration(ClosedRange<Int64>)
    /// `ip:port` to bind.
    case endpoint
    /// `host:port` to reach.
    case hostPort
    /// Where one peer, or each, is reached: see `AdvertisedAddress`.
    case advertised
    /// `ip:port` or `name:port` of a gateway.
    case gateway
    /// An HTTP proxy.
    case proxy
    /// An HTTP URL without a password.
    case url
    case address
    case prefix
    case list(Kind)
    /// The empty text turns it off.
    case optional(Kind)
  }

  public let name: String
  public let environmentName: String
  public let flag: String
  public var kind: Kind
  /// The default value as it would be written; `nil`: not set. `<dataDir>` stands for that option's value.
  public var standard: Value?
  public var summary: String

  init(_ name: String, _ kind: Kind, _ standard: Value? = nil, _ summary: String) {
    self.name = name
    self.kind = kind
    self.standard = standard
    self.summary = summary
    let words = Self.words(of: name)
    environmentName = "STARLING_" + words.joined(separator: "_").uppercased()
    flag = "--" + words.joined(separator: "-")
  }

  /// `api.unixSocket` is `api`, `unix`, `socket`.
  private static func words(of name: String) -> [String] {
    var words = [""]
    for character in name {
      if character == "." {
        words.append("")
      } else if character.isUppercase {
        words.append(character.lowercased())
      } else {
        words[words.count - 1].append(character)
      }
    }
    return words
  }

  static let pathLimit = 4096
  /// `sun_path` of unix(7), with its final zero byte.
  static let socketPathLimit = 107
  /// Entries of any list.
  static let listLimit = 256

  /// All options, in the order in which they are shown.
  public static let all: [ConfigurationOption] = [
    .init(
      "dataDir", .path(limit: pathLimit), "/var/lib/starling",
      "Directory for the store, the keys and the API socket."),
    .init("cluster", .label, nil, "This cluster's name. Default: the join token's."),
    .init(
      "listen", .endpoint, "[::]:7946", "Address for gossip, UDP and TCP. [::] is IPv4 and IPv6."),
    .init(
      "advertise", .list(.advertised), [],
      "Addresses at which other peers reach the gossip port. Default: those of the interfaces."),
    .init(
      "seeds", .list(.hostPort), [], "Gossip addresses of more peers, besides those of the token."),
    .init(
      "proxy", .optional(.proxy), "",
      "HTTP proxy (CONNECT) to other clusters, for networks without a direct path."),
    .init(
      "joinToken", .secret, nil,
      "Join token; in Kubernetes one a line for each peer. Prefer joinTokenFile."),
    .init("joinTokenFile", .path(limit: pathLimit), nil, "File with the text of joinToken."),
    .init(
      "api.listen", .optional(.endpoint), "[::]:7443", "Address for the HTTPS API; empty: off."),
    .init(
      "api.unixSocket", .path(limit: socketPathLimit), "<dataDir>/api.sock",
      "Unix socket for the API (mode 0660). A process that can open it can read all state."),
    .init(
      "api.maximumConnections", .integer(1...65_536), 256,
      "Limit of connections to each API listener."),
    .init(
      "api.pushesPerMinute", .integer(1...1_000_000), 600,
      "Limit of changeset requests from one network address."),
    .init(
      "api.unsignedReads", .choice(["none", "loopback"]), "none",
      "Who may read at api.listen without a key. In a Pod, a port-forward arrives on loopback."
    ),
    .init(
      "metrics.listen", .optional(.endpoint), "127.0.0.1:7480",
      "Address for /metrics, /healthz, /readyz and the nodes' counts of connections, over HTTP; empty: off."
    ),
    .init(
      "traces.url", .optional(.url), "",
      "URL of an OTLP/HTTP collector for traces of changes; empty: off."),
    .init(
      "flows.logLinesPerSecond", .integer(0...10_000), 0,
      "Limit of the flow log, which writes connections to other clusters to standard output as JSON; 0: off."
    ),
    .init(
      "log.level", .choice(["trace", "debug", "info", "notice", "warning", "error", "critical"]),
      "info", "Lowest level that is logged to standard error."),
    .init("log.format", .choice(["text", "json"]), "text", "Log format, one line for each entry."),
    .init(
      "platform", .choice(["none", "standalone", "kubernetes"]), "none",
      "What to manage: nothing (control plane only), this host, or a Kubernetes cluster. Setting standalone.services or standalone.dns.listen implies standalone."
    ),
    .init(
      "standalone.services", .optional(.path(limit: pathLimit)), "",
      "YAML file of services and workloads. Changes apply at once."),
    .init(
      "standalone.dns.listen", .list(.endpoint), [],
      "Addresses of the DNS server for slices, UDP and TCP."),
    .init(
      "standalone.dns.clients", .choice(["workloads", "all"]), "workloads",
      "Clients of the DNS server: workloads of the services file, or all (for a resolver such as dnsmasq)."
    ),
    .init(
      "standalone.interfacePrefix", .label, "star",
      "Ignored; accepted for existing configurations. The prefix of TUN devices is always sl-."),
    .init(
      "kubernetes.kubeconfig", .optional(.path(limit: pathLimit)), "",
      "Kubeconfig files, separated by colons; empty: the Pod's ServiceAccount."),
    .init(
      "kubernetes.context", .optional(.path(limit: 253)), "",
      "Context in the kubeconfig; empty: the current one."),
    .init(
      "kubernetes.namespace", .optional(.label), "",
      "Namespace of the peers' Lease; empty: that of the context or of the Pod."),
    .init(
      "kubernetes.advertiseService", .optional(.label), "",
      "Service in that namespace whose load balancer or node ports replace advertise; empty: none."),
    .init(
      "kubernetes.identitySecret", .optional(.label), "starling-identity",
      "Secret in that namespace for the peer's identity; empty: none."),
    .init(
      "kubernetes.stateSecret", .optional(.label), "starling-state",
      "Secret in that namespace for a copy of the slices and grants; empty: none."),
    .init(
      "kubernetes.stopDelay", .duration(0...60_000), "0s",
      "Time after SIGTERM for which the peer is not ready but still answers names and leads."),
    .init(
      "kubernetes.consent", .choice(["labelled", "all"]), "labelled",
      "Namespaces that can join slices: those with the label starling.dev/slice, or all but kube-*."
    ),
    .init(
      "kubernetes.dataPath", .choice(["nodes", "gateways"]), "nodes",
      "How Pods reach the gateways: by routes on the nodes, or directly, without node agents."),
    .init(
      "kubernetes.nodeCopies", .choice(["auto", "always"]), "auto",
      "Which NodeNetworks get copies of diversions and remote addresses: those of older agents, or all, which is costly in a large cluster."
    ),
    .init(
      "kubernetes.dns.listen", .list(.endpoint), [],
      "Addresses of the DNS server for slices, UDP and TCP."
    ),
    .init(
      "kubernetes.dns.adapter", .choice(["none", "coredns", "coredns-custom", "kube-dns"]), "none",
      "ConfigMap in kube-system to edit, so that the cluster's DNS forwards slice names."),
    .init(
      "kubernetes.dns.configMaps", .list(.path(limit: 253)), [],
      "More ConfigMaps in kube-system whose Corefile gets the zones. The Role starling-dns has to name them."
    ),
    .init(
      "kubernetes.gateway.replicas", .integer(0...8), 8,
      "Upper limit on gateways in this cluster; 0: none. Slice members request 2 by default."),
    .init(
      "kubernetes.gateway.image", .path(limit: 512), "starling",
      "Image of the gateways (starling-gateway and starling-node-feed)."),
    .init(
      "kubernetes.gateway.nodeImage", .path(limit: 512), "starling-node",
      "Image of the node agent in gateway Pods (starling-node)."),
    .init(
      "gateway.listen", .optional(.endpoint), "[::]:7900",
      "Address for tunnels, UDP; empty: off."),
    .init(
      "gateway.advertise", .list(.gateway), [],
      "Addresses or DNS names at which other clusters reach the gateway. Default: those of gossip with its port."
    ),
    .init(
      "gateway.largeFrames", .choice(["auto", "never"]), "auto",
      "Whether tunnels send packets of up to 8,920 bytes on paths that carry them."),
    .init(
      "gateway.linkKbps", .integer(0...400_000_000), 0,
      "Bandwidth of the gateway's link, which guaranteed rates need; 0: unknown."),
    .init(
      "gateway.planFile", .list(.path(limit: pathLimit)), [],
      "Files for the plans of separate gateway processes, one each. Default: the gateway runs inside starlingd."
    ),
    .init(
      "gateway.relayKbps", .integer(0...400_000_000), 0,
      "Relay bandwidth limit for each remote gateway; 0: no limit."),
    .init(
      "gateway.streamAdvertise", .list(.gateway), [],
      "Addresses or DNS names at which other clusters reach gateway.streamListen, such as a load balancer's port 443."
    ),
    .init(
      "gateway.streamListen", .optional(.endpoint), "",
      "Address for tunnels over TLS and TCP, for networks that block UDP; empty: off."),
    .init(
      "gateway.workers", .integer(0...64), 0,
      "Threads that send packets, and as many that receive; 0: half of the cores, at most 8."),
    .init(
      "ranges.pods", .list(.prefix), [],
      "Pod CIDRs of this cluster. Slices cannot overlap them."),
    .init(
      "ranges.services", .list(.prefix), [],
      "Service CIDRs of this cluster. Slices cannot overlap them."),
    .init(
      "ranges.nodes", .list(.prefix), [],
      "Node CIDRs of this cluster. Slices cannot overlap them."),
    .init(
      "limits.gossipBytesPerSecond", .integer(1024...1_000_000_000), 65_536,
      "Limit of gossip to one peer, in bytes per second."),
    .init(
      "limits.gossipBurstBytes", .integer(65_536...1_000_000_000), 1_048_576,
      "Burst limit of gossip to one peer, in bytes."),
    .init(
      "limits.storeBytes", .integer(16_777_216...1_099_511_627_776), 4_294_967_296,
      "Maximum size of the store. The peer refuses changes above it."),
    .init(
      "clock.warnOffset", .duration(10...3_600_000), "1s",
      "Difference from other peers' clocks above which the daemon warns."),
  ]

  public static func named(_ name: String) -> ConfigurationOption? {
    all.first { $0.name == name }
  }
}

extension ConfigurationOption.Kind {
  /// The allowed values, for error messages and for help.
  public var allowed: String {
    switch self {
    case .path(let limit): "a path of at most \(limit) bytes"
    case .label: NameRules.labelRule
    case .secret: "lines of text without spaces"
    case .choice(let names): names.joined(separator: ", ")
    case .integer(let range): "a whole number from \(range.lowerBound) to \(range.upperBound)"
    case .duration(let range):
      TimeSpan.rule + ", from \(TimeSpan(milliseconds: range.lowerBound))"
        + " to \(TimeSpan(milliseconds: range.upperBound))"
    case .endpoint: "ip:port, such as 0.0.0.0:7946 or [::]:7946"
    case .hostPort: "host:port, such as peer.example.com:7946 or [2001:db8::1]:7946"
    case .advertised: Self.hostPort.allowed + ", or name=host:port for the peer of that host name"
    case .gateway: "host:port, such as gateway.example.com:7900 or [2001:db8::1]:7900"
    case .url: "a URL such as http://collector:4318/v1/traces"
    case .proxy: "host:port or http://user:password@host:port, such as proxy.example.com:3128"
    case .address: "an IPv4 or IPv6 address"
    case .prefix: "a prefix without host bits, such as 10.0.0.0/16"
    case .list(let kind): "a list of at most \(ConfigurationOption.listLimit) of: " + kind.allowed
    case .optional(let kind): kind.allowed + ", or \"\" for none"
    }
  }

  /// Whether a value of the file is of this kind.
  func accepts(_ value: Value) -> Bool {
    switch self {
    case .list(let kind):
      value.list.map { $0.count <= ConfigurationOption.listLimit && $0.allSatisfy(kind.accepts) }
        ?? false
    case .optional(let kind): value == "" || kind.accepts(value)
    case .integer(let range): value.integer.map(range.contains) ?? false
    default: value.string.map(acceptsText) ?? false
    }
  }

  private func acceptsText(_ text: String) -> Bool {
    switch self {
    case .path(let limit):
      !text.isEmpty && text.utf8.count <= limit && !text.utf8.contains(0)
    case .label: NameRules.isLabel(text)
    case .secret:
      // A file's last line break comes along where a Secret is made of it.
      !text.allSatisfy(\.isNewline)
        && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7f || $0 == 0x0a || $0 == 0x0d }
    case .choice(let names): names.contains(text)
    case .duration(let range): TimeSpan(text).map { range.contains($0.milliseconds) } ?? false
    case .endpoint: IPEndpoint(text) != nil
    case .hostPort: NameRules.isHostPort(text)
    case .advertised: AdvertisedAddress(text) != nil
    case .gateway: IPEndpoint(text) != nil || NamedEndpoint(text) != nil
    case .url: ["http://", "https://"].contains(where: text.hasPrefix) && !text.contains("@")
    case .proxy: HTTPProxy(text) != nil
    case .address: IPAddress(text) != nil
    case .prefix: IPPrefix(text) != nil
    case .integer, .list, .optional: false
    }
  }

  /// What may be printed of a value.
  func withoutPassword(_ value: Value) -> Value {
    switch self {
    case .secret: return "(set)"
    case .optional(.proxy):
      guard let proxy = value.string.flatMap({ HTTPProxy($0) }), proxy.credentials != nil else {
        return value
      }
      return .string("http://(set)@\(proxy)")
    default: return value
    }
  }

  /// How the file writes it: where there may be several files, one may stand alone.
  func value(ofItem value: Value) -> Value {
    if case .integer = self { return value.wholeNumber.map(Value.integer) ?? value }
    guard case .list(.path) = self, let text = value.string else { return value }
    return .list(text.isEmpty ? [] : [value])
  }

  /// How the environment and flags write it: lists are separated by commas.
  func value(ofText text: String) -> Value {
    switch self {
    case .list(let kind):
      .list(
        text.split(separator: ",").map { item in
          kind.value(ofText: String(item.drop { $0 == " " }))
        })
    case .integer: Int64(text).map(Value.integer) ?? .string(text)
    case .optional(let kind): text.isEmpty ? "" : kind.value(ofText: text)
    // A Secret keeps the byte order mark of the file that it was made of.
    case .secret: .string((try? TextInput.decode(Array(text.utf8), file: "")) ?? text)
    default: .string(text)
    }
  }
}
