internal import Base
internal import Slices

/// Converts a SliceConfig. Its fields are those of apis/controller/v1alpha1 in kubeslice/kubeslice-controller.
extension Conversion {
  mutating func takeSlice(_ object: SourceObject, _ context: inout KubeSliceContext) {
    guard var fields = network(object, &context), let members = self.members(object) else { return }
    fields["topology"] = topology(object)
    fields["members"] = members
    fields["isolation"] = isolation(object)
    fields["qos"] = qos(object, context)
    fields["rotation"] = rotation(object)
    noteRest(object)
    if account(for: object) { addSlice(object.name, fields, object.subject) }
  }

  private mutating func network(
    _ object: SourceObject, _ context: inout KubeSliceContext
  ) -> [String: Value]? {
    let spec = object.spec
    let (mode, subnet) = (spec["overlayNetworkDeploymentMode"], spec["sliceSubnet"])
    var fields: [String: Value] = ["overlay": "service"]
    fields["maxClusters"] = spec["maxClusters"].integer().map { Value.integer($0) }
    switch mode.text() ?? "single-network" {
    case "single-network": break
    case "multi-network":
      note(
        .changed, mode, of: object,
        "multi-network becomes overlay \"service\": traffic goes through tunnels, not through ingress "
          + "gateways")
    case "no-network":
      if subnet.text() != nil { note(.dropped, subnet, of: object, "no-network needs no CIDR") }
      fields["overlay"] = "none"
      return fields
    default:
      note(.refused, mode, of: object, "expected single-network, multi-network or no-network")
      return nil
    }
    if let cidr = subnet.text() {
      fields["cidr"] = .string(cidr)
    } else if subnet.remarks.isEmpty, let free = context.freeRanges.popFirst() {
      fields["cidr"] = .string("\(free)")
      note(
        .changed, subnet, of: object,
        "it is missing, so \(free) was chosen; check that no cluster uses this CIDR")
    }
    if let size = spec["subnetSize"].integer() ?? context.subnetSizes[object.name] {
      fields["subnetSize"] = .integer(size)
      fields["maxClusters"] = nil
      note(.changed, spec["maxClusters"], of: object, "it follows from subnetSize")
    }
    return fields
  }

  private mutating func topology(_ object: SourceObject) -> Value? {
    let spec = object.spec
    guard let mode = spec["topology"]["mode"].text() ?? spec["topologyType"].text() else {
      return nil
    }
    switch mode.lowercased().filter({ $0 != "-" && $0 != "_" }) {
    case "fullmesh", "full": return ["mode": "FullMesh"]
    case "hubandspoke", "hubspoke":
      let hubs = spec["topology"]["hubs"].isPresent ? spec["topology"]["hubs"] : spec["hubClusters"]
      return ["mode": "HubAndSpoke", "hubs": .list(hubs.texts().map { .string($0) })]
    default:
      note(.changed, object.subject(spec["topology"]), "\"\(mode)\" becomes FullMesh")
      return nil
    }
  }

  private mutating func members(_ object: SourceObject) -> Value? {
    let clusters = object.spec["clusters"].texts()
    let known = Set(clusters + ["*"])
    let namespaces = self.namespaces(object, known: known)
    let types = gatewayTypes(object, known: known)
    let everywhere = namespaces["*"] ?? []
    guard everywhere.count <= SliceMember.namespaceLimit,
      clusters.count <= BlockLayout.clusterRange.upperBound
    else {
      note(
        .refused, object.subject,
        "a slice has at most \(BlockLayout.clusterRange.upperBound) members with "
          + "\(SliceMember.namespaceLimit) namespaces each")
      return nil
    }
    return .list(
      clusters.map { cluster -> Value in
        let own = everywhere.union(namespaces[cluster] ?? []).sorted()
        // The entry for the cluster goes before the one for all.
        let type = types[cluster] ?? types["*"] ?? "NodePort"
        return [
          "cluster": .string(cluster), "namespaces": .list(own.map { .string($0) }),
          "gateway": ["type": .string(type)],
        ]
      })
  }

  /// Returns the application namespaces by cluster, or by `*`.
  private mutating func namespaces(
    _ object: SourceObject, known: Set<String>
  ) -> [String: Set<String>] {
    var out: [String: Set<String>] = [:]
    for entry in object.spec["namespaceIsolationProfile"]["applicationNamespaces"].items {
      let clusters = entry["clusters"].texts()
      guard let namespace = entry["namespace"].text(), !clusters.isEmpty else {
        note(.dropped, object.subject(entry), "it lacks its namespace or its clusters")
        continue
      }
      for cluster in clusters {
        out[cluster, default: []].insert(namespace)
        if !known.contains(cluster) {
          note(.dropped, object.subject(entry["clusters"]), "\(cluster) is not in spec.clusters")
        }
      }
    }
    return out
  }

  /// Returns the types of the gateways' Services by cluster, or by `*`.
  private mutating func gatewayTypes(
    _ object: SourceObject, known: Set<String>
  ) -> [String: String] {
    var out: [String: String] = [:]
    for entry in object.spec["sliceGatewayProvider"]["sliceGatewayServiceType"].items {
      let cluster = entry["cluster"].text() ?? ""
      if !known.contains(cluster) {
        note(.dropped, entry, of: object, "\"\(cluster)\" is not in spec.clusters")
      } else if out[cluster] != nil {
        note(.dropped, entry, of: object, "an earlier entry names \(cluster)")
      } else {
        out[cluster] = entry["type"].text() ?? "NodePort"
        if let transport = entry["protocol"].text(), transport != "UDP" {
          note(
            .changed, entry["protocol"], of: object,
            "tunnels prefer UDP; set gateway.streamListen for TCP")
        }
      }
    }
    return out
  }

  private mutating func isolation(_ object: SourceObject) -> Value? {
    let profile = object.spec["namespaceIsolationProfile"]
    guard profile.isPresent else { return nil }
    var names: Set<String> = []
    for entry in profile["allowedNamespaces"].items {
      let clusters = entry["clusters"].texts()
      guard let namespace = entry["namespace"].text() else {
        note(.dropped, object.subject(entry), "it lacks its namespace")
        continue
      }
      names.insert(namespace)
      if !clusters.contains("*") {
        note(
          .changed, object.subject(entry), "\(namespace) is allowed in every cluster, not in some")
      }
    }
    return [
      "enabled": .bool(profile["isolationEnabled"].flag() ?? false),
      "allowedNamespaces": .list(names.sorted().map { .string($0) }),
    ]
  }

  private mutating func qos(_ object: SourceObject, _ context: KubeSliceContext) -> Value? {
    let (field, details) = (object.spec["standardQosProfileName"], object.spec["qosProfileDetails"])
    guard let name = field.text() else {
      return details.isPresent ? Value.map(fields: qos(details, of: object, isProfile: false)) : nil
    }
    let project = object.metadata["namespace"].text()
    let profiles = context.profiles[name] ?? []
    guard
      let profile = profiles.first(where: { $0.project == project })
        ?? profiles.first(where: { $0.project == nil || project == nil })
    else {
      note(.refused, field, of: object, "the profile \"\(name)\" is not among the objects")
      return nil
    }
    return .map(fields: profile.qos)
  }

  /// KubeSlice documents priority 0 as the lowest of a slice, and as the highest of a profile. In Starling 0 is the highest.
  mutating func qos(
    _ details: SourceField, of object: SourceObject, isProfile: Bool
  ) -> [String: Value] {
    if let queue = details["queueType"].text(), queue != "HTB" {
      note(.changed, details["queueType"], of: object, "\"\(queue)\" becomes what HTB does")
    }
    if let type = details["tcType"].text(), type != "BANDWIDTH_CONTROL" {
      note(.changed, details["tcType"], of: object, "\"\(type)\" becomes BANDWIDTH_CONTROL")
    }
    var fields: [String: Value] = [:]
    fields["ceilingKbps"] = details["bandwidthCeilingKbps"].integer().map { Value.integer($0) }
    fields["guaranteedKbps"] = details["bandwidthGuaranteedKbps"].integer().map {
      Value.integer($0)
    }
    if let priority = details["priority"].integer() {
      fields["priority"] = .integer(priority)
      if !isProfile, (0...3).contains(priority) {
        fields["priority"] = .integer(3 - priority)
        note(
          .changed, details["priority"], of: object,
          "\(priority) becomes \(3 - priority), because Starling serves 0 first; check the order of your slices"
        )
      }
    }
    if let name = details["dscpClass"].text() {
      fields["dscp"] = .string(name.lowercased() == "default" ? "CS0" : name)
    }
    return fields
  }

  /// Days there; here a certificate lives a day by default.
  private mutating func rotation(_ object: SourceObject) -> Value? {
    let field = object.spec["rotationInterval"]
    guard let days = field.integer() else { return nil }
    note(
      .changed, field, of: object,
      "\(days) days are kept; Starling's default is 24h, and nothing restarts when keys rotate")
    return ["interval": .string("\(days)d")]
  }

  private mutating func noteRest(_ object: SourceObject) {
    let spec = object.spec
    let provider = spec["sliceGatewayProvider"]
    if object.metadata["namespace"].text() != nil {
      note(.dropped, object.metadata["namespace"], of: object, "slices belong to no project")
    }
    if let type = provider["sliceGatewayType"].text(), type != "Starling" {
      note(
        .changed, provider["sliceGatewayType"], of: object,
        "\(type) becomes Starling's own tunnel: gateways of both kinds cannot talk to each other")
    }
    if let type = provider["sliceCaType"].text(), type != "Local" {
      note(.changed, provider["sliceCaType"], of: object, "each cluster has its own authority")
    }
    if let type = spec["sliceType"].text(), type != "Application" {
      note(.dropped, spec["sliceType"], of: object, "Starling has one type of slice")
    }
    if let cipher = spec["vpnConfig"]["cipher"].text() {
      note(
        .changed, spec["vpnConfig"]["cipher"], of: object,
        "\(cipher) becomes what both gateways are fastest with, always authenticated")
    }
    if let type = spec["sliceIpamType"].text(), type != "Local", type != "Static" {
      note(.changed, spec["sliceIpamType"], of: object, "each cluster allots inside its own block")
    }
    if spec["renewBefore"].isPresent {
      note(
        .dropped, spec["renewBefore"], of: object, "Starling renews certificates before they expire"
      )
    }
    for gateway in spec["externalGatewayConfig"].items {
      let switches = ["ingress", "egress", "nsIngress"].map { gateway[$0]["enabled"].flag() }
      let type = gateway["gatewayType"].text() ?? "a mesh"
      gateway["clusters"].skip()
      if switches.contains(true) {
        note(
          .dropped, object.subject(spec["externalGatewayConfig"]),
          "gateways of \(type) stay what they are; nothing here makes or uses them")
      }
    }
  }
}
