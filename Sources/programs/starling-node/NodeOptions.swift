import Base
import Glibc
import Nodes

/// Flags of the agent: `--name value`.
struct NodeOptions {
  var document = "/var/lib/starling/node.json"
  var stateFolder = CNIConfiguration.defaultStateFolder
  var socket = CNIConfiguration.defaultSocket
  /// Under `/run/netns`, where `ip` looks.
  var namespace = "starling"
  /// Where the runtime looks for configuration lists; empty: the plugin is not put into any.
  var cniFolder = ""
  /// Where the runtime looks for plugins; empty: another program puts the plugin there.
  var pluginFolder = ""
  var removes = false
  var preparesGateway = false
  var asksForHelp = false

  static let usage = """
    usage: starling-node [--document FILE] [--state DIRECTORY] [--socket FILE] [--netns NAME]
                         [--cni-conf DIRECTORY] [--cni-bin DIRECTORY] [--remove]
           starling-node --prepare-gateway

    Configures this node's network from the document and follows its changes. --remove deletes
    everything that the agent made. While a slice has overlay pod, the agent adds starling-cni to
    the runtime's list in --cni-conf, and copies it from its own directory to --cni-bin.
    --prepare-gateway sets the kernel settings of a gateway's Pod, and exits.
    With \(GRODevices.variable)=true, the agent turns rx-udp-gro-forwarding on while its node
    runs a gateway.
    """

  struct Problem: Error { var text: String }

  init(_ arguments: [String]) throws(Problem) {
    var rest = arguments[...]
    while let flag = rest.popFirst() {
      if flag == "--remove" {
        removes = true
        continue
      }
      if flag == "--prepare-gateway" {
        preparesGateway = true
        continue
      }
      if flag == "--help" || flag == "-h" {
        asksForHelp = true
        continue
      }
      guard let value = rest.popFirst(), !value.isEmpty else {
        throw Problem(text: "\(flag): a value is missing")
      }
      switch flag {
      case "--document": document = value
      case "--state": stateFolder = value
      case "--socket": socket = value
      case "--netns":
        guard value.utf8.count < 64, !value.contains("/"), value.first != "." else {
          throw Problem(text: "--netns: a name without /")
        }
        namespace = value
      case "--cni-conf": cniFolder = value
      case "--cni-bin": pluginFolder = value
      default: throw Problem(text: "unknown flag \(flag)")
      }
    }
  }

  /// The API server's ClusterIP, which the kubelet gives to every container ("Accessing the Kubernetes API from a Pod").
  let probedAddress: IPEndpoint? = {
    func value(_ name: String) -> String { getenv(name).map { String(cString: $0) } ?? "" }
    guard let address = IPAddress(value("KUBERNETES_SERVICE_HOST")) else { return nil }
    return UInt16(value("KUBERNETES_SERVICE_PORT")).map { IPEndpoint(address, port: $0) }
  }()

  let allowsGROForwarding = getenv(GRODevices.variable).map { String(cString: $0) } == "true"

  var namespacePath: String { "/run/netns/\(namespace)" }
}
