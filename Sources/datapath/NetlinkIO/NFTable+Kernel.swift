public import Netlink
public import POSIX

extension NFTable {
  /// Returns a hash of the chains and rules that the kernel has under this table's name; `nil` if it lacks the table.
  ///
  /// Within one process it stays equal until they change. The elements of sets and named counters do not count.
  public func fingerprint() throws(SystemError) -> Int? {
    let socket = try NetlinkSocket(.netfilter)
    var replies: [NetlinkReply] = []
    for request in listing { replies += try socket.request(request, "cannot read nftables") }
    let found = contents(replies)
    return found.isEmpty ? nil : found.hashValue
  }
}
