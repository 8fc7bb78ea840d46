internal import Base
internal import Kubernetes
internal import Slices

extension NetworkPolicyPlanner {
  typealias Statement = EventRecorder.Statement

  /// Says where more or less traffic passes than a slice or a user's policy asks for.
  var statements: [Statement] {
    objects.list(K8s.NetworkPolicy.self).compactMap(statement(about:))
      + isolated.flatMap { statements(about: $0) + closedPorts(in: $0) }
  }

  /// Policies add up, so each widens the others.
  private func statement(about policy: K8s.NetworkPolicy) -> Statement? {
    guard !ObjectDiffer.isOurs(policy.object),
      let slice = namespaces[policy.namespace].flatMap({ view.slices[$0] })
    else { return nil }
    func warning(_ reason: EventReason, _ note: String) -> Statement {
      Statement(policy.object, .networkPolicies, isWarning: true, reason: reason, note: note)
    }
    if slice.isolation.enabled, policy.name == Self.name(of: slice.name) {
      return warning(
        .isolationWidened,
        "slice \(slice.name) cannot isolate this namespace, because its policy needs this name. Rename this one"
      )
    }
    guard !policy.acceptsWidening else { return nil }
    let accept =
      "If that is intended, set the annotation \(K8s.NetworkPolicy.wideningKey)=accepted on this policy"
    // A rule that opens only some ports to all, such as those of DNS, does not undo the isolation.
    if slice.isolation.enabled,
      policy.rules.contains(where: { $0.matchesAllPorts && $0.matchesAllPeers })
    {
      return warning(
        .isolationWidened,
        "this policy allows all traffic into or out of a namespace of the isolated slice \(slice.name). \(accept)"
      )
    }
    guard slice.isolation.enabled || hasLinks(slice) else { return nil }
    let note =
      hasLinks(slice)
      ? "the Pods of slice \(slice.name) reach each other through slice0, where no NetworkPolicy applies. \(accept); otherwise use overlay service"
      : "the isolation of slice \(slice.name) allows traffic with the whole slice, also where this policy does not. \(accept); otherwise turn isolation.enabled off"
    return Statement(
      policy.object, .networkPolicies, isWarning: restricts(policy.object.spec, within: slice),
      reason: .policyWidened, note: note)
  }

  /// Whether a policy denies a direction or chooses among the slice's Pods. One that names only outsiders is most likely an
  /// exception from the isolation.
  private func restricts(_ spec: JSON, within slice: SliceView) -> Bool {
    [("Ingress", "from"), ("Egress", "to")].contains { type, peers in
      let rules = spec[type.lowercased()]?.array ?? []
      if rules.isEmpty { return spec["policyTypes"]?.array?.contains(.string(type)) == true }
      return rules.flatMap { $0[peers]?.array ?? [] }.contains { peer in
        guard let selector = peer["namespaceSelector"] else { return peer["podSelector"] != nil }
        return selector.at("matchLabels", Self.nameLabel)?.string.flatMap { namespaces[$0] }
          == slice.name
      }
    }
  }

  /// Whether the slice's Pods have a link that the CNI does not know.
  private func hasLinks(_ slice: SliceView) -> Bool {
    slice.network?.overlay == .pod && gateways == nil
  }

  private func statements(about slice: SliceView) -> [Statement] {
    guard let object = objects[ObjectID(.slices, ObjectKey(name: slice.name))] else { return [] }
    var notes: [String] = []
    if clusterIPs(of: slice).count > Self.addressLimit {
      notes.append(
        "the imports have over \(Self.addressLimit) ClusterIPs, so the policy allows ranges of them. "
          + "A CNI that matches before translation lets calls leave for other Services in those ranges"
      )
    }
    if hasLinks(slice), !slice.isolation.ports.isEmpty {
      notes.append("isolation.ports does not hold on slice0. Use access rules, or overlay service")
    }
    let gaps = IsolationRanges(slice, in: view, cluster: cluster).gaps.sorted(by: <)
    return notes.map { Statement(object, .slices, reason: .isolationInexact, note: $0) }
      + gaps.prefix(MirrorPlanner.problemLimit).map {
        Statement(
          object, .slices, isWarning: true, reason: .memberIsolated,
          note: "isolation drops traffic with \($0.key): \($0.value)")
      }
  }

  private func closedPorts(in slice: SliceView) -> [Statement] {
    guard let exports = IsolationPorts(slice, cluster: cluster)?.closed else { return [] }
    let allowed = Set(slice.isolation.ports)
    return objects.list(K8s.Service.self).compactMap { service in
      guard namespaces[service.namespace] == slice.name,
        let port = exports[ServiceName(namespace: service.namespace, name: service.name)]
          ?? IsolationPorts.mistaken(service, allowed)
      else { return nil }
      return Statement(
        service.object, .services, isWarning: true, reason: .portIsolated,
        note: "isolation drops calls to port \(port.key). Add the Pods' port, "
          + "\(port.targetPort)/\(port.transport.rawValue), to isolation.ports of slice \(slice.name)"
      )
    }
  }
}
