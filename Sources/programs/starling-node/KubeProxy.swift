import Glibc
import Netlink
import NetlinkIO
internal import POSIX

/// Finds out whether this node has kube-proxy's rules.
enum KubeProxy {
  /// The first is that of the modes iptables and IPVS (kubernetes/kubernetes, `pkg/proxy/*/proxier.go`).
  private static let chains: [(table: String, name: String)] = [
    ("nat", "KUBE-SERVICES"), ("kube-proxy", "services"),
  ]

  /// The devices of plugins that translate beside kube-proxy: `HostDevice` in cilium/cilium, `BPFInDev` in
  /// projectcalico/calico, and `defaultHostGateway` in antrea-io/antrea.
  private static let rivals: [String] = ["cilium_host", "bpfin.cali", "antrea-gw0"]

  /// The kernel gives a legacy table only whole. A larger one has thousands of rules, and counts as kube-proxy's unread.
  private static let legacyLimit: Int = 1 << 20

  /// `nil` if a table changed while it was read.
  static var isPresent: Bool? { hasRules ? true : hasLegacyRules }

  /// A guess for a node on which no `TranslationProbe` has had a result.
  static var mayBeBypassed: Bool { rivals.contains { if_nametoindex($0) != 0 } }

  private static var hasLegacyRules: Bool? {
    for table in LegacyNATTable.all {
      guard let size = table.size else { continue }
      let isFound = size > legacyLimit ? true : table.hasChain(chains[0].name, size: size)
      if isFound != false { return isFound }
    }
    return false
  }

  private static var hasRules: Bool {
    chains.flatMap { NFTable.lookups(ofChain: $0.name, in: $0.table) }.contains {
      (try? NetlinkSocket(.netfilter).request($0, "cannot read nftables")) != nil
    }
  }
}
