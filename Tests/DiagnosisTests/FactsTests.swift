import Base
import Testing

@testable import Diagnosis

extension Finding {
  /// A finding as another peer sends it.
  init(_ code: FindingCode, _ object: String, _ message: String, arguments: [String]) {
    self.init(code, object, message)
    self.arguments = arguments
  }
}

@Suite struct FactsTests {
  /// The words that earlier releases send, and the commands that they make of them.
  private static let released: [(FindingCode, String, String)] = [
    (.peerUnreachable, "stopped", "systemctl start starlingd"),
    (.peerDegraded, "nodeDown ns p", "kubectl -n ns delete pod p --force"),
    (.peerDegraded, "podMissing ns", "kubectl -n ns scale statefulset starling --replicas=2"),
    (
      .nameServerSilent, "udp 53 ip filter INPUT inet t c",
      "iptables -I INPUT -p udp --dport 53 -j ACCEPT; nft insert rule inet t c udp dport 53 accept"
    ),
    (.tunnelDown, "unshared udp 7900 inet t c", "nft insert rule inet t c udp dport 7900 accept"),
    (.tunnelDown, "stale udp 7900 inet t c", ""),
    (.gatewayDown, "", ""),
    (.gatewayDown, "ns", "kubectl -n ns describe pods -l app.kubernetes.io/component=gateway"),
    (.sliceNotServed, "blue", "starling edit slice blue"),
    (.clusterNotJoined, "blue", "starling slice leave blue a"),
    (.spreadShort, "shop/web", "starling explain spread/shop/web"),
    (.namespaceNotInSlice, "blue x y", "starling slice join blue a --namespace x --namespace y"),
    (
      .namespaceUnlabelled, "x blue",
      "kubectl label --overwrite namespace x starling.dev/slice=blue"
    ),
    (.exportRefused, "", ""),
    (.noRouteBack, "10.1.0.0/16 192.0.2.1", ""),
    (.noRouteBack, "10.1.0.0/16 HOST", ""),
    (.routeConflict, "10.1.0.0/24", "ip route del 10.1.0.0/24"),
    (.forwardingOff, "eth0", "sysctl -w net/ipv4/conf/eth0/forwarding=1"),
    (.firewallDropsConnections, "ip filter OUTPUT output", "iptables -I OUTPUT -o sl-+ -j ACCEPT"),
    (
      .firewallDropsForwarding, "ip filter FORWARD 10.1.0.0/24",
      "iptables -I FORWARD -i sl-+ -j ACCEPT; iptables -I FORWARD -o sl-+ -j ACCEPT; iptables -I FORWARD -m conntrack --ctstate DNAT --ctorigdst 10.1.0.0/24 -j ACCEPT"
    ),
    (.loadBalancerPending, "ns s", "kubectl -n ns describe service s"),
    (.nodeAgentMissing, "ns", "kubectl -n ns describe daemonset starling-node"),
    (.peersOnOneNode, "ns p", "kubectl -n ns delete pod p"),
    (
      .peerNotAdmitted, "ns p",
      #"starling admit --yes --context "$(kubectl config current-context)" -- a "$(kubectl -n ns exec p -- starling status -o 'jsonpath={.key}')""#
    ),
  ]

  @Test(arguments: released)
  func earlierReleasesUseTheSameWords(code: FindingCode, text: String, command: String) {
    let words = text.split(separator: " ").map(String.init)
    let finding = Finding(code, "", "", arguments: words)
    #expect(finding.facts?.words(of: code) == words)
    #expect(finding.attributed(to: "a").command == command)
  }

  @Test(arguments: FindingCode.allCases)
  func onlyPlainWordsMakeACommand(code: FindingCode) {
    for word in ["two words", "--flag", "a;b", "$x", ""] {
      #expect(Finding(code, "", "", arguments: ["ns", word]).attributed(to: "a").command == "")
    }
  }

  @Test func aMissingOrMalformedFactLeavesAdviceWithoutACommand() {
    let lists: [FindingCode: [String]] = [
      .peersOnOneNode: ["ns"], .peerDegraded: ["nodeDown"], .singlePeer: [], .sliceInvalid: [],
      .routeConflict: ["default"], .nameServerSilent: ["udp", "70000", "inet", "t", "c"],
    ]
    for (code, words) in lists {
      let shown = Finding(code, "", "", arguments: words).attributed(to: "a")
      #expect(shown.command == "" && !shown.advice.contains("at a peer of"), "\(code)")
    }
  }

  @Test func manyLongFindingsFitIntoOneAnswer() {
    let note = String(repeating: "x", count: 1024)
    let shown = (0..<2000).map { Finding(reason: "R\($0 % 20)", "service/\($0)", note, slice: nil) }
      .bounded
    #expect(shown.count == 80 && Set(shown.map(\.code)).count == 20)
  }
}
