internal import Base
internal import Nodes
internal import Slices

/// What to do about a finding.
///
/// An admin types the command, and a finding can come from a cluster that was taken over. So the peer that was asked writes
/// the command itself, and takes only single words without meaning to a shell from the finding.
struct Cure {
  private let code: FindingCode
  private let cluster: String
  private let arguments: [String]

  /// `nil` if an argument is not such a word.
  init?(_ code: FindingCode, cluster: String, arguments: [String]) {
    guard arguments.count <= 64, arguments.allSatisfy(Self.isWord) else { return nil }
    (self.code, self.cluster, self.arguments) = (code, cluster, arguments)
  }

  private static func isWord(_ text: String) -> Bool {
    (1...128).contains(text.utf8.count) && text.first != "-"
      && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._:/".contains($0)) }
  }

  private subscript(index: Int) -> String { index < arguments.count ? arguments[index] : "NAME" }

  var advice: String {
    switch code {
    case .peerUnreachable: "Start the peer, and allow TCP and UDP to its gossip port."
    case .gossipUDPBlocked, .tunnelDown, .tunnelDetour:
      "Allow UDP to port \(self[1]), also in firewalls in front of the host."
    case .gossipTCPBlocked:
      "Allow TCP to port \(self[1]), or set `advertise` to an address that others can reach."
    case .clockOffset: "Set the clock."
    case .versionSkew: "Finish the upgrade: see docs/how-to/upgrade.md."
    case .stateDiffers: "Look for changes that this peer refused."
    case .gatewayDown: "Start the gateway, or correct what stops it."
    case .gatewayDegraded: "Start the gateway. The others carry its traffic meanwhile."
    case .pathMTULow: "Raise the MTU of the path to 1,360 bytes or more."
    case .certificateInvalid:
      "Set the clocks of both clusters, and check that their peers run: they renew the certificates."
    case .notJoined: "Give the peer a new token: `starling token create`, then `starling join`."
    case .duplicateIdentity: "Stop the copy, empty its dataDir, and give it a token of its own."
    case .storageFailing: "Free space on the volume of dataDir. The peer then continues by itself."
    case .storageLow: "Free space on the volume of dataDir."
    case .nameServerSilent: "Allow UDP to port \(self[1])."
    case .trustAlarm: "Revoke the key that this command names."
    case .editConflict: "Apply the manifest that you want. This command shows both values."
    case .sliceInvalid, .sliceNotServed: "Correct the manifest."
    case .clusterNotJoined: "Let the cluster join, or remove it from the slice."
    case .clusterDrained: "If its maintenance is over, send traffic to it again."
    case .namespaceNotInSlice: "Add the namespace to the slice."
    case .exportRefused: "Correct the export, or the slice's `exports`."
    case .exportConflict: "Give the service the same definition in all clusters."
    case .endpointOverlap:
      "Correct the clusters' `ranges`. If they share the network, give both the same label `network`."
    case .noReadyEndpoints: "Check the readiness of its Pods, or `ready` in the services file."
    case .endpointUnreachable:
      "Start the application, or correct its address and `targetPort` in the services file."
    case .servicesFileInvalid: "Correct the file. Its last valid content stays in force."
    case .capabilityMissing: "Start starlingd from its systemd unit, which grants CAP_NET_ADMIN."
    case .packetRulesMissing:
      "Install nftables. If it is installed, the peer restores its rules within 5 s."
    case .addressMissing: "Give the host this address, or correct `standalone.dns.listen`."
    case .forwardingOff: "Turn forwarding on."
    case .firewallDropsForwarding: "Accept the packets of slices, and make the rule permanent."
    case .routeConflict: "Delete the route, or give the slice another `cidr`."
    case .rangeOverlap: "Give the slice another `cidr`."
    case .resolverNotForwarding: "Forward the zones to the peer: see docs/names.md."
    case .resolverNotAllowed: "Set `standalone.dns.clients: all`, and restart starlingd."
    case .apiServerUnreachable: "Check the API server, and NetworkPolicies in the peer's namespace."
    case .rightsMissing: "Apply Starling's manifests again; with Helm, run `helm upgrade`."
    case .crdMissing: "Apply Starling's CRDs again."
    case .objectRefused: "Change the quota or admission policy that the message names."
    case .namespaceUnlabelled: "Label the namespace."
    case .clusterDNSNotForwarding:
      "Check that the cluster's DNS runs, and that it forwards the zones: see `kubernetes.dns.adapter`."
    case .loadBalancerPending: "Check the cluster's load balancer controller."
    case .nodeAgentMissing: "Let the DaemonSet starling-node run on the node."
    case .nodeAgentFailing: "Correct what the message names. If the agent has stopped, restart it."
    case .kubeProxyDown: "Restart kube-proxy on the node."
    }
  }

  /// Empty if no command is right for every site.
  var command: String {
    switch code {
    case .peerUnreachable:
      self[0] == "kubernetes"
        ? "kubectl -n starling-system rollout restart statefulset starling"
        : "systemctl start starlingd"
    case .gossipUDPBlocked, .gossipTCPBlocked, .tunnelDown, .tunnelDetour, .nameServerSilent:
      openPort
    case .clockOffset: "timedatectl set-ntp true"
    case .stateDiffers: "starling log --rejected"
    case .trustAlarm, .editConflict: "starling conflicts"
    case .sliceInvalid, .sliceNotServed, .rangeOverlap: "starling edit slice \(self[0])"
    case .clusterNotJoined: "starling slice leave \(self[0]) \(cluster)"
    case .clusterDrained: "starling undrain \(cluster)"
    case .namespaceNotInSlice:
      "starling slice join \(self[0]) \(cluster)"
        + arguments.dropFirst().map { " --namespace \($0)" }.joined()
    case .packetRulesMissing: "apt-get install nftables"
    case .forwardingOff: "sysctl -w net/ipv4/conf/\(self[0])/forwarding=1"
    case .firewallDropsForwarding:
      FirewallChain(path: Array(arguments.prefix(3))).map { chain in
        let local = arguments.dropFirst(3).compactMap { IPPrefix($0).flatMap(chain.fix(block:)) }
        return ([chain.fix(prefix: GatewayDevice.namePrefix)] + local).joined(separator: "; ")
      } ?? ""
    case .routeConflict: "ip route del \(self[0])"
    case .rightsMissing, .crdMissing:
      "starling install --context \"$(kubectl config current-context)\""
    case .namespaceUnlabelled:
      "kubectl label --overwrite namespace \(self[0]) starling.dev/slice=\(self[1])"
    case .loadBalancerPending: "kubectl -n \(self[0]) describe service \(self[1])"
    case .nodeAgentMissing: "kubectl -n \(self[0]) describe daemonset starling-node"
    case .nodeAgentFailing: "kubectl -n \(self[0]) rollout restart daemonset starling-node"
    case .kubeProxyDown: "kubectl -n kube-system rollout restart daemonset kube-proxy"
    default: ""
    }
  }

  /// The arguments are the transport, the port, and three words for each chain of the host's firewall.
  private var openPort: String {
    guard ["tcp", "udp"].contains(self[0]), let port = UInt16(self[1]) else { return "" }
    return stride(from: 2, to: arguments.count, by: 3).compactMap {
      FirewallChain(path: Array(arguments[$0...].prefix(3)))?.fix(transport: self[0], port: port)
    }.joined(separator: "; ")
  }
}
