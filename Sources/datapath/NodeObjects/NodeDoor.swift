public import Base
public import Slices

/// A node's rule for callers outside of the slice that want a Service's endpoints in other clusters.
public struct NodeDoor: Hashable, Sendable {
  public var service: ServiceName
  /// True if they pass as the Service's namespace. Otherwise they are refused, as by a Service without Pods.
  public var isOpen: Bool
  public var targets: Set<TransportEndpoint>

  /// The most targets of one. Each is a rule in the kernel.
  public static let targetLimit = 1_024

  public init(service: ServiceName, isOpen: Bool, targets: Set<TransportEndpoint>) {
    self.service = service
    self.isOpen = isOpen
    self.targets = targets
  }

  public var sortedTargets: [TransportEndpoint] {
    targets.sorted { ($0.endpoint, $0.transport.rawValue) < ($1.endpoint, $1.transport.rawValue) }
  }

  public var json: JSON {
    let lists = Dictionary(grouping: sortedTargets, by: \.transport.rawValue)
    return .object([
      "service": .text(service), "open": isOpen ? true : nil,
      "targets": lists.isEmpty ? nil : .object(lists.mapValues { .list($0.map(\.endpoint)) }),
    ])
  }

  public init(_ json: JSON) throws(FieldProblem) {
    guard let service = json.service else { throw FieldProblem("service: missing or not valid") }
    self.init(service: service, isOpen: json["open"] == true, targets: [])
    for list in json["targets"]?.members ?? [] {
      for item in list.value.array ?? [] {
        guard let transport = TransportProtocol(rawValue: list.name),
          let endpoint = item.string.flatMap({ IPEndpoint($0) }), targets.count < Self.targetLimit
        else { throw FieldProblem("doors: \(service) has too many targets, or one is not valid") }
        targets.insert(TransportEndpoint(endpoint, transport))
      }
    }
  }
}
