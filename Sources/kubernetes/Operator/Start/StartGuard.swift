internal import Base
internal import Kubernetes
internal import Slices

/// Holds back the requests by which a state in doubt would take something away, and that `Inheritance` cannot replace.
struct StartGuard: Sendable {
  /// What a pass knows about the doubt.
  struct Facts {
    var doubt: Doubt
    /// See `Inheritance.outdated`.
    var outdated: [String: Set<String>]
    var objects: ClusterObjects
    var consent: ExportReader.Consent

    /// Returns the slice for which an object was made; `nil` if it belongs to none.
    func slice(of id: ObjectID) -> String? { objects[id]?.labels[ObjectNames.slice] }

    /// False if the namespace's label has ended its part in a slice, which needs no confirmation.
    func consents(_ namespace: String, to slice: String) -> Bool {
      consent == .all
        || objects.get(K8s.Namespace.self, ObjectKey(name: namespace))?.consentedSlice == slice
    }

    /// `outdated` without the namespaces that do not consent.
    var consenting: [String: Set<String>] {
      outdated.reduce(into: [:]) { out, item in
        out[item.key] = item.value.filter { consents($0, to: item.key) }
      }
    }
  }

  private let cluster: String
  private let home: String
  /// The updates and deletions of the first comparison, keyed by object; `nil` before that comparison.
  private var first: [ObjectID: Set<APIRequest>]?

  init(cluster: String, home: String) { (self.cluster, self.home) = (cluster, home) }

  /// Makes the next comparison the first one, because another peer has written the objects.
  mutating func restart() { first = nil }

  /// Filters the requests for what follows from the slices' settings: policies, quotas, DNS and the gateways' workloads.
  ///
  /// Only those of the first comparison wait: any other follows from a later change. They wait if they delete, or if a slice is
  /// outdated. A gateway's Service waits in any case, because another type loses its address.
  mutating func settings(_ actions: [ObjectDiffer.Action], _ facts: Facts) -> [ObjectDiffer.Action]
  {
    guard !facts.doubt.isEmpty else {
      first = [:]
      return actions
    }
    let found =
      first
      ?? Dictionary(grouping: actions.filter(\.takesAway), by: \.id).mapValues {
        Set($0.map(\.request))
      }
    first = found
    return actions.filter { action in
      guard found[action.id]?.contains(action.request) == true else { return true }
      // `GatewayPlans` has kept the tunnels in it.
      if action.id.type == .secrets, action.kind != .delete { return true }
      let isFinal = action.kind == .delete || action.id.type == .services
      guard let slice = facts.slice(of: action.id) else {
        return facts.outdated.isEmpty && !(isFinal && !facts.doubt.slices.isEmpty)
      }
      guard takesPart(action.id, in: slice, facts) else { return true }
      return facts.outdated[slice] == nil && !(isFinal && facts.doubt.slices[slice] != nil)
    }
  }

  /// Filters the requests for imports. Those of an outdated slice stay as they are, but list this cluster's present Pods.
  func imports(_ actions: [ObjectDiffer.Action], _ facts: Facts, services: ServicePlanner)
    -> [ObjectDiffer.Action]
  {
    guard !facts.outdated.isEmpty else { return actions }
    return actions.compactMap { action in
      guard action.takesAway, let slice = facts.slice(of: action.id),
        facts.outdated[slice] != nil, takesPart(action.id, in: slice, facts)
      else { return action }
      guard let own = OwnEndpoints(action.id, of: cluster, facts.objects) else { return nil }
      let isPlanned = services.namespaces[action.id.key.namespace] == slice
      return isPlanned ? action : own.update(facts.objects, services.index)
    }
  }

  private func takesPart(_ id: ObjectID, in slice: String, _ facts: Facts) -> Bool {
    [home, ""].contains(id.key.namespace) || facts.consents(id.key.namespace, to: slice)
  }
}

extension ObjectDiffer.Action {
  /// True if the request changes or deletes what an object has.
  var takesAway: Bool { kind != .create && kind != .status }
}
