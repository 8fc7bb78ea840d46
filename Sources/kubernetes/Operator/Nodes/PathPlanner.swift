internal import Base
internal import Controller
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// What differs between the data paths in the planning of NodeNetworks. A *place* is what has a NodeNetwork: a node, or a
/// gateway that does the work of all nodes.
protocol PathPlanner: Sendable {
  /// The type of the objects that decide `names`.
  var placeType: ResourceType { get }
  /// The time at which the plan changes by itself.
  var deadline: Instant? { get }
  /// How long the access filters may take to learn an address.
  var filterDelay: Duration { get }
  /// True if a place has an access filter with all destinations.
  var needsDestinations: Bool { get }
  /// The outstanding requests for other objects than NodeNetworks.
  var actions: TableActions { get }

  /// Returns the places that need an address in each slice.
  func names(in objects: ClusterObjects) -> [String]
  /// Returns the addresses of all places that have any.
  mutating func findPlaces(in layout: ClusterLayout, _ objects: ClusterObjects) -> [String:
    [IPAddress]]
  func overlay(of slice: ClusterLayout.Slice) -> SlicePart.Overlay
  /// Returns the nodes whose Pods send through a place, ascending.
  func nodes(of place: String, in layout: ClusterLayout) -> [String]
  /// Returns the addresses at which places see the Pods in a node's network.
  func addresses(ofHost node: String, in layout: ClusterLayout) -> [IPAddress]
  func endpoints(of slice: String, at place: String, in placement: EndpointPlacement)
    -> [PlacedEndpoint]
  /// Returns the object with which the server deletes a NodeNetwork.
  func owner(of key: ObjectKey) -> ObjectID?

  /// Begins a pass, and returns the places to plan.
  ///
  /// - Parameter touched: the nodes and places whose own facts have changed.
  mutating func begin(
    _ pass: NodePass, touched: Changes<String>, _ difference: EndpointPlacement.Difference,
    _ rollout: inout EndpointRollout
  ) -> Changes<String>
  /// Begins to plan a place, and returns true if its filters need all destinations.
  mutating func begin(_ place: String, _ pass: NodePass) -> Bool
  mutating func members(of slice: ClusterLayout.Slice, at place: String, _ pass: NodePass)
    -> NodeMembers.Found
  mutating func complete(_ part: inout SlicePart, at place: String)
  /// - Parameter spec: `nil` if the place is gone.
  mutating func complete(_ spec: inout NodeNetworkSpec?, at place: String)
  /// Ends a pass, after all its places.
  mutating func end(_ pass: NodePass)
  /// Returns what people have to know about a slice on this path.
  func notes(about slice: ClusterLayout.Slice, in layout: ClusterLayout) -> [(
    text: String, isWarning: Bool
  )]
}

/// The facts of one pass of `NodeNetworkPlanner`.
struct NodePass {
  var plan: ClusterPlan
  var objects: ClusterObjects
  /// `.all` if the planner starts from nothing.
  var changed: Changes<ObjectID>
  var services: ServicePlanner
  /// See `Inheritance.outdated`; without the namespaces that do not consent.
  var outdated: [String: Set<String>]
  var layout: ClusterLayout
  var placement: EndpointPlacement
  var written: WrittenNetworks
  /// The access rules of the slices that have any.
  var rules: [String: OutboundRules]
  /// See `NodeAccess.hasOtherDestinations`.
  var hasOtherDestinations: Bool
  /// True if more than Pods and services may have changed.
  var hasSliceChanges: Bool
  /// See `GatewayOperator.lostNodes`.
  var lostNodes: [String: Set<IPAddress>]
  /// True if this peer writes the objects.
  var isWriter: Bool
  var now: Instant
}
