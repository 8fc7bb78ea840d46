internal import Base
internal import Nodes

/// The named values of a finding, from which its cure is written.
///
/// Peers exchange them as a list of words, in the order of `layout`. A finding can come from a cluster that was taken over,
/// so a list counts only if each entry is a single word without meaning to a shell.
struct Facts: Equatable {
  enum Transport: String { case tcp, udp }
  /// Marks a finding whose code is the reason of an Event.
  enum Origin: String { case event }
  enum Firewall: String { case ufw }
  enum ExportFault: String { case networkPolicy, aliasSuffix, aliasTaken }
  enum StateFault: String { case lost, sibling }
  /// What a further namespace needs to enter a slice: only its label, or also a place in the slice's list.
  enum Entry: String { case label, list }

  var origin: Origin?
  var silence: SilenceCause?
  var addressFault: SiteAddresses.Fault?
  var refusal: RefusalCause?
  var quota: QuotaLevel.Kind?

  var slice: String?
  var namespace: String?
  var namespaces: [String] = []
  var pod: String?
  var service: String?
  /// As `namespace/name`.
  var deployment: String?
  /// A grant's ID, or the name of its key.
  var grant: String?
  /// The tool that deploys the object.
  var tool: GitOpsTool?

  var transport: Transport?
  var port: UInt16?
  /// The chain that drops packets.
  var chain: FirewallChain?
  var hook: FirewallRules.Hook?
  /// The chains in which a port has to be opened.
  var inputChains: [FirewallChain] = []
  /// The host's blocks in its slices.
  var blocks: [IPPrefix] = []
  var device: String?
  var range: IPPrefix?
  var router: IPAddress?
  var callFault: CallFault?
  /// The program that manages the chain.
  var firewall: Firewall?
  var exportFault: ExportFault?
  var stateFault: StateFault?
  var entry: Entry?
}

extension Facts {
  /// Reads a finding's words; `nil` if one is not safe. A fact that is missing or malformed stays `nil`.
  ///
  /// - Parameter code: `nil` if this release does not know it.
  init?(words: [String], of code: FindingCode?) {
    guard words.count <= 64, words.allSatisfy(Self.isWord) else { return nil }
    self.init()
    var rest = words[...]
    for field in Self.layout(of: code) { field.read(&rest, &self) }
  }

  func words(of code: FindingCode?) -> [String] { Self.layout(of: code).flatMap { $0.write(self) } }

  private static func isWord(_ text: String) -> Bool {
    (1...128).contains(text.utf8.count) && text.first != "-"
      && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._:/".contains($0)) }
  }

  /// The order on the wire. Other releases rely on it, and ignore words after those that they know: add only at the end.
  private static func layout(of code: FindingCode?) -> [Field] {
    switch code {
    case nil: [.choice(\.origin)]
    case .peerUnreachable, .peerDegraded: [.choice(\.silence), .name(\.namespace), .name(\.pod)]
    case .gossipUDPBlocked, .gossipTCPBlocked, .tunnelDown, .tunnelDetour, .pathMTULow,
      .nameServerSilent:
      [.addressFault, .choice(\.transport), .value(\.port) { UInt16($0) }, .inputChains]
    case .gatewayDown, .gatewayDegraded, .nodeAgentMissing, .nodeAgentFailing, .singlePeer,
      .standbyDNSDown:
      [.name(\.namespace)]
    case .peerNotAdmitted, .peersOnOneNode, .gatewaysOnOneNode: [.name(\.namespace), .name(\.pod)]
    case .loadBalancerPending, .failbackStalled: [.name(\.namespace), .name(\.service)]
    case .sliceInvalid, .sliceNotServed, .rangeOverlap, .clusterNotJoined, .clusterInNoSlice,
      .sliceStalled,
      .blockUnsupported, .accessUnsupported:
      [.name(\.slice)]
    case .namespaceNotInSlice: [.name(\.slice), .list(\.namespaces) { $0 }]
    case .namespaceUnlabelled: [.name(\.namespace), .name(\.slice), .choice(\.tool)]
    case .spreadShort, .spreadLimited: [.name(\.deployment)]
    case .signerExpired: [.name(\.grant)]
    case .quotaNearlyFull, .quotaFull: [.choice(\.quota), .quotaHolder]
    case .exportRefused: [.choice(\.refusal)]
    case .noRouteBack:
      [.value(\.range) { IPPrefix($0) }, .value(\.router, absent: ["HOST"]) { IPAddress($0) }]
    case .routeConflict: [.value(\.range) { IPPrefix($0) }]
    case .forwardingOff: [.name(\.device)]
    case .firewallDropsForwarding: [.chain, .list(\.blocks) { IPPrefix($0) }, .firewall]
    case .firewallDropsConnections: [.chain, .choice(\.hook), .firewall]
    case .connectionsFailing, .connectionsDenied:
      [
        .choice(\.callFault), .name(\.slice), .value(\.range) { IPPrefix($0) },
        .name(\.namespace), .name(\.service), .choice(\.entry),
      ]
    case .probeFailing, .probeNeverAnswered:
      [.choice(\.exportFault), .value(\.range) { IPPrefix($0) }]
    case .exportConflict: [.choice(\.exportFault), .name(\.slice)]
    case .stateUnconfirmed: [.choice(\.stateFault)]
    default: []
    }
  }

  /// Turns one fact into words, and back.
  private struct Field {
    let write: (Facts) -> [String]
    let read: (inout ArraySlice<String>, inout Facts) -> Void

    static func value<Value: CustomStringConvertible>(
      _ path: WritableKeyPath<Facts, Value?>, absent: [String] = [],
      parse: @escaping (String) -> Value?
    ) -> Field {
      Field(
        write: { $0[keyPath: path].map { [$0.description] } ?? absent },
        read: { $1[keyPath: path] = $0.popFirst().flatMap(parse) })
    }

    static func name(_ path: WritableKeyPath<Facts, String?>) -> Field { value(path) { $0 } }

    static func choice<Value: RawRepresentable<String>>(_ path: WritableKeyPath<Facts, Value?>)
      -> Field
    {
      Field(
        write: { $0[keyPath: path].map { [$0.rawValue] } ?? [] },
        read: { $1[keyPath: path] = $0.popFirst().flatMap(Value.init) })
    }

    /// Takes all remaining words.
    static func list<Value: CustomStringConvertible>(
      _ path: WritableKeyPath<Facts, [Value]>, parse: @escaping (String) -> Value?
    ) -> Field {
      Field(
        write: { $0[keyPath: path].map(\.description) },
        read: { $1[keyPath: path] = $0.compactMap(parse) })
    }

    /// The only word that can be left out before others.
    static var addressFault: Field {
      Field(write: choice(\.addressFault).write) { words, facts in
        facts.addressFault = words.first.flatMap(SiteAddresses.Fault.init)
        if facts.addressFault != nil { words.removeFirst() }
      }
    }

    /// The last word. The list of blocks before it reads all words, and leaves them.
    static var firewall: Field {
      Field(write: choice(\.firewall).write) { $1.firewall = $0.last.flatMap(Firewall.init) }
    }

    /// The slice or the grant, as the quota before it decides.
    static var quotaHolder: Field {
      func field(_ facts: Facts) -> Field {
        name(facts.quota?.growsWithBlocks == true ? \.slice : \.grant)
      }
      return Field(write: { field($0).write($0) }, read: { field($1).read(&$0, &$1) })
    }

    static var chain: Field {
      Field(
        write: { $0.chain?.path ?? [] },
        read: { ($1.chain, $0) = (FirewallChain(path: Array($0.prefix(3))), $0.dropFirst(3)) })
    }

    static var inputChains: Field {
      Field(
        write: { $0.inputChains.flatMap(\.path) },
        read: { $1.inputChains = FirewallChain.all(inPaths: $0) })
    }
  }
}

extension FirewallChain {
  /// Returns the chains whose paths follow one another in a list.
  static func all(inPaths words: ArraySlice<String>) -> [FirewallChain] {
    stride(from: 0, to: words.count, by: 3).compactMap {
      FirewallChain(path: Array(words.dropFirst($0).prefix(3)))
    }
  }
}
