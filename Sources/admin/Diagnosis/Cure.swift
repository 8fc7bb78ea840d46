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
    case .peerUnreachable: peerCure.advice
    case .peerDegraded:
      peerCure.advice
        + (arguments.count > 1
          ? "" : " If the peer is gone for good, revoke its key: `starling revoke`.")
    case .clusterRebuilt:
      "Replace the cluster's peers. Then start the new peer with an empty data directory, and join with the token "
        + "that this command prints: see docs/how-to/replace-a-cluster.md."
    case .gossipUDPBlocked, .tunnelDown, .tunnelDetour:
      addressFault?.advice(port: self[2])
        ?? "Allow UDP to port \(self[1]), also in firewalls in front of the host."
    case .gossipTCPBlocked:
      "Allow TCP to port \(self[1]), or set `advertise` to an address that others can reach."
    case .clockOffset: "Set the clock."
    case .versionSkew: "Finish the upgrade: see docs/how-to/upgrade.md."
    case .stateDiffers: "Look for changes that this peer refused."
    case .gatewayDown: "Start the gateway, or correct what stops it."
    case .gatewayDegraded: "Start the gateway. The others carry its traffic meanwhile."
    case .tunnelDegraded:
      "Check that the gateway and its machine run, and allow UDP to its addresses. The others carry its traffic meanwhile."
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
    case .sliceInvalid: "Correct the manifest."
    case .sliceNotServed:
      "If the reason is a fault of the host or node, correct that; the peer retries. Otherwise correct the manifest."
    case .clusterNotJoined: "Let the cluster join, or remove it from the slice."
    case .clusterDrained: "If its maintenance is over, send traffic to it again."
    case .namespaceNotInSlice: "Add the namespace to the slice."
    case .exportRefused: "Correct the export, or the slice's `exports`."
    case .exportConflict: "Give the service the same definition in all clusters."
    case .endpointOverlap:
      "Correct the clusters' `ranges`. If they share the network, give both the same label `network`."
    case .noReadyEndpoints:
      "Check the readiness of its Pods, or `ready` in the services file. A new endpoint also waits until its node or host serves it."
    case .endpointUnreachable:
      "Start the application, or correct its address and `targetPort` in the services file."
    case .exportUnreachable: (TrafficSide(rawValue: self[0]) ?? .exporter).advice
    case .noRouteBack:
      "On the server, route the slice through this host: `ip route add \(self[0]) via \(self[1])`. "
        + "If that route exists, allow the range in the server's firewall."
    case .spreadShort:
      "Correct the entry, or give its clusters room or consent. `explain` has the cure for each cluster."
    case .servicesFileInvalid: "Correct the file. Its last valid content stays in force."
    case .capabilityMissing: "Start starlingd from its systemd unit, which grants CAP_NET_ADMIN."
    case .packetRulesMissing:
      "Install nftables. If it is installed, the peer restores its rules within 5 s."
    case .addressMissing: "Give the host this address, or correct `standalone.dns.listen`."
    case .forwardingOff: "Turn forwarding on."
    case .firewallDropsForwarding, .firewallDropsConnections:
      "Accept the packets of slices, and make the rule permanent."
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
    case .singlePeer:
      "Add a second peer. If `starling install` set the cluster up, running it again does the same as this command."
    case .peerNotAdmitted: "Admit the Pod's key."
    case .peersOnOneNode:
      "The leader moves one peer within a minute. If they stay together, delete this Pod, and its claim data-\(self[1]) if the volume is bound to the node."
    case .gatewaysOnOneNode:
      "Delete one Pod, so that it starts on another node. The slice's `gatewayNodes` has to allow a second node."
    case .standbyDNSDown:
      "Let the Deployment starling-names run. If it is missing, apply Starling's manifests again."
    case .stateNotSaved:
      "Correct what the message names; the peer retries. Until then, keep a `starling backup`."
    }
  }

  /// Empty if no command is right for every site.
  var command: String {
    switch code {
    case .peerUnreachable, .peerDegraded: peerCure.command
    case .gatewayDown, .gatewayDegraded:
      arguments.isEmpty
        ? "" : "kubectl -n \(self[0]) describe pods -l app.kubernetes.io/component=gateway"
    case .gossipUDPBlocked, .gossipTCPBlocked, .tunnelDown, .tunnelDetour, .nameServerSilent:
      openPort
    case .clusterRebuilt: "starling replace \(cluster)"
    case .clockOffset: "timedatectl set-ntp true"
    case .stateDiffers: "starling log --rejected"
    case .trustAlarm, .editConflict: "starling conflicts"
    case .sliceInvalid, .sliceNotServed, .rangeOverlap: "starling edit slice \(self[0])"
    case .clusterNotJoined: "starling slice leave \(self[0]) \(cluster)"
    case .spreadShort: "starling explain spread/\(self[0])"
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
    case .firewallDropsConnections:
      FirewallChain(path: Array(arguments.prefix(3)))?
        .fix(prefix: GatewayDevice.namePrefix, isIncoming: self[3] != "output") ?? ""
    case .routeConflict: "ip route del \(self[0])"
    case .rightsMissing, .crdMissing: "starling install \(Self.context)"
    case .namespaceUnlabelled:
      "kubectl label --overwrite namespace \(self[0]) starling.dev/slice=\(self[1])"
    case .loadBalancerPending: "kubectl -n \(self[0]) describe service \(self[1])"
    case .nodeAgentMissing: "kubectl -n \(self[0]) describe daemonset starling-node"
    case .nodeAgentFailing: "kubectl -n \(self[0]) rollout restart daemonset starling-node"
    case .kubeProxyDown: "kubectl -n kube-system rollout restart daemonset kube-proxy"
    case .singlePeer:
      "kubectl -n \(self[0]) scale statefulset starling --replicas=2 && "
        + "until key=\(key(of: "starling-1")); do sleep 3; done && \(admit) \"$key\""
    case .peerNotAdmitted: "\(admit) \"\(key(of: self[1]))\""
    case .peersOnOneNode, .gatewaysOnOneNode: "kubectl -n \(self[0]) delete pod \(self[1])"
    case .standbyDNSDown:
      "kubectl -n \(self[0]) scale deployment starling-names --current-replicas=0 --replicas=1 2>/dev/null || "
        + "kubectl -n \(self[0]) describe deployments,pods -l app.kubernetes.io/component=names"
    default: ""
    }
  }

  private static let context = "--context \"$(kubectl config current-context)\""

  /// The key that follows comes from a Pod, and `--` keeps it from being read as a flag.
  private var admit: String { "starling admit --yes \(Self.context) -- \(cluster)" }

  private func key(of pod: String) -> String {
    "$(kubectl -n \(self[0]) exec \(pod) -- starling status -o 'jsonpath={.key}')"
  }

  /// The arguments are a `SilenceCause`, and for a Pod that its sibling sees, the namespace and the Pod's name.
  private var peerCure: (advice: String, command: String) {
    (SilenceCause(rawValue: self[0]) ?? .noAnswer).cure(namespace: self[1], pod: self[2])
  }

  private var addressFault: SiteAddresses.Fault? { SiteAddresses.Fault(rawValue: self[0]) }

  /// The arguments are the transport, the port, and three words for each chain of the host's firewall. The fault of an
  /// address can come before them; then an open port helps only in a private network.
  private var openPort: String {
    let start = addressFault == .unshared ? 1 : 0
    let transport = self[start]
    guard ["tcp", "udp"].contains(transport), let port = UInt16(self[start + 1]) else { return "" }
    return stride(from: start + 2, to: arguments.count, by: 3).compactMap {
      FirewallChain(path: Array(arguments[$0...].prefix(3)))?.fix(transport: transport, port: port)
    }.joined(separator: "; ")
  }
}
