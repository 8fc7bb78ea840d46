public import Netlink
public import POSIX
public import Rulesets

extension RuleChange<[NFTerm]> {
  /// Carries the change out. A replacement keeps the elements of the sets that stay. Returns true if it has written.
  public func write() throws(SystemError) -> Bool {
    let socket = try NetlinkSocket(.netfilter)
    switch self {
    case .edit(let edit):
      try socket.request(NFTable.transaction(for: edit), "cannot edit nftables")
    case .replace(let table):
      let action = "cannot write the nftables table inet \(table.name)"
      let present = try socket.request(table.chainListing, action)
      let isPresent = !table.contents(present).isEmpty
      guard isPresent || !table.chains.isEmpty else { return false }
      // A listing of sets fails if their table is missing (`nf_tables_getset`).
      let sets = isPresent ? try socket.request(table.setListing, action) : []
      try socket.request(table.replacement(chains: present, sets: sets), action)
    }
    return true
  }
}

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
