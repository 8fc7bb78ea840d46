import Glibc
import Netlink
import NetlinkIO
internal import POSIX

/// Finds out whether kube-proxy translates the calls of this node's Pods. Rules of `iptables-legacy` cannot be seen.
enum KubeProxy {
  /// The first is that of the modes iptables and IPVS (kubernetes/kubernetes, `pkg/proxy/*/proxier.go`).
  private static let chains: [(table: String, name: String)] = [
    ("nat", "KUBE-SERVICES"), ("kube-proxy", "services"),
  ]

  /// The devices of plugins that translate beside kube-proxy: `HostDevice` in cilium/cilium, `BPFInDev` in
  /// projectcalico/calico, and `defaultHostGateway` in antrea-io/antrea.
  private static let rivals: [String] = ["cilium_host", "bpfin.cali", "antrea-gw0"]

  static var isInUse: Bool { hasRules && rivals.allSatisfy { if_nametoindex($0) == 0 } }

  private static var hasRules: Bool {
    chains.flatMap { NFTable.lookups(ofChain: $0.name, in: $0.table) }.contains {
      (try? NetlinkSocket(.netfilter).request($0, "cannot read nftables")) != nil
    }
  }
}
