internal import API
package import Admin
internal import Base
internal import DiagnosisIO
internal import Foundation
internal import Host
internal import InstallerIO
internal import Kubernetes

/// `starling gather`. It reads a fixed list of sources, and none of them is a key file, a Secret or the spec of a Pod.
package struct SupportArchive {
  private let session: AdminSession
  private var files: [String: [UInt8]] = [:]
  private var missing: [String] = []

  package init(_ session: AdminSession) { self.session = session }

  package mutating func write(to path: String) async throws {
    try TextFile.checkIsNew(path)
    let address = try session.peerAddress()
    await peer(isLocal: !address.isRemote)
    if case .kubernetes(let context) = address {
      do { try await cluster(context) } catch { missing.append("kubernetes: \(error)") }
    } else if !address.isRemote {
      await host()
    }
    guard !files.isEmpty else {
      throw AdminError(.unreachable, "nothing could be read: \(missing.first ?? "")")
    }
    if !missing.isEmpty { files["missing.txt"] = Array(missing.joined(separator: "\n").utf8) }
    let entries = files.sorted { $0.key < $1.key }.flatMap {
      Self.entry($0.key, Self.redacted($0.value), at: session.now)
    }
    try TextFile.write(entries + Array(repeating: 0, count: 1024), to: path)
    session.note(
      "\(files.count) files written to \(path)\(missing.isEmpty ? "" : "; missing.txt lists what could not be read")"
    )
    session.note(
      "The archive has no keys or tokens. It has names, addresses and logs: look at it before you share it."
    )
  }

  private mutating func add(_ name: String, _ read: () async throws -> [UInt8]) async {
    do { files[name] = try await read() } catch { missing.append("\(name): \(error)") }
  }

  private mutating func peer(isLocal: Bool) async {
    var targets = [
      "status", "doctor", "members", "slices", "services", "tunnels", "conflicts", "grants",
      "activity",
    ].map { ("\($0).json", "/v1/\($0)") }
    targets += [("log.json", "/v1/log?limit=200"), ("rejected.json", "/v1/log?rejected=true")]
    if isLocal { targets.append(("metrics.txt", "/metrics")) }
    let session = session
    for (name, target) in targets {
      await add("peer/\(name)") { try await session.withPeer { try await $0.bytes(target) } }
    }
  }

  private mutating func host() async {
    let commands = [
      "addresses": "ip address", "routes": "ip route show table all", "rules": "ip rule",
      "nftables": "nft list ruleset",
      "resolv.conf": "cat /etc/resolv.conf", "kernel": "uname -srm",
      "journal": "journalctl --no-pager -n 2000 -u starling*",
    ]
    for (name, line) in commands {
      let words = line.split(separator: " ").map(String.init)
      await add("host/\(name).txt") {
        Array(try await CommandRunner.run(words[0], Array(words.dropFirst())).utf8)
      }
    }
  }

  private mutating func cluster(_ context: String) async throws {
    let client = ClusterClient(context, try session.clusterAccess(context))
    let peer = try? await KubernetesPeer.pod(client.transport, .kubernetes(context: context))
    let home = peer?.namespace ?? KubernetesPeer.namespace
    let types: [ResourceType] = [
      .slices, .clusterPeers, .sliceGateways, .nodeNetworks, .nodeTables, .serviceExports,
      .serviceImports,
    ]
    for (type, namespace) in types.map({ ($0, "") }) + [(.events, home), (.services, home)] {
      await add("kubernetes/\(type.plural).json") {
        JSON.array(
          try await client.list(type, namespace: namespace, most: 2000).map { $0.trimmed().json }
        ).bytes
      }
    }
    let pods = try await client.list(.pods, namespace: home).filter {
      $0.name.hasPrefix("starling")
    }
    for pod in pods.prefix(100) {
      files["pods/\(pod.name).json"] = pod.status.bytes
      let containers = ["initContainers", "containers"].flatMap { pod.spec[$0]?.array ?? [] }
      for name in containers.compactMap({ $0["name"]?.string }) {
        await add("pods/\(pod.name).\(name).log") {
          try await client.log(of: pod.key, container: name)
        }
      }
    }
  }

  /// People paste tokens and passwords into messages of changes and into options that are logged.
  private static func redacted(_ bytes: [UInt8]) -> [UInt8] {
    let patterns = [#"starling-token-[^\s"\\]+"#, #"(?<=://)[^\s"/@]+(?=@)"#]
    let text = String(decoding: bytes, as: UTF8.self)
    return Array(
      text.replacingOccurrences(
        of: patterns.joined(separator: "|"), with: "(removed)", options: .regularExpression
      ).utf8)
  }

  /// One file of a ustar archive (POSIX.1-2017, pax). The CLI's image has no `tar`.
  private static func entry(_ name: String, _ bytes: [UInt8], at time: APITime) -> [UInt8] {
    var header = [UInt8](repeating: 0, count: 512)
    func put(_ text: String, at offset: Int) {
      for (index, byte) in text.utf8.prefix(99).enumerated() { header[offset + index] = byte }
    }
    let fields = [
      0: name, 100: "600", 108: "0", 116: "0", 124: String(bytes.count, radix: 8),
      136: String(time.milliseconds / 1000, radix: 8),
      148: "        ", 156: "0", 257: "ustar\u{0}00", 345: "starling-support",
    ]
    for (offset, text) in fields { put(text, at: offset) }
    put(String(header.reduce(0) { $0 + Int($1) }, radix: 8), at: 148)
    return header + bytes + Array(repeating: 0, count: -bytes.count & 511)
  }
}
