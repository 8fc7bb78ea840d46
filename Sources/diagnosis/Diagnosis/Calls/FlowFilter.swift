internal import Connections

/// Chooses flows at the peer that has them, so that a rare one is found among many.
public struct FlowFilter: Hashable, Sendable {
  /// The caller's namespace, and the called service as `namespace/name`; `nil`: all.
  public var namespace: String?
  public var service: String?
  public var wantsOnlyFailures = false

  public init() {}

  /// Reads `parameters`. Other keys are ignored.
  public init(_ parameters: [String: String]) {
    (namespace, service) = (parameters["namespace"], parameters["service"])
    wantsOnlyFailures = parameters["failed"] == "true"
  }

  /// Those of `GET /v1/flows`.
  public var parameters: [String: String] {
    ["namespace": namespace, "service": service, "failed": wantsOnlyFailures ? "true" : nil]
      .compactMapValues { $0 }
  }

  func wants(_ flow: Flow) -> Bool {
    (namespace == nil || flow.namespace == namespace) && (service == nil || flow.service == service)
      && (flow.outcome.isFailure || !wantsOnlyFailures)
  }
}
