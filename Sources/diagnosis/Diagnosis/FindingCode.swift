/// The kind of a finding. The names are stable across releases, and `Tests/lab/findings.py` generates `docs/reference/doctor.md`
/// from the comments below.
public enum FindingCode: String, CaseIterable, Sendable {
  // Between peers.
  /// No peer of a cluster answered the peer that was asked. The finding says which cluster last heard each peer, when,
  /// and from which address or through which member. It adds how the published address reacts to a connection, and whether
  /// its tunnels answer.
  ///
  /// A cluster without a peer keeps its tunnels, but its endpoint health and gateways are frozen, and other clusters prefer
  /// other
  /// exporters. On Kubernetes the standby DNS server answers its clients, if it runs; the clients of a host get no names.
  ///
  /// | evidence | fix |
  /// | --- | --- |
  /// | gossip still reaches the peer | Allow TCP and UDP between it and the asked peer, and check their load. |
  /// | its clock was wrong | Set the clock. |
  /// | several clusters are silent, and none answers | Check the network of the asked peer first. |
  /// | a host is behind NAT | Check that the peer runs and may connect to other peers. |
  /// | a host was reachable from another address than it publishes | Correct or remove `advertise`. |
  /// | a host's tunnels answer | If the peer runs, allow TCP and UDP to the address. |
  /// | a host refuses the connection, or its peer was stopped | Start the peer. |
  /// | a host accepts the connection | Check the peer's load and clock, and that the address still belongs to it. |
  /// | a host does not answer | Check the host and its firewall. If the address has changed, set `advertise`. |
  /// | Kubernetes | Run [`starling repair`](docs/guides/install.md#change-a-setting). If this machine knows the cluster's context, `doctor` has already looked there: the finding begins with the faults of its installation, or says that it has none. Then check the network. |
  case peerUnreachable = "PeerUnreachable"
  /// One of a cluster's peers does not answer, or its Pod is missing or not ready. The other peer does its work, so
  /// traffic is not affected.
  /// A Pod on a dead node returns by itself in about 90 s; `kubectl delete pod POD --force` does not wait for that. If a peer
  /// is
  /// gone for good, revoke its key.
  case peerDegraded = "PeerDegraded"
  /// A cluster lost its data, and joined again with a plain token. The other clusters still expect the CA of the lost peer,
  /// and refuse
  /// the new one's tunnels. `token create` warns if the cluster already has a peer.
  /// Run `starling cluster replace`, and join again with an empty data directory: see [replace a
  /// cluster](docs/guides/recovery.md#replace-a-cluster).
  case clusterRebuilt = "ClusterRebuilt"
  /// A peer answers over TCP, but not over UDP. Changes spread more slowly.
  /// Allow UDP to the port, also in firewalls in front of the host.
  case gossipUDPBlocked = "GossipUDPBlocked"
  /// Other peers cannot connect to a peer that is not behind NAT. It works over the connections that it opens.
  /// Allow TCP to the port, or set `advertise` to an address that others can reach. The probes of TCP and UDP wait 2 s.
  case gossipTCPBlocked = "GossipTCPBlocked"
  /// A clock differs from the median of all peers by more than the tolerance of the peer that was asked.
  /// Set the clock.
  case clockOffset = "ClockOffset"
  /// A peer runs another release than most clusters, or than its cluster's other peer.
  /// Finish the upgrade: see [upgrade](docs/guides/upgrade.md).
  case versionSkew = "VersionSkew"
  /// A peer has another digest than most peers, although no peer has received a change for 15 s.
  /// Look for changes that this peer refused.
  case stateDiffers = "StateDiffers"

  // Tunnels.
  /// No gateway of the cluster runs.
  /// Start the gateway, or correct what stops it.
  case gatewayDown = "GatewayDown"
  /// One of several gateways does not run.
  /// Start the gateway. The others carry its traffic meanwhile.
  case gatewayDegraded = "GatewayDegraded"
  /// Probes through a tunnel get no answer. The finding names the cluster that most failed tunnels have in common,
  /// the addresses of its gateways, and the address from which it is reachable if that differs.
  ///
  /// | the addresses are | fix |
  /// | --- | --- |
  /// | `loopback` or `link-local` | Set `gateway.advertise` to an address that other clusters reach. |
  /// | `stale`: the host neither has them nor sends from them | Correct or remove `gateway.advertise`. If a router has the address, let it forward the port. |
  /// | `private, behind NAT` | Allow outgoing UDP. Two such clusters need a member with a public address in the slice, or a forwarded port. |
  /// | `private` | In a shared network, allow UDP to the port. Otherwise forward the port, and advertise the outer address. |
  /// | none of these | Allow UDP to the port, also in firewalls in front of the host. |
  case tunnelDown = "TunnelDown"
  /// One of a cluster's gateways answers no tunnel of another cluster. The other cluster reports this, so the finding
  /// needs no peer on the gateway's side.
  /// Check that the gateway and its machine run, and allow UDP to the addresses in the finding.
  case tunnelDegraded = "TunnelDegraded"
  /// A tunnel uses TCP or a relay, although it should be direct. Between two clusters behind NAT that is normal, and not
  /// reported.
  /// The fixes are those of [TunnelDown](docs/reference/doctor.md#tunneldown).
  case tunnelDetour = "TunnelDetour"
  /// A tunnel's path carries only datagrams below 1,312 bytes: too little for IPv6 and QUIC inside it.
  /// Raise the MTU of the path to 1,360 bytes or more.
  case pathMTULow = "PathMTULow"
  /// A tunnel's certificate has expired, or a handshake failed because of one.
  /// Set the clocks of both clusters, and check that their peers run: they renew the certificates.
  case certificateInvalid = "CertificateInvalid"

  // A peer.
  /// The peer is not a member of a ClusterSet.
  /// Give the peer a new token: `starling trust token create`, then `starling cluster join`.
  case notJoined = "NotJoined"
  /// Two processes use the same key, usually because a disk was copied.
  /// Stop the copy, empty its dataDir, and give it a token of its own.
  case duplicateIdentity = "DuplicateIdentity"
  /// The peer cannot write changes to its disk.
  /// Free space on the volume of dataDir. The peer then continues by itself.
  case storageFailing = "StorageFailing"
  /// The peer's volume has less than 64 MiB left.
  /// Free space on the volume of dataDir.
  case storageLow = "StorageLow"
  /// The peer's DNS server does not answer a query from its own host.
  /// Allow UDP to the port.
  case nameServerSilent = "NameServerSilent"
  /// Since its start, the peer [waits for other clusters](docs/internals/architecture.md#after-a-start) to confirm a slice or
  /// the ClusterSet. One that has lost its store names their addresses, and reports an error if its own admission is lost
  /// too.
  /// Let this peer reach these clusters. Remove one that is gone for good, also from its slices: `starling delete cluster
  /// NAME --force`.
  /// If it has lost its store and all others are gone, first restore its [backup](docs/guides/recovery.md#back-up), or create
  /// a new ClusterSet.
  /// A peer without a volume can also wait for the other peer of its cluster. Start that peer, or revoke its key if it is
  /// gone for good.
  case stateUnconfirmed = "StateUnconfirmed"
  /// A member of a slice has only peers with `platform: none`, so it exports nothing and carries no traffic. Set the option,
  /// and restart the peer.
  case noDataPath = "NoDataPath"

  // Signed state.
  /// A key signed changes that an honest holder would not sign. It may be stolen.
  /// Revoke the key that `starling get conflicts` names.
  case trustAlarm = "TrustAlarm"
  /// Two admins changed a field at the same time. The newer value wins.
  /// Apply the manifest that you want. `starling get conflicts` shows both values.
  case editConflict = "EditConflict"
  /// A part of a slice is invalid, or two clusters or slices claim the same addresses or namespace.
  /// Correct the manifest.
  case sliceInvalid = "SliceInvalid"
  /// A cluster cannot apply a slice.
  /// If the reason is a fault of the host or node, correct that; the peer retries. Otherwise correct the manifest.
  case sliceNotServed = "SliceNotServed"
  /// A slice has a member whose peer has not joined.
  /// Let the cluster join, or remove it from the slice.
  case clusterNotJoined = "ClusterNotJoined"
  /// A cluster has joined, but no slice lists it, so it neither calls nor exports services.
  /// With an admin's key, add it to a slice, or remove it from the ClusterSet.
  case clusterInNoSlice = "ClusterInNoSlice"
  /// A cluster gets no new connections, because an admin drained it. Its shares of [spreads](docs/reference/spread.md#shares)
  /// run in the other clusters.
  /// If its maintenance is over, send traffic to it again.
  case clusterDrained = "ClusterDrained"
  /// A cluster that signs slices runs an earlier release. It deletes a slice with its Slice object, even if others declare or
  /// have changed it.
  /// Upgrade the cluster. Until then, annotate its Slice objects with `starling.dev/on-delete=Keep`.
  case olderSigner = "OlderSigner"
  /// A cluster's grant to sign slices has expired, and is neither renewed nor revoked. Only a revocation binds a cluster that
  /// sets its clock back.
  /// Run `starling trust revoke signer/CLUSTER`. If other grants have that name or key, the finding's command names the grant
  /// by its ID.
  case signerExpired = "SignerExpired"
  /// 80% of a quota are in use. The object ends with the quota's name.
  ///
  /// | quota | of | fix |
  /// | --- | --- | --- |
  /// | `memory`, `registers`, `floors` of the [state](docs/internals/state.md#bounds) | a cluster | Delete exports that are not needed, or remove unused clusters. The peers free the room of deleted exports by themselves. |
  /// | the same, and `slices` | the grant of an admin or signer | Let the root grant the same rights to a new key, and sign further changes with that. |
  /// | `exports` | a cluster in a slice | Delete exports, or raise `exports.servicesPerCluster`. Further ones are [refused](docs/reference/doctor.md#exportrefused). |
  /// | `endpoints` | its largest export there | Divide the service, before its [limit is reached](docs/reference/doctor.md#limitreached). |
  /// | `addresses`, `podRanges` | a cluster's blocks in a slice | Add [a further block](docs/reference/slices.md#when-addresses-run-low): `starling slice grow SLICE CLUSTER`. |
  /// | `podAddresses` | the CIDR of its fullest node, with overlay `pod` | Spread the slice's Pods over more nodes. |
  /// | `namespaces` | a Kubernetes cluster | Remove the slice label from namespaces that do not need it. |
  /// | `stateSecret` | the Secret `starling-state` | Delete unused slices, or give the peers volumes and set `kubernetes.stateSecret` to `""`. A larger state is [not saved](docs/reference/doctor.md#statenotsaved). |
  /// | `peerMemory` | the memory limit of the peer's container | Raise it; see [the sizes](docs/reference/performance.md#large-clusters). At the limit the kernel ends the peer, and the cluster is [without peers](docs/reference/failures.md). |
  /// | `objects` | a Kubernetes cluster: 100,000 of each watched type | Delete objects of the type that the finding names. Namespaced objects may also take half of the peer's memory limit. Beyond either limit, the peer [ignores objects](docs/reference/doctor.md#objectignored) of the largest namespace, and lists the type again every few minutes. |
  /// | `gatewayObject` | a gateway's NodeNetwork, [without node agents](docs/reference/platforms.md#gateway-only-mode) | Keep fewer Pods and endpoints in the slices, or install the cluster with node agents. Above 1.4 MB, the peer leaves out endpoints and imports of [the largest namespace](docs/reference/security.md#teams-in-one-cluster). |
  case quotaNearlyFull = "QuotaNearlyFull"
  /// A quota of the state refuses changes that need more room, such as new exports. Deletions still pass.
  /// Or a node, an endpoint or a Pod has found no slice address, or a peer misses some of its cluster's objects. The fixes
  /// are those of [QuotaNearlyFull](docs/reference/doctor.md#quotanearlyfull).
  case quotaFull = "QuotaFull"
  /// A slice has [further blocks](docs/reference/slices.md#when-addresses-run-low), and a member runs a release that cannot
  /// reach them. Upgrade it, or take
  /// it out of the slice.
  case blockUnsupported = "BlockUnsupported"
  /// A member that joined later, or went back to an earlier release, cannot read a rule with a `serviceAccount` or ignores
  /// `access.endConnections`.
  /// Upgrade it, or take it out of the slice.
  case accessUnsupported = "AccessUnsupported"

  // Services.
  /// [Connections](docs/guides/monitoring.md#see-who-calls-whom) from this cluster to a service in another keep failing, and
  /// no other finding explains that. It takes three
  /// failures that span 10 s, and 1% of the connections. It ends when each caller gets answers again, or 20 to 60 s after the
  /// last failure.
  ///
  /// | evidence | fix |
  /// | --- | --- |
  /// | the caller's node drops them | Allow egress to the slice's CIDR in the caller's NetworkPolicy, or in its node's firewall. |
  /// | the service does not export that port | Call an exported port, or add this one to the service. |
  /// | no export has that address any more | Let the caller look the name up again, or restart it. |
  /// | no cluster exports the service any more | Export the service again, or stop the caller. |
  /// | none of these | Check firewalls and policy routing at both ends, and the server's queue of new connections. `starling flows --failed` shows whether only some callers or endpoints fail. |
  case connectionsFailing = "ConnectionsFailing"
  /// The same for connections that Starling itself refuses: no access rule allows them, or the caller is not in the slice.
  /// If the caller should reach the service, add a rule, its namespace, or its address under `workloads`.
  /// If the caller is an ingress controller, open the Service's [front door](docs/guides/ingress.md).
  case connectionsDenied = "ConnectionsDenied"
  /// A node or host cannot [count connections](docs/internals/nodes.md#counting-connections), or its counts have not reached
  /// a peer for 30 s. Traffic is not affected, but `doctor`
  /// misses its failures. The message says why.
  case connectionsNotCounted = "ConnectionsNotCounted"
  /// A service asks for an export, but its namespace is not in the slice.
  /// Add the namespace to the slice.
  case namespaceNotInSlice = "NamespaceNotInSlice"
  /// A service asks for an export and does not get it.
  ///
  /// | cause | fix |
  /// | --- | --- |
  /// | the ServiceExport has no Service | Create the Service, or run its restore or controller again. If this cluster only calls the service, delete the ServiceExport. |
  /// | a stand-in or an alias has the name | The same, once that [has left](docs/reference/kubernetes.md#when-a-name-is-kept-free). |
  /// | no slice takes the namespace | Apply its slice, and let that list the namespace for this cluster. |
  /// | another | Correct the export, or the slice's `exports`. |
  case exportRefused = "ExportRefused"
  /// Exports of one service or alias disagree. The first one decides. A field that a host's services file does not have, and
  /// an unset
  /// `appProtocol`, conflict with nothing.
  /// Give the service the same definition in all clusters. An alias with dots needs its domain in `dns.suffixes`.
  case exportConflict = "ExportConflict"
  /// A cluster does not use endpoints of another, because [their addresses](docs/reference/slices.md#overlay-none) belong to
  /// itself or to an earlier member.
  /// Correct the clusters' `ranges`. If they share the network, give both the same label `network`.
  case endpointOverlap = "EndpointOverlap"
  /// No cluster has a ready endpoint of an exported service, or the order of its traffic policy has none of its exporters.
  /// Check that it has Pods and that they are ready. On a host, check `ready` in the services file. A new endpoint also waits
  /// until its node or host serves it.
  case noReadyEndpoints = "NoReadyEndpoints"
  /// A ready endpoint of a standalone host does not accept TCP connections from that host.
  /// It is also reported for an endpoint whose DNS name has no address within its prefixes. Start the application, or correct
  /// its
  /// address and port, in the services file or with `starling export`.
  case endpointUnreachable = "EndpointUnreachable"
  /// An endpoint of a host fails its [HTTP check](docs/reference/routing.md#probes). The finding has the request and the
  /// answer.
  /// Fix the application, or correct `check.http` in the services file.
  case checkFailing = "CheckFailing"
  /// Ready endpoints of an export fail their [probes](docs/reference/routing.md#probes), or their node does not answer. They
  /// serve only if no other does.
  /// With node agents, the finding names the NetworkPolicies that shut the Pods off from the slice's CIDR. Otherwise check
  /// that the server runs, and that NetworkPolicies and firewalls admit the slice's CIDR. If only the probe is shut out, add
  /// the service to the slice's `traffic.skipProbes`.
  case probeFailing = "ProbeFailing"
  /// No port of an export has ever answered a probe, so it gets no spillover.
  /// Check that the server runs, and that NetworkPolicies and firewalls admit the slice's CIDR. If only the probe is shut
  /// out, add the service to the slice's `traffic.skipProbes`.
  case probeNeverAnswered = "ProbeNeverAnswered"
  /// A host cannot connect to a ready endpoint of another cluster, although the tunnel is up, and no other finding explains
  /// that.
  /// The finding names the client's cluster if another host connects, and otherwise the exporter.
  /// Check rules before routing, policy routing and the server's firewall. On Kubernetes, check the Pod's port and its
  /// NetworkPolicies.
  case exportUnreachable = "ExportUnreachable"
  /// A server answers its peer's host, but no address of the slice.
  /// On the server, route the slice's CIDR through that host. If the route exists, allow the CIDR in the server's firewall.
  case noRouteBack = "NoRouteBack"
  /// The services file is missing, empty or has an invalid entry.
  /// Correct the file. The peer keeps its last valid content.
  case servicesFileInvalid = "ServicesFileInvalid"
  /// Pods with persistent volumes serve one name in several clusters, and no policy names it. A failover can split its
  /// writes.
  /// Run `starling export NAME --primary CLUSTER`, or `--active-active` if all of them may take writes. See
  /// [databases](docs/guides/databases.md).
  case databaseSplit = "DatabaseSplit"
  /// No cluster serves a name that has one primary. A switch is paused or waits for the old primary, or the primary is
  /// drained, unreachable or does not export the name.
  /// Run `starling switch` again, or remove the cause that the message names.
  case noPrimary = "NoPrimary"
  /// A cluster that is not the primary may still take writes. It has not confirmed the primary, or cannot keep its own
  /// clients from its Pods.
  /// Remove the cause that the message names, or stop the Service's Pods there.
  case primaryNotEnforced = "PrimaryNotEnforced"
  /// A revocation has removed a name from `traffic.primaries`. Its primary stays as it is.
  /// Add the entry again, or run `starling export NAME --active-active`.
  case primaryNotDeclared = "PrimaryNotDeclared"
  /// A [spread](docs/reference/spread.md#states) cannot meet its total, or keeps all counts because of its input. Only a peer
  /// of a member finds this.
  /// Correct the entry, or give its clusters room, or opt them in. `explain` has the fix for each cluster.
  case spreadShort = "SpreadShort"
  /// A cluster of a spread does not scale, its Pods fail, or its rollout has no room. The total may be met now, but that
  /// cluster takes nothing over.
  /// Correct what the message names, or leave the cluster out of the spread's `order`.
  case spreadLimited = "SpreadLimited"

  // Standalone hosts.
  /// The peer lacks CAP_NET_ADMIN.
  /// Start starlingd from its systemd unit, which grants CAP_NET_ADMIN.
  case capabilityMissing = "CapabilityMissing"
  /// The peer of a host cannot probe exported ports, so a crashed server keeps its traffic.
  /// Start starlingd from its systemd unit, which grants CAP_NET_RAW.
  case probesUnavailable = "ProbesUnavailable"
  /// The host does not have an address of `standalone.dns.listen`. The peer serves there once it comes.
  /// Give the host this address, or correct the option.
  case addressMissing = "AddressMissing"
  /// The peer's nftables table is not loaded.
  /// Install nftables. If it is installed, the peer restores its rules within 5 s.
  case packetRulesMissing = "PacketRulesMissing"
  /// An interface of a slice or of a workload does not forward packets.
  /// Turn forwarding on.
  case forwardingOff = "ForwardingOff"
  /// A chain of Docker, ufw, firewalld or another program drops the forwarded packets of a workload or an exported port.
  /// Accept the packets of slices, and make the rule permanent. For ufw the command does that, and for firewalld it creates
  /// the zone `starling` and a policy with `firewall-cmd`.
  case firewallDropsForwarding = "FirewallDropsForwarding"
  /// An input or output chain drops connections between a slice and a server or client on the host itself.
  /// Accept the packets of slices, and make the rule permanent. Starling's own rules still refuse ports that are not
  /// exported.
  case firewallDropsConnections = "FirewallDropsConnections"
  /// A route of another program takes a part of a slice's CIDR.
  /// Delete the route, or give the slice another `cidr`.
  case routeConflict = "RouteConflict"
  /// A slice's CIDR overlaps a network of a member.
  /// Give the slice another `cidr`.
  case rangeOverlap = "RangeOverlap"
  /// The host is a client of a slice, but the servers in its resolv.conf, or systemd-resolved, do not know the slice's names.
  /// Forward the zones to the peer: run `starling up --resolver` on the host, or see
  /// [resolvers](docs/reference/dns.md#resolvers).
  case resolverNotForwarding = "ResolverNotForwarding"
  /// Only a resolver on the host can reach the DNS server, which shows it no names.
  /// Set `standalone.dns.clients: all`, and restart starlingd.
  case resolverNotAllowed = "ResolverNotAllowed"

  // Kubernetes.
  /// The peer cannot reach its API server. Traffic continues, but changes do not apply, which [can cost
  /// requests](docs/reference/known-issues.md#stale-endpoints).
  /// Check the API server, and NetworkPolicies in the peer's namespace.
  case apiServerUnreachable = "APIServerUnreachable"
  /// The peer's watch of one resource type has failed for 15 s. The peer misses changes of that type, and reports no change
  /// as in effect.
  /// The message has the API server's error. Fix it; the peer keeps trying.
  case watchFailing = "WatchFailing"
  /// The peer cannot read an object, because it is nested more than 64 levels deep or its JSON exceeds 8 MiB. Or the peer's
  /// cache is full, and this namespace is
  /// [the largest](docs/reference/security.md#teams-in-one-cluster). Other objects are not affected. An ignored Pod is in no
  /// slice, and an ignored Service is not exported.
  /// Delete the objects, or make them smaller.
  case objectIgnored = "ObjectIgnored"
  /// The clients of a Service still get addresses that are withdrawn or dead, while their cluster may have no peer that
  /// follows the change.
  /// [Stale endpoints](docs/reference/known-issues.md#stale-endpoints) says which of those requests fail. Fix the cluster's
  /// other findings.
  ///
  /// The command looks for this and the next finding in up to eight clusters with `PeerUnreachable`, `APIServerUnreachable`
  /// or `RightsMissing`.
  /// It reads their EndpointSlices and NodeTables from your machine, so it needs their contexts and an API server that
  /// answers you.
  /// It says so if that takes more than 8 s, or if a cluster has more than 20,000 objects of one type, and then does not
  /// judge that cluster.
  /// It judges remote addresses only in the asked peer's slices, and not with overlay `none` or without node agents.
  case endpointsStale = "EndpointsStale"
  /// A Service has a Pod again, but neither a peer nor the standby has taken back its [remote
  /// endpoints](docs/reference/kubernetes.md#remote-endpoints).
  /// Clients outside of the slice fail when they get one of those. Delete the EndpointSlices with the printed command.
  /// The Service then has only its own Pods until a peer returns.
  case failbackStalled = "FailbackStalled"
  /// The peer's ServiceAccount lacks a right.
  /// Run `starling repair`. If you installed from manifests, apply them again; with Helm, run `helm upgrade`.
  case rightsMissing = "RightsMissing"
  /// The API server does not serve a type that the peer needs.
  /// Run `starling repair`, or apply Starling's CRDs again.
  case crdMissing = "CRDMissing"
  /// The API server refuses an object of the peer, for example because of a quota.
  /// Change the quota or admission policy that the message names.
  case objectRefused = "ObjectRefused"
  /// A slice names a namespace that lacks its opt-in label.
  /// Label the namespace. If Flux or Argo CD deploys it, the finding has no command: add the label in Git.
  case namespaceUnlabelled = "NamespaceUnlabelled"
  /// kubectl set a label of Starling on a namespace of a Flux Kustomization. Flux removes the label at its next run.
  /// Add the label to the namespace's manifest in Git.
  case labelNotInGit = "LabelNotInGit"
  /// A namespace's label names a slice that does not exist, so the namespace has no imports and exports.
  /// Apply the slice. If the label is wrong or left over, correct or remove it.
  case sliceMissing = "SliceMissing"
  /// A Slice object is [stalled](docs/reference/events.md#a-slice-with-a-spec): its spec does not apply until a person acts.
  /// The message has the reason and the fix.
  case sliceStalled = "SliceStalled"
  /// A ServiceExport has an invalid affinity, an invalid alias, more than 16 aliases, or the Service's annotation for a front
  /// door. The export goes without them.
  /// Correct [the annotation](docs/reference/kubernetes.md#services).
  case annotationIgnored = "AnnotationIgnored"
  /// Two slices of a cluster have the same alias, or the same service in a namespace that takes no part here. Only one
  /// answers for the name.
  /// Or one slice has such a service, and another has its namespace, as with `"*"`.
  /// Let the slice that should answer list the service's namespace for this cluster. Of two equal names, you can rename one.
  case nameAmbiguous = "NameAmbiguous"
  /// An export has 5,000 endpoints, and gets no more; ports of a large headless service have no SRV records; or the cluster's
  /// slices need more
  /// than 256 [reverse zones](docs/reference/dns.md#reverse-lookups).
  /// Divide the Service, or give the slices CIDRs that end at an octet.
  case limitReached = "LimitReached"
  /// The peers do not configure this cluster's DNS, and it lacks a [reverse zone](docs/reference/dns.md#reverse-lookups) of a
  /// slice.
  /// On OpenShift, run `starling install` again. With a DNS of your own, forward the slices' reverse zones to the peers.
  case reverseZoneMissing = "ReverseZoneMissing"
  /// The cluster's DNS does not answer for clusterset.local.
  /// Check that the cluster's DNS runs, and that it forwards the zones: see `kubernetes.dns.adapter`.
  case clusterDNSNotForwarding = "ClusterDNSNotForwarding"
  /// A Service of Starling has no external address after a minute. The peers' Service needs none if they advertise
  /// its NodePort, or another address at which other clusters reach them.
  /// Check the cluster's load balancer controller.
  case loadBalancerPending = "LoadBalancerPending"
  /// A ready node has no node agent, so its Pods reach no slice.
  /// Let the DaemonSet starling-node run on the node.
  case nodeAgentMissing = "NodeAgentMissing"
  /// A node agent has stopped, or cannot apply its NodeNetwork.
  /// Correct what the message names. If the agent has stopped, restart it.
  case nodeAgentFailing = "NodeAgentFailing"
  /// No gateway of the cluster answers a node. Calls between its Pods and other clusters fail.
  /// If the gateways run, allow UDP 5353, 7900, 7901 and 7946 between all nodes and Pods of the cluster, in the security
  /// group or the firewall.
  case gatewaysUnreachable = "GatewaysUnreachable"
  /// A gateway does not answer some nodes, which use the others. If it runs, the calls that it receives for those nodes fail.
  /// If the gateways run, allow UDP 5353, 7900, 7901 and 7946 between all nodes and Pods of the cluster, in the security
  /// group or the firewall.
  case gatewayNotAnswering = "GatewayNotAnswering"
  /// kube-proxy's health port is closed on a node, and open on others. New ClusterIPs do not work there.
  /// Restart kube-proxy on the node.
  case kubeProxyDown = "KubeProxyDown"

  // Redundancy on Kubernetes. Traffic works, but the next failure would affect it. A cluster with one node has none of the findings about nodes.
  /// The cluster runs one peer, although two nodes could run one. The loss of that node would freeze endpoint health and
  /// gateways.
  /// Run `starling install` again if it set the cluster up. Otherwise scale the StatefulSet to 2 and admit the key of
  /// `starling-1`, whose command `doctor` prints next.
  case singlePeer = "SinglePeer"
  /// A peer's Pod is not admitted. It cannot take over, and it blocks rollouts of the StatefulSet.
  /// Admit its key with `starling cluster admit`.
  case peerNotAdmitted = "PeerNotAdmitted"
  /// All peers run on one node, although another is usable.
  /// The leader moves one within a minute. If they stay together, delete one Pod, and its claim if the volume is bound to the
  /// node.
  case peersOnOneNode = "PeersOnOneNode"
  /// All gateways run on one node, although another is usable. The loss of that node would stop all tunnels.
  /// Delete one Pod. The slice's `gatewayNodes` has to allow a second node.
  case gatewaysOnOneNode = "GatewaysOnOneNode"
  /// The Deployment `starling-names` has no ready Pod, so names would fail while no peer runs, and Services would not fail
  /// over or back.
  /// Let it run: `starling repair` does that, and creates it if it is missing.
  case standbyDNSDown = "StandbyDNSDown"
  /// The Secret `starling-state` lacks the latest signed changes. If all peers lose their volumes, those changes are lost.
  /// Correct what the message names; the peer retries. Until then, keep a `starling cluster backup`.
  case stateNotSaved = "StateNotSaved"

  public var severity: Finding.Severity {
    switch self {
    case .gossipUDPBlocked, .gossipTCPBlocked, .versionSkew, .gatewayDegraded, .tunnelDetour,
      .pathMTULow, .storageLow, .editConflict, .clusterNotJoined, .clusterDrained, .exportConflict,
      .resolverNotForwarding, .namespaceUnlabelled, .nodeAgentMissing, .kubeProxyDown,
      .peerDegraded, .stateUnconfirmed, .tunnelDegraded, .singlePeer, .peerNotAdmitted,
      .peersOnOneNode,
      .gatewaysOnOneNode, .standbyDNSDown, .stateNotSaved, .spreadShort, .spreadLimited,
      .olderSigner, .signerExpired, .quotaNearlyFull, .labelNotInGit, .reverseZoneMissing,
      .sliceMissing, .sliceStalled, .annotationIgnored, .nameAmbiguous, .limitReached,
      .checkFailing, .probeFailing, .probeNeverAnswered, .probesUnavailable, .connectionsDenied,
      .connectionsNotCounted, .endpointsStale, .objectIgnored, .databaseSplit, .primaryNotDeclared,
      .gatewayNotAnswering, .clusterInNoSlice:
      .warning
    default: .error
    }
  }

  /// Whether a host with this finding loses packets between its workloads and the tunnels.
  public var stopsForwarding: Bool {
    [
      .firewallDropsForwarding, .forwardingOff, .packetRulesMissing, .capabilityMissing,
      .nodeAgentFailing, .gatewaysUnreachable,
    ].contains(self)
  }

  /// Whether it says that connections between clusters fail although their tunnels work.
  public var breaksConnections: Bool {
    [.firewallDropsForwarding, .firewallDropsConnections, .noRouteBack, .exportUnreachable]
      .contains(self)
  }

  /// Whether the asked peer or the admin's machine finds it, so that no other peer can claim it.
  var isCommon: Bool {
    [
      .clusterDrained, .clusterNotJoined, .sliceInvalid, .editConflict, .trustAlarm,
      .clusterRebuilt, .spreadShort, .spreadLimited, .olderSigner, .signerExpired,
      .blockUnsupported, .accessUnsupported, .connectionsFailing, .connectionsDenied,
      .endpointsStale, .failbackStalled, .databaseSplit, .noPrimary, .primaryNotEnforced,
      .primaryNotDeclared, .clusterInNoSlice,
    ].contains(self)
  }

  /// Whether it concerns only the peer that reports it. All peers of a cluster report the other codes alike.
  var concernsOnePeer: Bool {
    [.storageFailing, .storageLow, .nameServerSilent, .apiServerUnreachable, .watchFailing]
      .contains(self)
  }

  /// Whether its findings can name services, which only members of a slice may know.
  var namesServices: Bool {
    [
      .namespaceNotInSlice, .exportRefused, .exportConflict, .noReadyEndpoints,
      .endpointOverlap, .endpointUnreachable, .servicesFileInvalid, .objectRefused, .sliceStalled,
      .annotationIgnored, .nameAmbiguous, .limitReached, .checkFailing, .probeFailing,
      .probeNeverAnswered, .objectIgnored,
    ].contains(self)
  }
}
