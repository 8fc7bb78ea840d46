import Base
import Foundation
import Kubernetes
import NodeHost

@testable import Fixtures

/// Pods of gateways as network namespaces on one wide network, their containers as processes.
actor GatewayWires {
  let prefix = "sg\(getpid() % 10_000)\(String(UInt16.random(in: 0...999), radix: 36))"
  var processes: [String: [Child]] = [:]
  var namespaces: Set<String> = []
  let binaries = GatewayWires.folder

  /// SwiftPM puts the programs beside the tests.
  private static let folder =
    ProcessInfo.processInfo.environment["STARLING_BIN"] ?? Bundle.main.bundlePath

  /// Why there can be no wires here; `nil` where there can.
  static let obstacle: String? = {
    let programs = ["starling-gateway", "starling-node", "starling-node-feed"]
    let missing = programs.first {
      !FileManager.default.isExecutableFile(atPath: "\(folder)/\($0)")
    }
    return GatewayLab.obstacle ?? GatewayLab.lacking("nft", "python3")
      ?? missing.map { "needs \($0) in STARLING_BIN" }
  }()

  func namespace(_ pod: FakeKubelet.Pod) -> String {
    "\(prefix)-\(pod.address.split(separator: ".").last ?? "")"
  }

  func ip(_ text: String) throws {
    try Command.run(["ip"] + text.split(separator: " ").map(String.init))
  }

  func wan() throws -> String {
    let name = "\(prefix)-wan"
    guard namespaces.insert(name).inserted else { return name }
    try ip("netns add \(name)")
    try ip("-n \(name) link add br0 type bridge")
    try ip("-n \(name) link set br0 up")
    return name
  }

  func start(
    _ pod: FakeKubelet.Pod, containers: [JSON], nodePort: Int, kubeconfig: String,
    namespace space: String
  ) throws {
    let (wan, name) = (try wan(), namespace(pod))
    let link = "to\(pod.address.split(separator: ".").last ?? "")"
    try ip("netns add \(name)")
    namespaces.insert(name)
    try ip("-n \(name) link set lo up")
    try ip("-n \(wan) link add \(link) type veth peer name eth0 netns \(name)")
    try ip("-n \(wan) link set \(link) up master br0")
    try ip("-n \(name) addr add \(pod.address)/24 dev eth0")
    try ip("-n \(name) link set eth0 up")
    // What kube-proxy does at a node.
    try Command.run(
      ["ip", "netns", "exec", name, "nft", "-f", "-"],
      input: """
        table ip node {
          chain pre {
            type nat hook prerouting priority dstnat
            udp dport \(nodePort) redirect to :7900
          }
        }
        """)
    for container in containers {
      try start(container, of: pod, in: name, kubeconfig: kubeconfig, space: space)
    }
  }

  /// As the template has it, but for the folder that the containers share; only the feed speaks to the
  /// API server, so only it runs where that listens.
  private func start(
    _ container: JSON, of pod: FakeKubelet.Pod, in name: String, kubeconfig: String, space: String
  ) throws {
    let variables = ["$(POD_IPS)": pod.address, "$(POD_NAME)": pod.name]
    var command = (container["command"]?.array ?? []).compactMap(\.string).map {
      (variables[$0] ?? $0).replacingOccurrences(of: "/run/starling", with: pod.folder)
    }
    guard let program = command.first else { return }
    command[0] = "\(binaries)/\(program)"
    if program == "starling-node-feed" {
      command += ["--kubeconfig", kubeconfig, "--namespace", space]
    } else {
      command = ["ip", "netns", "exec", name] + command
    }
    let label = container["name"]?.string ?? "container"
    try start(command, as: "\(pod.name)/\(label)", log: "\(pod.folder)/\(label).log")
  }

  /// Starts a process under a name by which it can be killed.
  func start(_ command: [String], as name: String, log: String) throws {
    processes[name, default: []].append(try Child(command, output: log))
  }

  /// Kills one container of a Pod; it is not restarted.
  func kill(_ container: String, of pod: FakeKubelet.Pod) {
    for process in processes.removeValue(forKey: "\(pod.name)/\(container)") ?? [] {
      process.kill()
    }
  }

  func stop(_ pod: FakeKubelet.Pod) {
    for container in ["gateway", "node", "feed"] { kill(container, of: pod) }
    let name = namespace(pod)
    if namespaces.remove(name) != nil { try? ip("netns del \(name)") }
  }

  /// Takes a Pod off the wide network.
  func cut(_ pod: FakeKubelet.Pod, _ isCut: Bool) throws {
    try ip("-n \(namespace(pod)) link set eth0 \(isCut ? "down" : "up")")
  }

  /// Whether a gateway reaches an address of the slice from its own.
  func pings(from pod: FakeKubelet.Pod, _ source: String, _ address: String) -> Bool {
    (try? Command.run(
      [
        "ip", "netns", "exec", namespace(pod), "ping", "-c", "1", "-W", "1", "-I", source, address,
      ])) != nil
  }

  nonisolated func logs(_ pod: FakeKubelet.Pod) -> String {
    ["gateway", "node", "feed"].map { name in
      let data = FileManager.default.contents(atPath: "\(pod.folder)/\(name).log") ?? Data()
      return "--- \(pod.name) \(name)\n\(String(decoding: data.suffix(2000), as: UTF8.self))"
    }.joined(separator: "\n")
  }

  func clear() {
    for process in processes.values.flatMap({ $0 }) {
      process.kill()
    }
    for name in namespaces { try? ip("netns del \(name)") }
    (processes, namespaces) = ([:], [])
  }
}
