public import Base
internal import Slices

extension Conversion {
  /// Converts objects of `controller.kubeslice.io` and `networking.kubeslice.io`. QoS profiles come first.
  public init(kubeSlice documents: [Value]) {
    let objects = Self.objects(documents)
    let used = Set(objects.compactMap { $0["spec"]?["standardQosProfileName"]?.string })
    var shared = Shared()
    for object in objects {
      let (name, spec, subject) = (Self.name(object), object["spec"] ?? .null, Self.subject(object))
      switch object["kind"]?.string {
      case "SliceQoSConfig" where used.contains(name):
        let profile = qos(spec, "\(subject) spec", isProfile: true)
        shared.profiles[name] = profile.merging(["profile": .string("qos-\(name)")]) { $1 }
        addSlice("qos-\(name)", ["overlay": "none", "qos": .map(fields: profile)], subject)
      case "SliceQoSConfig": note(.dropped, subject, "no slice uses it")
      case "SliceIpam":
        shared.subnetSizes[spec["sliceName"]?.string ?? name] = spec["subnetSize"]
        note(
          .changed, subject,
          "its subnetSize goes into the slice; Starling assigns the blocks itself")
      default: break
      }
    }
    for object in objects { take(object, shared) }
  }

  /// Settings of slices that stand in other objects.
  private struct Shared {
    var profiles: [String: [String: Value]] = [:]
    var subnetSizes: [String: Value] = [:]
  }

  private static func known(_ names: String, _ below: [String: Value] = [:]) -> Value {
    .map(fields: below.merging(names.split(separator: " ").map { (String($0), true) }) { $1 })
  }

  private static let sliceFields = known(
    "overlayNetworkDeploymentMode sliceSubnet subnetSize maxClusters sliceType sliceIpamType clusters topologyType "
      + "hubClusters standardQosProfileName qosProfileDetails rotationInterval renewBefore",
    [
      "topology": known("mode hubs"), "vpnConfig": known("cipher"),
      "sliceGatewayProvider": known(
        "sliceGatewayType sliceCaType", ["sliceGatewayServiceType": known("cluster type protocol")]),
      "namespaceIsolationProfile": known(
        "isolationEnabled",
        [
          "applicationNamespaces": known("namespace clusters"),
          "allowedNamespaces": known("namespace clusters"),
        ]),
      "externalGatewayConfig": known("ingress egress nsIngress gatewayType clusters"),
    ])

  private mutating func take(_ object: Value, _ shared: Shared) {
    let subject = Self.subject(object)
    switch object["kind"]?.string {
    case "SliceConfig": takeSlice(object, subject, shared)
    case "SliceQoSConfig", "SliceIpam": break
    case "SliceResourceQuotaConfig":
      note(
        .refused, subject,
        "write its values into the slice's placement.totalQuotas and placement.limits")
    case "ServiceExportConfig": takeExportConfig(object, subject)
    case "ServiceExport": takeExport(object, subject)
    case "Cluster":
      note(.dropped, subject, "each cluster joins with its own token: starling token create")
    case "Project":
      note(
        .dropped, subject,
        "a grant does that: starling grant KEY --capability 'slice:<team>-*'")
    case "VpnKeyRotation", "WorkerSliceConfig", "WorkerSliceGateway", "WorkerServiceImport",
      "ServiceImport", "Slice", "SliceGateway":
      note(.dropped, subject, "KubeSlice generates this object; Starling generates its own")
    default: note(.refused, subject, "this kind of object has no counterpart in Starling")
    }
  }

  // MARK: Slices

  private mutating func takeSlice(_ object: Value, _ subject: String, _ shared: Shared) {
    let spec = object["spec"] ?? .null
    var fields: [String: Value] = [:]
    let mode = spec["overlayNetworkDeploymentMode"]?.string ?? "single-network"
    fields["overlay"] = mode == "no-network" ? "none" : "service"
    if mode == "multi-network" {
      note(
        .changed, "\(subject) spec.overlayNetworkDeploymentMode",
        "multi-network becomes overlay \"service\": traffic goes through tunnels, not through ingress "
          + "gateways")
    }
    if mode != "no-network" { fields["cidr"] = spec["sliceSubnet"] ?? "10.1.0.0/16" }
    fields["maxClusters"] = spec["maxClusters"]
    if let size = spec["subnetSize"] ?? shared.subnetSizes[Self.name(object)], mode != "no-network"
    {
      (fields["subnetSize"], fields["maxClusters"]) = (size, nil)
      note(.changed, "\(subject) spec.maxClusters", "it follows from subnetSize")
    }
    fields["topology"] = topology(spec, subject)
    let clusters = (spec["clusters"]?.list ?? []).compactMap(\.string)
    fields["members"] = .list(clusters.map { member($0, spec, clusters) })
    fields["isolation"] = isolation(spec, subject)
    if let name = spec["standardQosProfileName"]?.string, !name.isEmpty {
      fields["qos"] = shared.profiles[name].map { .map(fields: $0) }
      if fields["qos"] == nil {
        note(
          .refused, "\(subject) spec.standardQosProfileName",
          "the profile \"\(name)\" is not among the objects")
      }
    } else if let details = spec["qosProfileDetails"] {
      fields["qos"] = .map(
        fields: qos(details, "\(subject) spec.qosProfileDetails", isProfile: false))
    }
    fields["rotation"] = rotation(spec, subject)
    noteRest(spec, subject)
    noteUnknown(spec, Self.sliceFields, "\(subject) spec")
    addSlice(Self.name(object), fields, subject)
  }

  private mutating func topology(_ spec: Value, _ subject: String) -> Value? {
    let hubs = spec["topology"]?["hubs"] ?? spec["hubClusters"]
    guard let mode = spec["topology"]?["mode"]?.string ?? spec["topologyType"]?.string else {
      return nil
    }
    let plain = mode.lowercased().filter { $0 != "-" && $0 != "_" }
    switch plain {
    case "fullmesh", "full": return ["mode": "FullMesh"]
    case "hubandspoke", "hubspoke":
      return .map(fields: ["mode": "HubAndSpoke", "hubs": hubs ?? .list([])])
    default:
      note(.changed, "\(subject) spec.topology", "\"\(mode)\" becomes FullMesh")
      return nil
    }
  }

  private func member(_ cluster: String, _ spec: Value, _ clusters: [String]) -> Value {
    let profile = spec["namespaceIsolationProfile"]
    let namespaces = (profile?["applicationNamespaces"]?.list ?? [])
      .filter { Self.applies($0, to: cluster) }.compactMap { $0["namespace"]?.string }
    let types = spec["sliceGatewayProvider"]?["sliceGatewayServiceType"]?.list ?? []
    // The entry for the cluster goes before the one for all.
    let entry =
      types.first { $0["cluster"]?.string == cluster }
      ?? types.first { $0["cluster"]?.string == "*" }
    return .map(fields: [
      "cluster": .string(cluster),
      "namespaces": .list(Array(Set(namespaces)).sorted().map { .string($0) }),
      "gateway": ["type": entry?["type"] ?? "NodePort"],
    ])
  }

  private static func applies(_ entry: Value, to cluster: String) -> Bool {
    let clusters = (entry["clusters"]?.list ?? []).compactMap(\.string)
    return clusters.contains("*") || clusters.contains(cluster)
  }

  private mutating func isolation(_ spec: Value, _ subject: String) -> Value? {
    guard let profile = spec["namespaceIsolationProfile"] else { return nil }
    let allowed = profile["allowedNamespaces"]?.list ?? []
    for entry in allowed
    where entry["clusters"]?.list?.contains("*") != true {
      note(
        .changed, "\(subject) spec.namespaceIsolationProfile.allowedNamespaces",
        "\(entry["namespace"]?.string ?? "?") is allowed in every cluster, not in some")
    }
    let names = Set(allowed.compactMap { $0["namespace"]?.string }).sorted()
    return .map(fields: [
      "enabled": profile["isolationEnabled"] ?? false,
      "allowedNamespaces": .list(names.map { .string($0) }),
    ])
  }

  /// KubeSlice documents priority 0 as the lowest of a slice, and as the highest of a profile. In Starling 0 is the highest.
  private mutating func qos(_ details: Value, _ subject: String, isProfile: Bool) -> [String: Value]
  {
    noteUnknown(
      details,
      Self.known(
        "queueType tcType priority bandwidthCeilingKbps bandwidthGuaranteedKbps dscpClass"), subject
    )
    if let queue = details["queueType"]?.string, queue != "HTB" {
      note(.changed, "\(subject).queueType", "\"\(queue)\" becomes what HTB does")
    }
    var fields: [String: Value] = [:]
    fields["ceilingKbps"] = details["bandwidthCeilingKbps"]
    fields["guaranteedKbps"] = details["bandwidthGuaranteedKbps"]
    fields["priority"] = details["priority"]
    if !isProfile, let priority = details["priority"]?.integer, (0...3).contains(priority) {
      fields["priority"] = .integer(3 - priority)
      note(
        .changed, "\(subject).priority",
        "\(priority) becomes \(3 - priority), because Starling serves 0 first; check the order of your slices"
      )
    }
    if let name = details["dscpClass"]?.string {
      fields["dscp"] = .string(name.lowercased() == "default" ? "CS0" : name)
    }
    return fields
  }

  /// Days there; here a certificate lives a day by default.
  private mutating func rotation(_ spec: Value, _ subject: String) -> Value? {
    guard let days = spec["rotationInterval"]?.integer else { return nil }
    note(
      .changed, "\(subject) spec.rotationInterval",
      "\(days) days are kept; Starling's default is 24h, and nothing restarts when keys rotate")
    return ["interval": .string("\(days)d")]
  }

  private mutating func noteRest(_ spec: Value, _ subject: String) {
    let provider = spec["sliceGatewayProvider"]
    if let type = provider?["sliceGatewayType"]?.string, type != "Starling" {
      note(
        .changed, "\(subject) spec.sliceGatewayProvider.sliceGatewayType",
        "\(type) becomes Starling's own tunnel: gateways of both kinds cannot talk to each other")
    }
    for entry in provider?["sliceGatewayServiceType"]?.list ?? []
    where entry["protocol"]?.string == "TCP" {
      note(
        .changed, "\(subject) spec.sliceGatewayProvider",
        "tunnels prefer UDP; set gateway.streamListen for TCP")
    }
    if let cipher = spec["vpnConfig"]?["cipher"]?.string {
      note(
        .changed, "\(subject) spec.vpnConfig.cipher",
        "\(cipher) becomes what both gateways are fastest with, always authenticated")
    }
    if let type = spec["sliceIpamType"]?.string, type != "Local", type != "Static" {
      note(.changed, "\(subject) spec.sliceIpamType", "each cluster allots inside its own block")
    }
    if spec["renewBefore"] != nil {
      note(
        .dropped, "\(subject) spec.renewBefore", "Starling renews certificates before they expire")
    }
    for gateway in spec["externalGatewayConfig"]?.list ?? [] {
      let isOn = ["ingress", "egress", "nsIngress"].contains {
        gateway[$0]?["enabled"]?.bool == true
      }
      if isOn {
        note(
          .dropped, "\(subject) spec.externalGatewayConfig",
          "gateways of \(gateway["gatewayType"]?.string ?? "a mesh") stay what they are; nothing here "
            + "makes or uses them")
      }
    }
  }

  // MARK: Exports

  private mutating func takeExportConfig(_ object: Value, _ subject: String) {
    let spec = object["spec"] ?? .null
    add(
      spec["sourceCluster"]?.string, spec["serviceNamespace"]?.string, spec["serviceName"]?.string,
      spec["sliceName"]?.string, spec, subject)
  }

  private mutating func takeExport(_ object: Value, _ subject: String) {
    if object["apiVersion"]?.string?.hasPrefix("multicluster.x-k8s.io/") == true {
      note(.dropped, subject, "this object is part of the MCS API; Starling uses it unchanged")
      return
    }
    let spec = object["spec"] ?? .null
    if spec["selector"] != nil {
      note(
        .changed, "\(subject) spec.selector",
        "a Service of that name has to select these Pods; it is exported, not the Pods")
    }
    add(
      "", object["metadata"]?["namespace"]?.string ?? "default", Self.name(object),
      spec["slice"]?.string, spec, subject)
  }

  /// - Parameter cluster: empty: the one that it was read from.
  private mutating func add(
    _ cluster: String?, _ namespace: String?, _ name: String?, _ slice: String?, _ spec: Value,
    _ subject: String
  ) {
    guard let cluster, let namespace, let name, let slice, NameRules.isLabel(name),
      NameRules.isLabel(namespace), cluster.isEmpty || NameRules.isLabel(cluster)
    else {
      note(
        .refused, subject, "sourceCluster, serviceName, serviceNamespace or sliceName is missing")
      return
    }
    noteUnknown(
      spec,
      Self.known(
        "sourceCluster serviceNamespace serviceName sliceName slice selector aliases ingressEnabled ports"
      ), "\(subject) spec")
    let aliases = (spec["aliases"]?.list ?? []).compactMap(\.string)
    for alias in aliases where !NameRules.isDomain(alias) {
      note(.dropped, "\(subject) spec.aliases", "\"\(alias)\" is not a valid name")
    }
    if spec["ingressEnabled"]?.bool == true {
      note(.dropped, "\(subject) spec.ingressEnabled", "clients reach the endpoints themselves")
    }
    if spec["ports"]?.list?.isEmpty == false {
      note(.changed, "\(subject) spec.ports", "the Service's own ports are exported, all of them")
    }
    exports.append(
      Export(
        cluster: cluster, service: ServiceName(namespace: namespace, name: name), slice: slice,
        aliases: aliases.filter { NameRules.isDomain($0) }))
  }
}
