public import Slices

/// The operator's decision for a Service that may get the endpoints of other clusters. `explain` shows it.
public struct NameDecision: Hashable, Sendable {
  /// The choice for the first port that another cluster exports; `nil` if the Service has only its own endpoints.
  public var selection: EndpointSelection?
  /// True if the Service has `internalTrafficPolicy: Local`, with which it borrows nothing.
  public var isNodeLocal = false
  public var hasOpenDoor = false

  public init(selection: EndpointSelection? = nil) { self.selection = selection }
}
