public import Base
public import Controller
public import Kubernetes
public import Slices
public import Tunnel

extension Operator {
  public struct Configuration: Sendable {
    public var cluster: ClusterPlanner.Configuration
    public var gateways: Gateways
    public var consent: ExportReader.Consent
    /// This peer. Its hexadecimal digits are its identity in the Lease.
    public var node: NodeID
    public var dataPath = DataPath.nodes
    /// True if every NodeNetwork gets copies of what the NodeTables have for it.
    public var fillsNodeCopies = false
    /// True if each pass compares the kept plans of services with new ones. It is for tests and the simulator.
    public var checksPlans = false

    public init(
      cluster: ClusterPlanner.Configuration, gateways: Gateways, consent: ExportReader.Consent,
      node: NodeID
    ) {
      self.cluster = cluster
      self.gateways = gateways
      self.consent = consent
      self.node = node
    }
  }

  /// The settings of the gateways that the operator runs.
  public struct Gateways: Sendable {
    /// The upper limit on gateways. With 0 the operator runs none.
    public var replicas: Int
    public var workloads: GatewayWorkloads.Configuration
    public var tunnels: GatewayPlanner.Configuration
    public var listen: IPEndpoint
    public var streamListen: IPEndpoint?
    /// The number of sending threads; 0 leaves it to the gateway.
    public var workers = 0
    /// The addresses from the peer's options. Gateway n has the n-th port.
    public var advertised: [IPEndpoint] = []
    public var advertisedStreams: [IPEndpoint] = []
    /// The names from the peer's options, which come in addition to the addresses.
    public var names = GatewayNames()

    public init(
      replicas: Int, workloads: GatewayWorkloads.Configuration,
      tunnels: GatewayPlanner.Configuration, listen: IPEndpoint
    ) {
      self.replicas = replicas
      self.workloads = workloads
      self.tunnels = tunnels
      self.listen = listen
    }
  }

  /// This peer's part in the cluster's Lease.
  public struct Leadership: Hashable, Sendable {
    /// The identity in the Lease; empty if the cluster has no leader.
    public var holder: String
    public var isLeader: Bool
    /// True if this peer leads and has renewed the Lease recently. A leader without an API server may not write objects.
    public var mayWrite: Bool

    public init(holder: String = "", isLeader: Bool = false, mayWrite: Bool = false) {
      self.holder = holder
      self.isLeader = isLeader
      self.mayWrite = mayWrite
    }
  }

  public enum Input: Sendable {
    /// The watched objects, or `nil` until every type was listed, with those that changed since the last such input.
    /// Pass it on `Controller.Effect.read`, before the snapshot, and never in the rest of a pass.
    case objects(ClusterObjects?, changed: Changes<ObjectID>)
    /// Pass it together with `objects`.
    case leadership(Leadership)
    /// The objects whose last write the API server has refused as invalid or too large. Pass it together with `objects`.
    case refused(Set<ObjectID>)
    /// The addresses of the names of `Effect.resolve`. Pass it together with `objects`.
    case resolved([String: [IPAddress]])
    /// The results for Slice objects, keyed by slice. Pass it together with `objects`.
    case sliceOutcomes([String: SliceOutcome])
    /// The controller's effects of the same names.
    case observe(Observation)
    case configure(ClusterPlan)
    case recall
    /// Answers `Effect.createGatewayKey`; `nil` if it failed.
    case gatewayKeyCreated(replica: Int, [UInt8]?)
    /// Answers `Effect.issueCertificate`; `nil` if this peer does not have the CA.
    case certificateIssued(GatewayPlanner.Place, TunnelIdentity?)
    /// Answers `Effect.submit`.
    case submitted(uid: String, ChangesetIntake.Verdict)
    /// A write has restored an object that another client had changed.
    case reverted(ObjectID)
  }

  public enum Effect: Sendable {
    /// Passes an input to the controller.
    case inform(Controller.Input)
    /// Replaces the waiting actions of the `ActionQueue`.
    case write([ObjectDiffer.Action])
    /// Another peer writes now: clears the `ActionQueue`, and passes `Peer.Input.relinquish`.
    case stepDown
    /// Sends the requests that record Events, each once and without a retry.
    case recordEvents([APIRequest])
    /// Starts those of these watches that are not running.
    case watch([WatchConfiguration])
    /// Ends the watches of these types, and forgets their objects.
    case unwatch([ResourceType])
    /// Replaces the names of load balancers whose addresses are kept up to date.
    case resolve(Set<String>)
    /// For `Peer.Input.networks`.
    case publishNetworks([IPPrefix])
    /// Asks for the static X25519 key of a gateway that has no Secret.
    case createGatewayKey(replica: Int)
    case issueCertificate(CertificateRequest)
    /// Gives the peer the bytes of a SignedChangeset object.
    case submit(uid: String, changeset: [UInt8])
  }
}
