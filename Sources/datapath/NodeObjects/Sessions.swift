public import Base
internal import Slices

/// The facts by which a diversion, or a gateway's import, keeps open sessions with their endpoints.
public struct Sessions: Hashable, Sendable {
  /// How long a client keeps its endpoint after its last new connection; `nil` without the affinity `ClientIP`.
  public var affinitySeconds: Int?
  /// The endpoints that keep their sessions and get no new ones, ascending.
  public var spares: [IPEndpoint]

  public init(affinitySeconds: Int? = nil, spares: [IPEndpoint] = []) {
    self.affinitySeconds = affinitySeconds
    self.spares = spares
  }

  public var isSticky: Bool { affinitySeconds != nil }

  /// The part that the schemas of release 0.2.0 can hold.
  public var withoutNewFields: Sessions {
    Sessions(affinitySeconds: isSticky ? SessionAffinity.defaultTimeoutSeconds : nil)
  }

  /// The members that it adds to the object of its diversion or import.
  var members: [String: JSON?] {
    let isUsual = affinitySeconds == SessionAffinity.defaultTimeoutSeconds
    return [
      "sticky": isSticky ? true : nil,
      "stickySeconds": isUsual ? nil : affinitySeconds.map { .integer(Int64($0)) },
      "spares": JSON.list(spares).unlessEmpty,
    ]
  }

  init(_ json: JSON) throws(FieldProblem) {
    let seconds = json["stickySeconds"]?.integer ?? Int64(SessionAffinity.defaultTimeoutSeconds)
    guard (1...86_400).contains(seconds) else { throw FieldProblem("stickySeconds: 1 to 86400") }
    self.init(
      affinitySeconds: json["sticky"] == true ? Int(seconds) : nil,
      spares: try json.parsedList("spares") { IPEndpoint($0).flatMap { $0.port > 0 ? $0 : nil } })
  }
}
