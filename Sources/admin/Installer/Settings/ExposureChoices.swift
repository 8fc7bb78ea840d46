internal import Slices

/// The flags of `starling install` that decide how other clusters reach this one. A field that is `nil` keeps the choice
/// of an earlier install, or takes the platform's default.
public struct ExposureChoices: Hashable, Sendable {
  public enum ServiceType: String, CaseIterable, Hashable, Sendable {
    case loadBalancer = "LoadBalancer"
    case nodePort = "NodePort"
  }

  /// The protocols of the peers' Service.
  public enum Protocols: String, CaseIterable, Hashable, Sendable {
    case both
    case tcp
  }

  public var serviceType: ServiceType?
  public var protocols: Protocols?
  public var gatewayType: ServiceType?
  public var loadBalancerClass: String?
  /// The edits for the Services of the peers and of the gateways.
  public var annotations: [AnnotationEdit] = []
  /// The edits that follow for the gateways' Service alone.
  public var gatewayAnnotations: [AnnotationEdit] = []

  public init() {}
}

/// One change to an object's annotations, as `kubectl annotate` takes it: `KEY=VALUE` sets one, and `KEY-` removes one.
public struct AnnotationEdit: Hashable, Sendable {
  public let key: String
  /// The new value; `nil` removes the annotation.
  public let value: String?

  /// Reads an edit; `nil` if it has neither form, or its key is invalid.
  public init?(_ text: String) {
    if let sign = text.firstIndex(of: "=") {
      (key, value) = (String(text[..<sign]), String(text[sign...].dropFirst()))
    } else if text.hasSuffix("-") {
      (key, value) = (String(text.dropLast()), nil)
    } else {
      return nil
    }
    guard LabelRules.isKey(key) else { return nil }
  }
}
