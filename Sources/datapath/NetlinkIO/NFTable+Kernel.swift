public import Netlink
public import POSIX

extension NFTable {
  /// Replaces the kernel's table of this name, and keeps the elements of the sets that stay. Returns true if it has written.
  public func write() throws(SystemError) -> Bool {
    let socket = try NetlinkSocket(.netfilter)
    let action = "cannot write the nftables table inet \(name)"
    let present = try socket.request(chainListing, action)
    guard !contents(present).isEmpty || !chains.isEmpty else { return false }
    // A listing of sets fails if their table is missing (`nf_tables_getset`).
    let sets = contents(present).isEmpty ? [] : try socket.request(setListing, action)
    try socket.request(replacement(chains: present, sets: sets), action)
    return true
  }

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
