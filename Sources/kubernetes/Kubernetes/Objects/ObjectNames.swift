internal import Base

/// Names of our own that objects in a cluster carry.
public enum ObjectNames {
  /// The label of an EndpointSlice that names its Service, for kube-proxy.
  public static let serviceName = "kubernetes.io/service-name"
  /// The label that names the manager of an EndpointSlice. No built-in controller acts on ours.
  public static let endpointSliceManager = "endpointslice.kubernetes.io/managed-by"
  public static let endpointSliceManagerName = "starling.dev"
  /// The label on every object that is made here; an object without this label is never deleted.
  public static let managedBy = "app.kubernetes.io/managed-by"
  public static let manager = "starling"
  /// The label on everything that is made for a slice; on a Namespace: the local consent to take part in it.
  public static let slice = SliceLabel.key
  /// Digest of what was applied last: tells a field that is no longer wanted from a foreign one.
  public static let applied = "starling.dev/applied"
  /// The annotation of a ServiceExport that says which clusters' endpoints are preferred. The next annotation gives the
  /// service additional names.
  public static let affinity = "starling.dev/affinity"
  public static let aliases = "starling.dev/aliases"
  /// The annotation by which a Service asks for the endpoints of other clusters, or declines them. As a label of a Namespace,
  /// `false` declines for all of its Services.
  public static let span = "starling.dev/span"
  /// The annotation that lets clients outside of the slice reach a Service's endpoints in other clusters.
  public static let frontDoor = "starling.dev/front-door"
  /// The label of borrowed endpoints that are ready only while the Service has no own endpoint of the kind that it names.
  public static let yieldsTo = "starling.dev/yields-to"
  /// The label of a Service that stands in for the Service of another cluster.
  public static let standIn = "starling.dev/stand-in"
  /// The prefix of a Namespace's label that forbids (`false`) or asks for (`true`) the stand-in whose name follows.
  public static let standInWish = "stand-in.starling.dev/"
  /// The label that, with any value but `false`, keeps a Pod out of the slice of its namespace.
  public static let optOut = "starling.dev/opt-out"
  /// The label with the role of a Pod in the peers' namespace.
  public static let component = "app.kubernetes.io/component"
  public static let gatewayComponent = "gateway"
  /// The label with a Pod's program, and its value for node agents.
  public static let program = "app.kubernetes.io/name"
  /// The label of an object in the peers' namespace that names the namespace of its service.
  public static let importNamespace = "starling.dev/import-namespace"
  public static let agentProgram = "starling-node"
  /// The label of the node agents' Pods in the releases whose feeds read NodeTables.
  public static let readsTables = "starling.dev/reads-tables"
  /// The label of the node agents' Pods that is `false` if they do not mount the CNI directories.
  public static let cniPlugin = "starling.dev/cni-plugin"
  /// The annotation of the peers' namespace by which a rollback asks for the copied fields of NodeNetworks.
  public static let nodeCopies = "starling.dev/node-copies"
  /// The label with the number of a gateway's Pod. A StatefulSet's own label does as well; without both it is 0.
  public static let gatewayReplica = "starling.dev/gateway-replica"
  public static let podIndex = "apps.kubernetes.io/pod-index"
  /// The annotation of a gateway's Deployment that says where other clusters reach it, `address:port` separated by
  /// commas.
  public static let advertise = "starling.dev/advertise"
}
