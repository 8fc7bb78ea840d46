internal import Base

/// The typed views of Kubernetes objects. They are nested, because other modules have a `Service` or a `ServiceImport` too.
///
/// A view has the fields that Starling reads. Each names the Go type that defines its fields and their defaults.
public enum K8s {}

/// A read-only, typed view of one object.
///
/// A view wraps the object, so unknown fields are kept. It parses a field on each access: store a list that a loop reads.
/// A field of the wrong type reads as absent, and a list of addresses leaves out the entries that do not parse.
public protocol ObjectView: Sendable {
  /// The type of the objects, in its preferred version.
  static var resource: ResourceType { get }
  var object: KubernetesObject { get }
  /// Wraps an object without checking its kind.
  init(_ object: KubernetesObject)
}

extension ObjectView {
  public var key: ObjectKey { object.key }
  public var name: String { object.name }
  public var namespace: String { object.namespace }
  public var labels: [String: String] { object.labels }
  public var annotations: [String: String] { object.annotations }
  public var generation: Int64 { object.generation }
  public var isTerminating: Bool { object.isTerminating }
}

extension ObjectSource {
  /// Returns the view of one object; `nil` if the object is not known.
  public func get<View: ObjectView>(_: View.Type, _ key: ObjectKey) -> View? {
    self[ObjectID(View.resource, key)].map(View.init)
  }
}

extension ClusterObjects {
  /// Returns the views of all objects of a type, ascending by key.
  public func list<View: ObjectView>(_: View.Type) -> [View] {
    all(View.resource).map(View.init)
  }
}

extension JSON {
  /// Returns the elements of a member that is a list. The API leaves out empty lists.
  func items(_ name: String) -> [JSON] { self[name]?.array ?? [] }

  var ipAddress: IPAddress? { string.flatMap { IPAddress($0) } }
  var ipPrefix: IPPrefix? { string.flatMap { IPPrefix($0) } }
  var ipFamily: IPAddress.Family? { string == "IPv4" ? .v4 : string == "IPv6" ? .v6 : nil }
  var portNumber: UInt16? { integer.flatMap { UInt16(exactly: $0) } }
}
