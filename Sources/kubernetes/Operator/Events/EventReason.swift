/// The reasons of Events. Alerts match them, so a released name stays.
///
/// docs/reference/events.md is generated from the comments of the cases.
enum EventReason: String, Sendable {
  // MARK: Namespaces

  /// *Normal.* The namespace joined a slice.
  case onboarded = "Onboarded"

  // MARK: Objects that a peer manages

  /// *Warning.* Another client changed the object, and the peer restored it.
  case driftReverted = "DriftReverted"

  // MARK: Services

  /// *Normal.* The Service [stands in](docs/guides/export.md) for an import. The note says how to replace it; Helm needs
  /// `--take-ownership`.
  case standIn = "StandIn"
  /// *Normal.* The same for an alias of `dns.clusterLocal`.
  case alias = "Alias"
  /// *Warning.* The Service asks for other clusters' endpoints and does not get them all. The note gives the reason.
  case notSpanning = "NotSpanning"
  /// *Warning.* It has a load balancer, node ports or external IPs, and only other clusters serve it, which their clients
  /// [cannot reach](docs/reference/kubernetes.md#nodeport-and-loadbalancer-services).
  case outsideClientsUnserved = "OutsideClientsUnserved"
  /// *Warning.* Clients outside of the slice can be given endpoints that they cannot reach: [by its load
  /// balancer](docs/reference/kubernetes.md#nodeport-and-loadbalancer-services) after the last Pod, or [by
  /// kube-proxy](docs/reference/kubernetes.md#meshes-and-ingress-controllers) with `starling.dev/span`.
  case outsideClientsAtRisk = "OutsideClientsAtRisk"
  /// *Warning.* Its own Pods keep clients that the traffic policy or a drain [would
  /// move](docs/reference/known-issues.md#routing). The note gives the reason, and a name that follows the policy.
  case policyNotApplied = "PolicyNotApplied"
  /// *Warning.* Its [front door](docs/guides/ingress.md#where-a-front-door-does-not-work) has no effect, or not for all
  /// clients. The note gives the reason.
  case frontDoorLimited = "FrontDoorLimited"
  /// *Normal.* With `starling.dev/span: "true"`, a client can get an endpoint that only Pods of the slice reach.
  case remoteEndpoints = "RemoteEndpoints"
  /// *Normal.* A headless name lists members of other clusters, which only Pods of the slice reach.
  case remoteMembers = "RemoteMembers"
  /// *Warning.* A member's name is withheld, or a stand-in or alias is in the way, because it [hides another
  /// name](docs/reference/kubernetes.md#names-that-are-withheld).
  case hidesName = "HidesName"
  /// *Warning.* `isolation.ports` lacks the port of the Service's Pods.
  case portIsolated = "PortIsolated"

  // MARK: Services, or without one the ServiceImport

  /// *Normal.* The name [has no stand-in for now](docs/reference/kubernetes.md#when-a-name-is-kept-free), because your
  /// own Service seems to be coming.
  case nameKeptFree = "NameKeptFree"
  /// *Warning.* The `cluster.local` name does not lead to other clusters: it is reserved, would hide another name, or
  /// lacks quota or an address.
  case noStandIn = "NoStandIn"
  /// *Normal.* The import's ClusterIP is in the peers' namespace, to [spare a
  /// quota](docs/reference/kubernetes.md#service-quotas). A Warning if it has moved there, until you remove the
  /// ServiceImport's annotation `starling.dev/moved`.
  case quotaSpared = "QuotaSpared"
  /// *Warning.* The namespace's label `stand-in.starling.dev/NAME` is neither `true` nor `false`.
  case invalidLabel = "InvalidLabel"

  // MARK: Deployments

  /// *Normal.* A [spread](docs/reference/spread.md) changes its count.
  case spreadScaled = "SpreadScaled"
  /// *Warning.* A spread cannot scale it, or Pods fail or find no room. The note has the fix.
  case spreadLimited = "SpreadLimited"
  /// *Warning.* A share of 0 leaves a Service with outside clients without Pods.
  case spreadEmptiesService = "SpreadEmptiesService"
  /// *Normal.* One Pod stays at a share of 0, because a cloud sends straight to Pods.
  case spreadKeepsPod = "SpreadKeepsPod"
  /// *Normal.* The cap comes from an annotation, which `kubectl rollout undo` can change.
  case spreadCap = "SpreadCap"

  // MARK: NetworkPolicies

  /// *Warning.* The policy opens a namespace of an isolated slice to all traffic, or has the name of the slice's policy.
  case isolationWidened = "IsolationWidened"
  /// *Warning or Normal.* Isolation or overlay `pod` [admits traffic that the policy does
  /// not](docs/reference/kubernetes.md#beside-your-own-policies).
  case policyWidened = "PolicyWidened"

  // MARK: Slices

  /// *Warning.* The cluster has [no node agents](docs/reference/platforms.md#gateway-only-mode), and the slice needs more
  /// than gateways can do, or has `hostNetwork` Pods that they may not recognise. Normal for overlay `pod`. With node
  /// agents: the [access filters](docs/reference/security.md#access-rules) have no room for all endpoints of a cluster,
  /// or a limit of [probes, failover](docs/reference/limits.md#failover) or
  /// [refusals](docs/reference/known-issues.md#load-balancers-and-meshes) is reached.
  case dataPathLimited = "DataPathLimited"
  /// *Warning.* No Pod of the slice's namespaces has an address of its IP family.
  case ipFamilyNotSupported = "IPFamilyNotSupported"
  /// *Warning.* This cluster [runs low on slice addresses](docs/reference/slices.md#when-addresses-run-low).
  case addressesLow = "AddressesLow"
  /// *Warning.* [Isolation](docs/reference/kubernetes.md#isolation) separates a Pod with `hostNetwork` from the slice's
  /// Pods on other nodes.
  case hostNetworkIsolated = "HostNetworkIsolated"
  /// *Warning.* With overlay `none`, isolation cannot admit all addresses of a member.
  case memberIsolated = "MemberIsolated"
  /// *Normal.* The policy lists ranges in place of over 512 ClusterIPs, or overlay `pod` bypasses `isolation.ports`.
  case isolationInexact = "IsolationInexact"
  /// *Normal.* The cluster signed a change or the deletion of the slice.
  case signed = "Signed"
  /// *Warning.* The object was deleted, and [its slice was not](docs/reference/slices.md#deletion): another cluster
  /// declares it, another key has changed or applied it, or the grant has ended.
  case sliceKept = "SliceKept"
  /// *Warning.* The object was deleted. The slice stays until its members and signers answer.
  case deletionWaits = "DeletionWaits"

  // MARK: SliceGateways

  /// *Normal.* A remote cluster is reachable.
  case tunnelEstablished = "TunnelEstablished"
  /// *Warning.* No tunnel to a cluster answers. Run `starling explain tunnel/SLICE/CLUSTER`.
  case tunnelUnreachable = "TunnelUnreachable"
  /// *Warning.* The gateway cannot serve the slice. The message has the error.
  case sliceNotServed = "SliceNotServed"
  /// *Warning.* The gateway's process does not report. Check its Pod.
  case gatewaySilent = "GatewaySilent"
  /// *Normal.* The gateway uses a new certificate.
  case certificateInUse = "CertificateInUse"
}
