internal import Base
internal import Nodes
internal import Slices

/// What to do about a finding.
///
/// An admin types the command, and a finding can come from a cluster that was taken over. So the peer that was asked writes
/// the command itself, and takes nothing from the finding but its `Facts`.
struct Cure {
  let code: FindingCode
  let cluster: String
  let facts: Facts

  var advice: String {
    switch code {
    case .peerUnreachable: peerCure.advice
    case .peerDegraded:
      peerCure.advice
        + (facts.namespace != nil
          ? "" : " If the peer is gone for good, revoke its key: `starling revoke`.")
    case .clusterRebuilt:
      "Replace the cluster's peers. Then start the new peer with an empty data directory, and join with the "
        + "printed token: see docs/guides/recovery.md#replace-a-cluster."
    case .gossipUDPBlocked, .tunnelDown, .tunnelDetour:
      facts.addressFault?.advice(port: port)
        ?? "Allow UDP to \(port), also in firewalls in front of the host."
    case .gossipTCPBlocked:
      "Allow TCP to \(port), or set `advertise` to an address that others can reach."
    case .clockOffset: "Set the clock."
    case .versionSkew: "Finish the upgrade: see docs/guides/upgrade.md."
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
    case .stateUnconfirmed where facts.stateFault == .lost:
      "Let this peer reach another. If all are gone for good, stop it and run `starling restore FILE --data-dir DIR` "
        + "with its backup. Without one, create a new ClusterSet."
    case .stateUnconfirmed where facts.stateFault == .sibling:
      "Start the other peer of this cluster. If it is gone for good, revoke its key: `starling revoke`."
    case .stateUnconfirmed:
      "Let this peer reach these clusters. Remove one that is gone for good, also from its slices: `starling delete cluster NAME --force`."
    case .nameServerSilent: "Allow UDP to \(port)."
    case .trustAlarm: "Revoke the key that this command names."
    case .editConflict: "Apply the manifest that you want. This command shows both values."
    case .sliceInvalid: "Correct the manifest."
    case .sliceNotServed:
      "If the reason is a fault of the host or node, correct that; the peer retries. Otherwise correct the manifest."
    case .clusterInNoSlice:
      "With an admin's key, add it to a slice, or remove it from the ClusterSet."
    case .clusterNotJoined: "Let the cluster join, or remove it from the slice."
    case .clusterDrained: "If its maintenance is over, send traffic to it again."
    case .namespaceNotInSlice: "Add the namespace to the slice."
    case .exportRefused: facts.refusal?.advice ?? "Correct the export, or the slice's `exports`."
    case .exportConflict:
      switch facts.exportFault {
      case .aliasSuffix: "Add the alias's domain to the slice's `dns.suffixes`."
      case .aliasTaken: "Give the service another alias."
      default: "Give the service the same definition in all clusters."
      }
    case .endpointOverlap:
      "Correct the clusters' `ranges`. If they share the network, give both the same label `network`."
    case .noReadyEndpoints:
      "Check that it has Pods and that they are ready. On a host, check `ready` in the services file. A new endpoint also waits until its node or host serves it."
    case .endpointUnreachable:
      "Start the application, or correct its address and port, in the services file or with `starling export`."
    case .checkFailing: "Fix the application, or correct `check.http` in the services file."
    case .probeFailing, .probeNeverAnswered:
      facts.exportFault != .networkPolicy
        ? ""
        : "Admit \(facts.range?.description ?? "the slice's CIDR") with an ipBlock in a NetworkPolicy of the service."
    case .connectionsDenied where facts.entry != nil: outsiderAdvice.text ?? ""
    case .connectionsFailing, .connectionsDenied: facts.callFault?.advice(range: facts.range) ?? ""
    case .connectionsNotCounted: ""
    case .noDataPath:
      "Set the option `platform` to standalone or kubernetes, and restart starlingd."
    case .probesUnavailable: "Start starlingd from its systemd unit, which grants CAP_NET_RAW."
    case .exportUnreachable: ""
    case .noRouteBack:
      "On the server, route the slice through this host\(routeBack.text ?? ""). "
        + "If that route exists, allow the CIDR in the server's firewall."
    case .spreadShort:
      "Correct the entry, or give its clusters room, or opt them in. `explain` has the fix for each cluster."
    case .spreadLimited:
      "Correct what the message names, or leave the cluster out of the spread's `order`."
    case .olderSigner:
      "Upgrade the cluster. Until then, annotate its Slice objects with starling.dev/on-delete=Keep."
    case .signerExpired: "Revoke the grant, and keep the changes that you know."
    case .quotaNearlyFull, .quotaFull:
      facts.quota?.advice(isOfGrant: facts.grant != nil) ?? "Make room for what the message names."
    // `PrimaryDiagnosis` knows the service and the cluster.
    case .databaseSplit, .noPrimary, .primaryNotEnforced, .primaryNotDeclared: ""
    case .blockUnsupported, .accessUnsupported: "Upgrade the cluster, or take it out of the slice."
    case .nameAmbiguous:
      "Let the slice that should answer list the service's namespace for this cluster. Of two equal names, you can rename one."
    case .limitReached:
      "Divide the Service, or give the slices CIDRs that end at an octet, such as a /16."
    case .servicesFileInvalid: "Correct the file. Its last valid content still applies."
    case .capabilityMissing: "Start starlingd from its systemd unit, which grants CAP_NET_ADMIN."
    case .packetRulesMissing:
      "Install nftables. If it is installed, the peer restores its rules within 5 s."
    case .addressMissing: "Give the host this address, or correct `standalone.dns.listen`."
    case .forwardingOff: "Turn forwarding on."
    case .firewallDropsForwarding, .firewallDropsConnections:
      "Accept the packets of slices"
        + (facts.firewall == nil ? ", and make the rule permanent." : ".")
    case .routeConflict: "Delete the route, or give the slice another `cidr`."
    case .rangeOverlap: "Give the slice another `cidr`."
    case .resolverNotForwarding:
      "Forward the zones to the peer: run `starling up --resolver` on the host, or see docs/reference/dns.md#resolvers."
    case .resolverNotAllowed: "Set `standalone.dns.clients: all`, and restart starlingd."
    case .endpointsStale:
      "Fix this cluster's other findings, so that its peers can follow the change."
    case .failbackStalled:
      "Delete the remote endpoints. A peer creates them again when it can write to the API server."
    case .apiServerUnreachable: "Check the API server, and NetworkPolicies in the peer's namespace."
    case .watchFailing: "Fix the API server's error for this type. The peer keeps trying."
    case .objectIgnored: "Delete the objects, or make them smaller."
    case .rightsMissing: "Apply Starling's manifests again; with Helm, run `helm upgrade`."
    case .crdMissing: "Apply Starling's CRDs again."
    case .objectRefused: "Change the quota or admission policy that the message names."
    case .namespaceUnlabelled:
      facts.tool.map { "Add the label to the namespace's manifest in Git: \($0.name) deploys it." }
        ?? "Label the namespace. If a tool deploys it, add the label to its manifest."
    case .labelNotInGit: "Add the label to the namespace's manifest in Git."
    case .sliceMissing: "Apply the slice. If the label is wrong or left over, correct or remove it."
    case .sliceStalled:
      "Correct what the message names: see docs/reference/events.md#a-slice-with-a-spec."
    case .annotationIgnored: "Correct the annotation: see docs/reference/kubernetes.md#services."
    case .reverseZoneMissing:
      "On OpenShift, run `starling install` again. With a DNS of your own, forward the slices' reverse zones to the peers."
    case .clusterDNSNotForwarding:
      "Check that the cluster's DNS runs, and that it forwards the zones: see `kubernetes.dns.adapter`."
    case .loadBalancerPending: "Check the cluster's load balancer controller."
    case .nodeAgentMissing: "Let the DaemonSet starling-node run on the node."
    case .nodeAgentFailing: "Correct what the message names. If the agent has stopped, restart it."
    case .gatewaysUnreachable, .gatewayNotAnswering:
      "If the gateways run, \(GatewayReach.firewallRule), in the security group or the firewall."
    case .kubeProxyDown: "Restart kube-proxy on the node."
    case .singlePeer:
      "Add a second peer. `doctor` then prints the command that admits it."
    case .peerNotAdmitted: "Admit the Pod's key."
    case .peersOnOneNode:
      "The leader moves one peer within a minute. If they stay together, delete this Pod, and \(facts.claim) if the volume is bound to the node."
    case .gatewaysOnOneNode:
      "Delete one Pod, so that it starts on another node. The slice's `gatewayNodes` has to allow a second node."
    case .standbyDNSDown:
      "Let the Deployment starling-names run."
    case .stateNotSaved:
      "Correct what the message names; the peer retries. Until then, keep a `starling backup`."
    }
  }

  /// Empty if no command is right for every site.
  var command: String { template.text ?? "" }

  private var template: Template {
    switch code {
    case .peerUnreachable, .peerDegraded: peerCure.command
    case .gatewayDown, .gatewayDegraded:
      "\(kubectl) describe pods -l app.kubernetes.io/component=gateway"
    case .gossipUDPBlocked, .gossipTCPBlocked, .tunnelDown, .tunnelDetour, .nameServerSilent:
      "\(openPort)"
    case .clusterRebuilt: "starling replace \(cluster)"
    case .clockOffset: "timedatectl set-ntp true"
    case .stateDiffers: "starling log --rejected"
    case .trustAlarm, .editConflict: "starling conflicts"
    case .sliceInvalid, .sliceNotServed, .rangeOverlap: "starling edit slice \(facts.slice)"
    case .clusterInNoSlice: "starling slice join \(facts.slice) \(cluster) --namespace '*'"
    case .clusterNotJoined: "starling slice leave \(facts.slice) \(cluster)"
    case .spreadShort, .spreadLimited: "starling explain spread/\(facts.deployment)"
    case .signerExpired: "starling revoke \(facts.grant)"
    case .quotaNearlyFull, .quotaFull: "starling slice grow \(facts.slice) \(cluster)"
    case .connectionsDenied where facts.callFault != .workloadOutside && facts.entry != .label:
      "starling edit slice \(facts.slice)"
    case .exportConflict where facts.exportFault == .aliasSuffix:
      "starling edit slice \(facts.slice)"
    case .firewallDropsForwarding where facts.firewall == .ufw:
      "ufw route allow in on \(GatewayDevice.namePrefix)+; ufw route allow out on \(GatewayDevice.namePrefix)+"
    case .firewallDropsConnections where facts.firewall == .ufw:
      "ufw allow \(facts.hook == .output ? "out" : "in") on \(GatewayDevice.namePrefix)+"
    case .blockUnsupported, .accessUnsupported: "starling describe slice \(facts.slice)"
    case .clusterDrained: "starling undrain \(cluster)"
    case .namespaceNotInSlice:
      "starling slice join \(facts.slice) \(cluster)\(facts.namespaces.map { " --namespace " + $0 }.joined())"
    case .packetRulesMissing: "apt-get install nftables"
    case .forwardingOff: "sysctl -w net/ipv4/conf/\(facts.device)/forwarding=1"
    case .firewallDropsForwarding: "\(acceptForwarded)"
    case .firewallDropsConnections:
      "\(facts.chain?.fix(prefix: GatewayDevice.namePrefix, isIncoming: facts.hook != .output))"
    case .routeConflict: "ip route del \(facts.range)"
    case .sliceStalled: "kubectl describe slices.starling.dev \(facts.slice)"
    case .rightsMissing, .crdMissing, .standbyDNSDown: "starling repair --cluster \(cluster)"
    case .namespaceUnlabelled where facts.tool == nil:
      "kubectl label --overwrite namespace \(facts.namespace) starling.dev/slice=\(facts.slice)"
    case .failbackStalled:
      "\(kubectl) delete endpointslices -l starling.dev/import=\(facts.service),starling.dev/yields-to"
    case .loadBalancerPending: "\(kubectl) describe service \(facts.service)"
    case .nodeAgentMissing: "\(kubectl) describe daemonset starling-node"
    case .nodeAgentFailing: "\(kubectl) rollout restart daemonset starling-node"
    case .kubeProxyDown: "kubectl -n kube-system rollout restart daemonset kube-proxy"
    case .singlePeer: "\(kubectl) scale statefulset starling --replicas=2"
    case .peerNotAdmitted: "\(admit) \"\(key(of: facts.pod))\""
    case .peersOnOneNode, .gatewaysOnOneNode: "\(kubectl) delete pod \(facts.pod)"
    default: ""
    }
  }

  private static let context = "--context \"$(kubectl config current-context)\""

  /// The key that follows comes from a Pod, and `--` keeps it from being read as a flag.
  private var admit: String { "starling admit --yes \(Self.context) -- \(cluster)" }

  private func key(of pod: String?) -> Template {
    "$(\(kubectl) exec \(pod) -- starling status -o 'jsonpath={.key}')"
  }

  private var kubectl: Template { "kubectl -n \(facts.namespace)" }
  private var port: String { facts.port.map { "port \($0)" } ?? "the port" }
  private var routeBack: Template { ": `ip route add \(facts.range) via \(facts.router)`" }

  private var outsiderAdvice: Template {
    let door: Template = "\(kubectl) annotate service \(facts.service) starling.dev/front-door=true"
    let entry: Template =
      facts.entry == .label
      ? "give its namespace the label `starling.dev/slice=\(facts.slice)`"
      : "add its namespace to the slice"
    return
      "If the caller is an ingress controller, open the Service's front door in \(cluster): `\(door)`. If another caller should reach the service, \(entry)."
  }

  private var peerCure: (advice: String, command: Template) {
    (facts.silence ?? .noAnswer).cure(facts, in: cluster)
  }

  private var acceptForwarded: String? {
    guard let chain = facts.chain else { return nil }
    let local = facts.blocks.compactMap(chain.fix(block:))
    return ([chain.fix(prefix: GatewayDevice.namePrefix)] + local).joined(separator: "; ")
  }

  /// If the address has a fault, an open port helps only in a private network.
  private var openPort: String? {
    guard facts.addressFault ?? .unshared == .unshared, let transport = facts.transport,
      let port = facts.port
    else { return nil }
    return facts.inputChains.map { $0.fix(transport: transport.rawValue, port: port) }.joined(
      separator: "; ")
  }
}

extension Facts {
  /// The words for the volume claim of a peer's Pod.
  var claim: String { pod.map { "its claim data-\($0)" } ?? "its claim" }
}
