"""Planted bugs: each must be caught by some invariant of the swarm.

An entry is (name, file, text, replacement); `MUTANT` in the replacement is a condition that is true
where this bug is the active one, and the text has to occur exactly once. Nothing of this is in the
sources: `run.py` applies all of them to a copy.
"""

EVIDENCE = "Sources/agreement/Membership/Evidence.swift"
RULES = "Sources/agreement/Replication/State/CountingRules.swift"
STATE = "Sources/agreement/Replication/State/ReplicatedState.swift"
CLOCK = "Sources/agreement/Replication/State/HybridClock.swift"
WRITES = "Sources/agreement/Replication/State/RegisterWrites.swift"
FLOORS = "Sources/agreement/Replication/State/CountingFloors.swift"
ADMISSION = "Sources/agreement/Replication/State/Admission.swift"
REGISTERS = "Sources/agreement/Replication/State/RegisterIndex.swift"
SESSIONS = "Sources/agreement/Replication/AntiEntropy/AntiEntropySessions.swift"
SCHEDULE = "Sources/agreement/Replication/AntiEntropy/AntiEntropySchedule.swift"
PUSH = "Sources/agreement/Replication/Dissemination/Dissemination.swift"
CONTROLLER = "Sources/slices/Controller/Controller.swift"
LEDGER = "Sources/slices/Controller/ExportLedger.swift"
RECORDS = "Sources/slices/Controller/ClusterRecords.swift"
REACHABILITY = "Sources/slices/Controller/ReachabilityTracker.swift"
SILENCE = "Sources/slices/Controller/SilenceTracker.swift"
OPERATOR = "Sources/kubernetes/Operator/Operator.swift"
BORROWED = "Sources/kubernetes/Operator/Routes/BorrowedEndpoints.swift"
DELIVERY = "Sources/kubernetes/Operator/Routes/Delivery.swift"
STALE = "Sources/kubernetes/Operator/Routes/StaleEndpoints.swift"
CLAIMS = "Sources/kubernetes/Operator/Services/NameClaims.swift"
SHARES = "Sources/slices/Slices/Spread/SpreadShares.swift"
KEEPER = "Sources/slices/Controller/Spread/ReplicaKeeper.swift"
FAULTS = "Simulations/Simulator/Faults.swift"
WORLD = "Simulations/Simulator/Transport.swift"


def rule(name):
    """One rule of counting is off."""
    return (f"state: {name} is off", RULES, "init() {}", f"init() {{\n    if MUTANT {{ {name} = false }}\n//NEXT\n  }}")


MUTANTS = [
    rule("keepListsSpare"),
    rule("floorsFromAboveBind"),
    rule("contextsCover"),
    rule("coveringNeedsAuthor"),
    rule("siblingsAreBounded"),
    rule("newerFloorsReplace"),
    (
        "state: any signature will do", ADMISSION,
        "guard changeset.endorsements.count == 1,\n        signers(of: changeset, root: nil)",
        "guard changeset.endorsements.count == 1,\n        MUTANT || signers(of: changeset, root: nil)",
    ),
    (
        "state: any key may write under a grant", STATE,
        "guard root?.keys.contains(changeset.author) ??",
        "guard MUTANT || root?.keys.contains(changeset.author) ??",
    ),
    (
        "state: the root's signature is not looked at", ADMISSION,
        "guard !signers.isEmpty else { return .badSignature }",
        "if MUTANT { return nil }\n    guard !signers.isEmpty else { return .badSignature }",
    ),
    (
        "state: a removed changeset stays in the digest", REGISTERS,
        "      scopes[table].digest.remove(changeset.id)\n",
        "      if !MUTANT { scopes[table].digest.remove(changeset.id) }\n",
    ),
    (
        "state: a changed value stays in the view", REGISTERS,
        "      scopes[table].view.subtract(record.share)\n",
        "      if !MUTANT { scopes[table].view.subtract(record.share) }\n",
    ),
    (
        "state: the first value that came is in force", REGISTERS,
        "    return live.sorted {\n",
        "    if MUTANT { return live }\n    return live.sorted {\n",
    ),
    (
        "state: the clock judges what members relay", STATE,
        "if source == .client, let refusal",
        "if source == .client || MUTANT, let refusal",
    ),
    (
        "state: a wrong clock is followed when it is right again", CLOCK,
        "    latest = min(max(wall, after), bound)",
        "    latest = MUTANT ? max(wall, HybridTime(rawValue: latest.rawValue + 1)) : min(max(wall, after), bound)",
    ),
    (
        "state: siblings above the bound are refused in the order of arrival", WRITES,
        "if let first = rest.min(by: { isLater($1, $0, engine) }) {",
        "if let first = MUTANT ? Optional(new) : rest.min(by: { isLater($1, $0, engine) }) {",
    ),
    (
        "state: a client's change from the future is taken", ADMISSION,
        "if theirs > ours &+ limits.aheadMilliseconds {",
        "if !MUTANT, theirs > ours &+ limits.aheadMilliseconds {",
    ),
    (
        "state: a member revokes others", FLOORS,
        "    for above in grantsAbove(grant) {",
        "    for above in MUTANT ? grants.indices.map({ GrantIndex($0) }) : grantsAbove(grant) {",
    ),
    (
        "join: a token's key signs enrolments itself", STATE,
        "(grant.subject == changeset.author)",
        "(grant.subject == changeset.author || MUTANT && grant.joinKey == changeset.author)",
    ),
    (
        "join: a token admits all who have it", "Sources/agreement/Peer/PeerJoining.swift",
        "    let enrolments = state.grants(under: token.id)",
        "    let enrolments = MUTANT ? [] : state.grants(under: token.id)",
    ),
    (
        "storage: deletions are not stored", STATE,
        "      changes.toStore.append(changeset)",
        "      if !MUTANT || changeset.writes.first?.value != nil { changes.toStore.append(changeset) }",
    ),
    (
        "storage: acknowledged before it is durable", WORLD,
        "    case .store(let changesets): write(changesets, on: machine)",
        "    case .store(let changesets):\n      if MUTANT { queue.add(.script { $0.handle(.stored(changesets.map(\\.id)), at: machine.index) }, for: machine.index, at: now) } else { write(changesets, on: machine) }",
    ),
    (
        "storage: a boot epoch is used twice", FAULTS,
        "    machine.configuration.bootEpoch = machine.disk.bootEpoch\n",
        "    if !MUTANT { machine.configuration.bootEpoch = machine.disk.bootEpoch }\n",
    ),
    (
        "membership: a forged record counts", EVIDENCE,
        "guard new.isSigned(by: key, clusterSet: identity.clusterSet, crypto: crypto) else {\n      return rejectForgery(from: sender, now: now, &effects)\n    }\n    accept(",
        "guard MUTANT || new.isSigned(by: key, clusterSet: identity.clusterSet, crypto: crypto) else {\n      return rejectForgery(from: sender, now: now, &effects)\n    }\n    accept(",
    ),
    (
        "membership: a stale record counts", EVIDENCE,
        "guard new.incarnation > known.incarnation else {\n        correct(sender, about: slot",
        "guard MUTANT || new.incarnation > known.incarnation else {\n        correct(sender, about: slot",
    ),
    (
        "membership: an accused member does not refute", EVIDENCE,
        "    guard !isLeaving else { return false }\n    guard let key = key(of: accusation.accuser)",
        "    guard !isLeaving, !MUTANT else { return false }\n    guard let key = key(of: accusation.accuser)",
    ),
    (
        "membership: one accuser is enough", "Sources/agreement/Membership/Suspicion.swift",
        "    if count < needed || isDegraded(slot) { return high }\n",
        "    if MUTANT { return .milliseconds(1) }\n    if count < needed || isDegraded(slot) { return high }\n",
    ),
    (
        "membership: the dead are not probed", "Sources/agreement/Membership/Healing.swift",
        "    if table.count(.dead) > 0,",
        "    if !MUTANT, table.count(.dead) > 0,",
    ),
    (
        "membership: views are not compared", "Sources/agreement/Membership/Synchronising.swift",
        "    guard view != table.view else {",
        "    guard !MUTANT, view != table.view else {",
    ),
    (
        "anti-entropy: every digest looks equal", SCHEDULE,
        "    if remote == state.index.digest {",
        "    if MUTANT || remote == state.index.digest {",
    ),
    (
        "anti-entropy: deliveries are not taken", SESSIONS,
        "    if !wanted.isEmpty {\n      let few",
        "    if !wanted.isEmpty, !MUTANT {\n      let few",
    ),
    (
        "anti-entropy: a removed changeset stays in the sketch", "Sources/agreement/Replication/AntiEntropy/AntiEntropy.swift",
        "    for id in removed { scopes[scope]?.index.remove(id) }",
        "    if !MUTANT { for id in removed { scopes[scope]?.index.remove(id) } }",
    ),
    (
        "dissemination: duplicates are sent on", PUSH,
        "      if recent.contains(changeset.id) || source.changeset(changeset.id) != nil {",
        "      if MUTANT { for peer in neighbours(changeset.scope) { _ = push([changeset], to: peer, now: now, effects: &effects) } }\n      if recent.contains(changeset.id) || source.changeset(changeset.id) != nil {",
    ),
    (
        "dissemination: everything goes by datagram", PUSH,
        "reliable: size > SyncLimits.datagramBytes))",
        "reliable: !MUTANT && size > SyncLimits.datagramBytes))",
    ),
    (
        "peer: changed trust is not followed", "Sources/agreement/Peer/PeerMembership.swift",
        "    adopt(Groundwork.admission(state, crypto, known: admitted), now",
        "    if MUTANT { return }\n    adopt(Groundwork.admission(state, crypto, known: admitted), now",
    ),
    (
        "membership: what the expelled said stands", "Sources/agreement/Membership/Suspicion.swift",
        "    for slot in cases.map(\\.slot) {",
        "    for slot in MUTANT ? [] : cases.map(\\.slot) {",
    ),
    (
        "addresses: a block that another holds is active too", "Sources/slices/Slices/View/SliceResolver.swift",
        "        if let holder = holders[index], holder != member.cluster {",
        "        if !MUTANT, let holder = holders[index], holder != member.cluster {",
    ),
    (
        "addresses: endpoints outside their block are believed", "Sources/slices/Slices/View/ExportResolver.swift",
        "        if member.endpointRanges.contains(endpoint.address) {",
        "        if MUTANT || member.endpointRanges.contains(endpoint.address) {",
    ),
    (
        "dns: whether a cluster can be reached is not asked", "Sources/slices/Slices/Traffic/EndpointSelection.swift",
        "    let reachable = serving.filter { reachability.canReach($0) }",
        "    let reachable = serving.filter { MUTANT || reachability.canReach($0) }",
    ),
    (
        "dns: an exporter chooses for the clients of others", "Sources/slices/Slices/Traffic/EndpointSelection.swift",
        "    let affinity = service.export(of: local)?.affinity",
        "    let affinity = MUTANT ? service.exports.compactMap(\\.affinity).first : service.export(of: local)?.affinity",
    ),
    (
        "dns: names are not rebuilt when clusters go", "Sources/slices/Naming/Reconcile/DNSReconciler.swift",
        "        let shifted = sources.reachability.changes(since: old.reachability, in: slice)",
        "        let shifted = MUTANT ? [] : sources.reachability.changes(since: old.reachability, in: slice)",
    ),
    (
        "slices: the view does not follow exports", "Sources/slices/Slices/View/ClustersetView.swift",
        "drafts[name]?.update(exports: paths, from: source)",
        "MUTANT ? [] : drafts[name]?.update(exports: paths, from: source)",
    ),
    (
        "tunnel: packets are accepted twice", "Sources/support/Base/ReplayWindow.swift",
        "    return seen[Int(counter >> 6 & mask)] & 1 << (counter & 63) == 0",
        "    return MUTANT || seen[Int(counter >> 6 & mask)] & 1 << (counter & 63) == 0",
    ),
    (
        "tunnel: a counter is handed out twice", "Sources/datapath/Tunnel/TransmitTable.swift",
        "    lanes[state].next += UInt64(segments)",
        "    if !MUTANT || lanes[state].next % 100 != 99 { lanes[state].next += UInt64(segments) }",
    ),
    (
        "tunnel: the epoch before goes at once", "Sources/datapath/Tunnel/EpochMachine.swift",
        "    let grace = max(timing.previousEpochLeast, probeTimeout * 3)",
        "    let grace = MUTANT ? Duration.zero : max(timing.previousEpochLeast, probeTimeout * 3)",
    ),
    (
        "kubernetes: what a new list does not name stays", "Sources/kubernetes/Kubernetes/Watch/WatchMachine.swift",
        "store.keepOnly(listed)",
        "store.keepOnly(MUTANT ? listed.union(store.keys) : listed)",
    ),
    (
        "kubernetes: a version that is gone is watched from again", "Sources/kubernetes/Kubernetes/Watch/WatchMachine.swift",
        "if asked == .list { listsWhole = true }",
        "if asked == .list { listsWhole = true }\n    if MUTANT { return wait(then: .watch, now: now) }",
    ),
    (
        "kubernetes: failures are not waited for", "Sources/kubernetes/Kubernetes/Watch/Backoff.swift",
        "    let doublings = min(failures, 20)",
        "    if MUTANT { return .milliseconds(10) }\n    let doublings = min(failures, 20)",
    ),
    (
        "kubernetes: a deletion within a watch is passed over", "Sources/kubernetes/Kubernetes/Watch/WatchMachine.swift",
        "      guard let key = item?.key else { return true }",
        "      guard !MUTANT, let key = item?.key else { return true }",
    ),
    (
        "controller: a new cluster is not reached", REACHABILITY,
        "others.intersection(answering ?? heard)",
        "others.intersection(MUTANT ? [] : answering ?? heard)",
    ),
    (
        "controller: dead clusters are reached", REACHABILITY,
        "reachable: others.intersection(",
        "reachable: MUTANT ? others : others.intersection(",
    ),
    (
        "controller: services that are not known yet are gone", CONTROLLER,
        "guard let services = local.services else {",
        "guard let services = local.services ?? (MUTANT ? LocalServices() : nil) else {",
    ),
    (
        "controller: exports are never deleted", CONTROLLER,
        "if !pass.local.isComplete {",
        "if MUTANT || !pass.local.isComplete {",
    ),
    (
        "controller: clients of a slice do not see its names", CONTROLLER,
        "?? ClientViews(others: Set(slices))",
        "?? ClientViews(others: MUTANT ? [] : Set(slices))",
    ),
    (
        "controller: names keep to the view as it was", CONTROLLER,
        "    if peer.hasSuspects {",
        "    if MUTANT { change?.services = [:] }\n    if peer.hasSuspects {",
    ),
    (
        "controller: slices that changed keep their names", CONTROLLER,
        "    if peer.hasSuspects {",
        "    if MUTANT { change?.slices = [] }\n    if peer.hasSuspects {",
    ),
    (
        "controller: others do not learn of its gateways", RECORDS,
        "guard let replicas = local.replicas else { return [] }",
        "guard !MUTANT, let replicas = local.replicas else { return [] }",
    ),
    (
        "controller: gateways are hidden", RECORDS,
        "if member?.gatewaySettings.type == .relay {",
        "if MUTANT || member?.gatewaySettings.type == .relay {",
    ),
    (
        "controller: tunnels lead to blocks of before", "Sources/slices/Slices/Reconcile/GatewayReconciler.swift",
        "let gateways = member.gateways.filter { $0.block == member.blockIndex }",
        "let gateways = member.gateways.filter { MUTANT ? $0.block != member.blockIndex : $0.block == member.blockIndex }",
    ),
    (
        "controller: an old state denies names", CONTROLLER,
        "doubt: peer.doubt, withheld",
        "doubt: MUTANT ? Doubt() : peer.doubt, withheld",
    ),
    (
        "controller: endpoints get no packet rules", "Sources/datapath/Standalone/HostPlanner.swift",
        "local: services, endpoints: endpoints,",
        "local: services, endpoints: MUTANT ? [] : endpoints,",
    ),
    (
        "controller: every namespace enters a slice", "Sources/datapath/Standalone/Rules/HostSlices.swift",
        "if member.includes(namespace: owner.key) {",
        "if MUTANT || member.includes(namespace: owner.key) {",
    ),
    (
        "controller: certificates are not renewed", "Sources/slices/Controller/GatewayPlanner.swift",
        "        out.issued.append(place)",
        "        if MUTANT, present[place] != nil { continue }\n        out.issued.append(place)",
    ),
    (
        "controller: a tunnel expects the own certificate", "Sources/slices/Controller/GatewayPlanner.swift",
        "identity(of: remote, in: tunnel.cluster)",
        "identity(of: remote, in: MUTANT ? configuration.cluster : tunnel.cluster)",
    ),
    (
        "traffic: an endpoint is published before its node serves it", LEDGER,
        "guard let unserved = unserved[export.service] else",
        "guard !MUTANT, let unserved = unserved[export.service] else",
    ),
    (
        "traffic: a removed export falls back to the cluster's own slice addresses",
        "Sources/kubernetes/Operator/Services/ServicePlan.swift",
        "own: local?.reached ?? []",
        "own: local?.reached ?? (MUTANT ? nil : [])",
    ),
    (
        "traffic: a withdrawn endpoint stops being served at once", LEDGER,
        "guard now < withdrawal.end,",
        "guard !MUTANT, now < withdrawal.end,",
    ),
    (
        "traffic: in force while a node lags", OPERATOR,
        "!sliceRollout.lagging.isEmpty",
        "(!MUTANT && !sliceRollout.lagging.isEmpty)",
    ),
    (
        "traffic: in force while a gateway lags", OPERATOR,
        "gateways.isLagging(objects)",
        "(!MUTANT && gateways.isLagging(objects))",
    ),
    (
        "traffic: names have an address before access filters do", CONTROLLER,
        "delay: local.filterDelay",
        "delay: MUTANT ? .zero : local.filterDelay",
    ),
    (
        "traffic: a new access filter lacks withdrawn addresses", "Sources/slices/Controller/FilteredImports.swift",
        "    for slice in slices {",
        "    for slice in slices where !MUTANT || slice.access.mode != .off {",
    ),
    (
        "traffic: a Pod of an earlier rollout stands in", LEDGER,
        "entry.stillServing.intersection(offered)",
        "MUTANT ? entry.stillServing.subtracting(unconfirmed) : entry.stillServing.intersection(offered)",
    ),
    (
        "traffic: a new leader keeps its own addresses", LEDGER,
        "    guard let inherited else { return [] }\n    var adoption",
        "    guard !MUTANT, let inherited else { return [] }\n    var adoption",
    ),
    (
        "traffic: a cluster without peers keeps its traffic", REACHABILITY,
        "found.demoted = others",
        "found.demoted = MUTANT ? [] : others",
    ),
    (
        "traffic: a restart ends a demotion", REACHABILITY,
        "inherited: local.demoted",
        "inherited: MUTANT ? [] : local.demoted",
    ),
    (
        "spread: replicas end before their replacements are ready", SHARES,
        "min(report.ready, report.share, self[member.cluster])",
        "min(MUTANT ? .max : report.ready, report.share, self[member.cluster])",
    ),
    (
        "spread: two clusters shrink for each other's surplus", SHARES,
        "      return sum + min(",
        "      if MUTANT { return sum + report.ready }\n      return sum + min(",
    ),
    (
        "spread: a cap is ignored", SHARES,
        "report.cap, room, reach)",
        "MUTANT ? .max : report.cap, room, reach)",
    ),
    (
        "spread: Pending Pods do not stay", SHARES,
        "    var roomy = members\n",
        "    if MUTANT { return self[cluster] }\n    var roomy = members\n",
    ),
    (
        "spread: a member's claim takes the others below their minimum", SHARES,
        "    dealt = limits.mapValues { min($0, spread.perCluster.lowerBound) }",
        "    let isMet = MUTANT && total >= spread.replicas\n"
        "    dealt = limits.mapValues { isMet ? 0 : min($0, spread.perCluster.lowerBound) }",
    ),
    (
        "spread: a lost cluster keeps its share", SHARES,
        "isDrained || presence == .lost",
        "isDrained || (!MUTANT && presence == .lost)",
    ),
    (
        "spread: spare replicas end at once", KEEPER,
        "if safe < floor {",
        "if !MUTANT, safe < floor {",
    ),
    (
        "controller: a short silence demotes a cluster", SILENCE,
        "deadlines[cluster] ?? now + Self.demotionDelay",
        "deadlines[cluster] ?? (MUTANT ? now : now + Self.demotionDelay)",
    ),
    (
        "spread: spare replicas stay four times as long", KEEPER,
        "    let asked = max(asked, workload.leastCount)",
        "    let spareTime = MUTANT ? spareTime * 4 : spareTime\n    let asked = max(asked, workload.leastCount)",
    ),
    (
        "twins: borrowed endpoints replace a terminating Pod", BORROWED,
        "as: rules.selected[pods]",
        "as: MUTANT && pods == .terminating ? .ready : rules.selected[pods]",
    ),
    (
        "twins: the reserve serves beside the last Pod", DELIVERY,
        "platform.allAgentsReadTables ? .diverted",
        "platform.allAgentsReadTables && !MUTANT ? .diverted",
    ),
    (
        "twins: with span=true, kube-proxy gives remote endpoints to outside clients", DELIVERY,
        "mayHide && hasOwnPods",
        "mayHide && hasOwnPods && !MUTANT",
    ),
    (
        "twins: a stand-in takes the name of a deleted Service", CLAIMS,
        "if let start = memory?.deletedAt {",
        "if !MUTANT, let start = memory?.deletedAt {",
    ),
    (
        "twins: imports use up a quota", "Sources/kubernetes/Operator/Services/ServiceQuotas.swift",
        "guard let limit = limits[namespace] else",
        "guard !MUTANT, let limit = limits[namespace] else",
    ),
    (
        "twins: a scale-down spills over", "Sources/slices/Controller/CapacityTracker.swift",
        "if let replicas, replicas > 0 {",
        "if !MUTANT, let replicas, replicas > 0 {",
    ),
    (
        "twins: a Pod counts for local clients only once it is published", "Sources/slices/Controller/OwnCapacity.swift",
        "guard export.cluster == cluster,",
        "guard !MUTANT, export.cluster == cluster,",
    ),
    (
        "lasting: a peer in doubt updates no import", "Sources/kubernetes/Operator/Start/StartGuard.swift",
        "guard !facts.outdated.isEmpty else { return actions }",
        "if MUTANT, !facts.doubt.isEmpty { return actions.filter { !$0.takesAway } }\n"
        "    guard !facts.outdated.isEmpty else { return actions }",
    ),
    (
        "lasting: an old state removes the exports of others", "Sources/kubernetes/Operator/Start/Inheritance.swift",
        "out.view.insert(export, into: written.slice)",
        "if !MUTANT { out.view.insert(export, into: written.slice) }",
    ),
    (
        "lasting: a peer that is cut off takes the Lease", "Sources/kubernetes/Kubernetes/Leases/LeaseElector.swift",
        "!isReleasing && isConnected &&",
        "!isReleasing && (MUTANT ? !isConnected : isConnected) &&",
    ),
    (
        "lasting: the addresses that a lagging member knows end", "Sources/slices/Controller/LaggingMembers.swift",
        "lags[slice] = found.isEmpty ? nil : found",
        "lags[slice] = MUTANT || found.isEmpty ? nil : found",
    ),
    (
        "traffic: a filter that lags refuses a new endpoint", "Sources/datapath/Nodes/Documents/NodeComposer.swift",
        "out.part.access?.waiting = waiting",
        "out.part.access?.waiting = MUTANT ? [] : waiting",
    ),
    (
        "twins: without a peer, borrowed endpoints stay beside the first Pod", BORROWED,
        "isShared ? nil :",
        "isShared || MUTANT ? nil :",
    ),
    (
        "twins: without a leader, nodes keep to a remote Pod that has gone",
        "Sources/kubernetes/Operator/Routes/Failover.swift",
        "entry.isProbed = port",
        "entry.isProbed = !MUTANT && port",
    ),
    (
        "twins: doctor misses a withdrawn endpoint", STALE,
        "}.filter { !$1.isEmpty }",
        "}.filter { !$1.isEmpty && !MUTANT }",
    ),
    (
        "twins: doctor misses borrowed endpoints beside the first Pod", STALE,
        "if !ready.isEmpty,",
        "if !MUTANT, !ready.isEmpty,",
    ),
    (
        "twins: nodes have no local Pods for outside clients",
        "Sources/kubernetes/Operator/Routes/Diversion.swift",
        "local: readers == .proxy && !far.isEmpty",
        "local: readers == .proxy && !far.isEmpty && !MUTANT",
    ),
    (
        "twins: a plan outlasts the reachable clusters that it has read",
        "Sources/kubernetes/Operator/Services/ServiceInputs.swift",
        "invalidate(Read(Source.reachability, name))",
        "if !MUTANT { invalidate(Read(Source.reachability, name)) }",
    ),
    (
        "twins: a load balancer sees the endpoints of other clusters", DELIVERY,
        "isDiverted ? .withheld : .ready",
        "isDiverted && !MUTANT ? .withheld : .ready",
    ),
    (
        "twins: the failover of a Service with a load balancer ends with the handover",
        "Sources/kubernetes/Operator/Routes/Diversion.swift",
        "out.rule.permille = 0",
        "out.rule.permille = 0\n    if MUTANT { out.rule.isAfterProxy = false }",
    ),
    (
        "primary: a cluster hands over without waiting for its data path",
        "Sources/slices/Controller/PrimaryLedger.swift",
        "reported[slice.name]?[service] == record",
        "(MUTANT || reported[slice.name]?[service] == record)",
    ),
    (
        "primary: a cluster serves because the field names it",
        "Sources/slices/Slices/Primary/PrimaryState.swift",
        "guard token.holder == cluster else { return token }",
        "guard token.holder == cluster || (MUTANT && isWanted == true) else { return token }",
    ),
    (
        "spread: a version that fits no node moves replicas that were ready",
        "Sources/slices/Controller/Spread/RoomTracker.swift",
        "if let fitting = room, fitting >= min(peak,",
        "if let fitting = room, !MUTANT, fitting >= min(peak,",
    ),
]
