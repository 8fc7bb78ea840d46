internal import Base
internal import Slices

/// What one service adds to the names of its slice.
struct ServiceNames: Sendable {
  /// By relative name in wire form without the root; the names in between among them.
  let records: [[UInt8]: NameRecords]
  /// Relative names by address.
  let reverse: [IPAddress: [UInt8]]
  /// The addresses in `reverse` whose names have a hostname.
  private(set) var members: Set<IPAddress> = []

  static let none = ServiceNames(records: [:], reverse: [:])

  private init(records: [[UInt8]: NameRecords], reverse: [IPAddress: [UInt8]]) {
    self.records = records
    self.reverse = reverse
  }

  /// - Parameter aliases: of the service.
  init(
    _ service: ServiceImport, aliases: [String], in view: SliceView, _ sources: NameSources
  ) {
    var known = sources.known(service)
    if !sources.routesSliceAddresses, view.network?.overlay != SliceOverlay.none {
      known.exports.removeAll { $0.cluster != sources.reachability.local }
    }
    var builder = Builder(service: known, signed: service, view: view, sources: sources)
    builder.build(aliases: aliases)
    // KEP-1645 wants the addresses of the cluster's own EndpointSlices. In the zones of slices a member has one address
    // everywhere.
    if let endpoints = sources.endpointsWithMemberAddresses(of: service, in: view) {
      let real = builder.names
      builder = Builder(
        service: known.replacingEndpoints(of: sources.reachability.local, with: endpoints),
        signed: service, view: view, sources: sources, hasMemberAddresses: true)
      builder.build(aliases: aliases)
      builder.names.replaceClusterset(with: real)
    }
    records = builder.names.records
    reverse = builder.reverse
    members = builder.members
  }

  private struct Builder {
    /// The service with the endpoints that clients call.
    let service: ServiceImport
    /// The service as its exporters have published it.
    let signed: ServiceImport
    let view: SliceView
    let sources: NameSources
    /// Whether this cluster's members are at their slice addresses in `service`.
    var hasMemberAddresses = false
    var names = NameTableBuilder()
    var reverse: [IPAddress: [UInt8]] = [:]
    var members: Set<IPAddress> = []

    private var base: [String] { [service.service.name, service.service.namespace, "svc"] }
    private var explicit: [String] { [service.service.name, service.service.namespace, view.name] }

    /// The namespace belongs to another slice in this cluster, and so do the names below it.
    private var isShadowed: Bool {
      let namespace = service.service.namespace
      if sources.hiddenNamespaces.contains(namespace) { return true }
      return sources.otherMemberships.contains { $0.includes(namespace: namespace) }
        && view.member(sources.reachability.local)?.includes(namespace: namespace) != true
    }

    mutating func build(aliases: [String]) {
      let selection = EndpointSelection(
        service, in: view, reachability: sources.reachability)
      let selected = selection.clusters.compactMap { service.export(of: $0) }.map { export in
        var part = export
        part.endpoints = selection.endpoints(of: export.cluster, among: candidates(of: export))
        return part
      }
      let isShadowed = isShadowed
      let pods = isShadowed ? [:] : addPods(keptLast: selection.keptLast)
      addCopies(below: isShadowed ? [explicit] : [explicit, base], keptLast: selection.keptLast)
      var record = NameRecords()
      var targets: [Target] = []
      if service.type == .headless {
        record.addresses = selected.flatMap { $0.endpoints.filter(\.ready).map(\.address) }
        // A Pod with both families is one target.
        var seen: Set<[UInt8]> = []
        targets = selected.flatMap { export in
          export.endpoints.compactMap { pods[export.cluster]?[$0.address] }
        }
        .filter { seen.insert($0.name).inserted }
        // Headless without a ready endpoint: the name does not exist (KEP-1645).
        if record.addresses.isEmpty { return }
      } else {
        record.addresses = addresses(selected)
        record.isSampled = true
        targets =
          record.addresses.isEmpty || isShadowed
          ? [] : [NameTableBuilder.wire(base)].compactMap { $0.map { Target(name: $0) } }
        for address in record.addresses {
          reverse[address] = reverse[address] ?? targets.first?.name
        }
      }
      var forms: [([String], ZoneKinds)] = [(explicit, .slice)]
      forms += aliases.flatMap { Self.forms(ofAlias: $0) }
      // An exporter also chooses the number of aliases, so those share one limit.
      let ports = service.srvPortLimit(targets: targets.count)
      if !isShadowed {
        add(record, targets, service.ports.prefix(ports), at: base, [.slice, .clusterset])
      }
      let shared = service.ports.prefix(max(1, ports / forms.count))
      for (labels, kinds) in forms { add(record, targets, shared, at: labels, kinds) }
    }

    /// Returns the endpoints of an export that the service's name may have. Nodes can close the slice addresses of a former
    /// primary, but not the real addresses of its Pods, which a client would keep in its cache and its connections. Without
    /// `dns.ordinaryNames` the primary is not enforced for the cluster's own clients (`PrimaryNotEnforced`).
    private func candidates(of export: ServiceExport) -> [ServiceEndpoint] {
      guard export.cluster == sources.reachability.local, service.type != .headless,
        view.dns.ordinaryNames, view.primaries[service.service] != nil
      else { return export.endpoints }
      return sources.ownEndpoints(of: signed, in: view) ?? export.endpoints
    }

    private static func forms(ofAlias alias: String) -> [([String], ZoneKinds)] {
      let labels = alias.split(separator: ".").map { String($0) }
      // Below a zone, several labels could be the name of another slice's service.
      return [(labels, labels.count > 1 ? .absolute : .slice)]
    }

    private mutating func add(
      _ record: NameRecords, _ targets: [Target], _ ports: ArraySlice<ServicePort>,
      at labels: [String], _ kinds: ZoneKinds
    ) {
      guard let wire = NameTableBuilder.wire(labels) else { return }
      // At the bare name: all ports, each target once (asked for by the conformance suite).
      let all = ports.flatMap { port in
        targets.compactMap { $0.record(for: port) }
      }
      names.add(wire, kinds) {
        $0.addresses += record.addresses
        $0.isSampled = record.isSampled
        $0.services += all
      }
      guard kinds != .absolute else { return }
      for port in ports where !port.name.isEmpty {
        let prefix = ["_\(port.name)", "_\(port.transport.rawValue.lowercased())"]
        guard let wire = NameTableBuilder.wire(prefix, before: wire) else { continue }
        names.add(wire, kinds) {
          $0.services += targets.compactMap { $0.record(for: port) }
        }
      }
    }

    /// `pod.cluster.svc.ns.svc` for each ready endpoint that can be reached; an endpoint without a
    /// hostname goes by its address with dashes.
    ///
    /// - Returns: relative names by cluster and address.
    private mutating func addPods(keptLast: Bool) -> [String: [IPAddress: Target]] {
      guard let base = NameTableBuilder.wire(base) else { return [:] }
      var out: [String: [IPAddress: Target]] = [:]
      for export in service.exports {
        let isReached = keptLast || sources.reachability.mayReach(export.cluster)
        guard let parent = NameTableBuilder.wire([export.cluster], before: base) else { continue }
        for endpoint in export.endpoints
        where (endpoint.ready && isReached) || !endpoint.hostname.isEmpty {
          guard let wire = NameTableBuilder.wire([Self.podLabel(endpoint)], before: parent) else {
            continue
          }
          // A member calls the others before it is ready, and they look up its address.
          reverse[endpoint.address] = wire
          if !endpoint.hostname.isEmpty { members.insert(endpoint.address) }
          guard endpoint.ready, isReached else { continue }
          names.add(wire, [.slice, .clusterset]) { $0.addresses.append(endpoint.address) }
          out[export.cluster, default: [:]][endpoint.address] = Target(
            name: wire,
            ownPorts: isDirect(endpoint, of: export)
              ? endpoint.ports.applied(to: export.ports) : nil)
        }
      }
      return out
    }

    /// Whether clients call an endpoint at its real address, where nothing translates ports.
    private func isDirect(_ endpoint: ServiceEndpoint, of export: ServiceExport) -> Bool {
      if view.network?.overlay == SliceOverlay.none { return true }
      return export.cluster == sources.reachability.local
        && sources.localEndpoints[service.service] != nil
        && (endpoint.hostname.isEmpty || !hasMemberAddresses)
    }

    /// `cluster.svc.ns.svc` for the copy of each exporter, whatever drains and traffic policies select. In
    /// `clusterset.local` KEP-1645 forbids records at that name.
    private mutating func addCopies(below parents: [[String]], keptLast: Bool) {
      for cluster in signed.clusters where keptLast || sources.reachability.mayReach(cluster) {
        var addresses = service.export(of: cluster).map(addresses(ofCopy:)) ?? []
        // The service's own address leads nowhere else.
        if addresses.isEmpty, signed.exports.count == 1 {
          addresses = sources.serviceAddresses[service.service] ?? []
        }
        guard !addresses.isEmpty else { continue }
        for parent in parents {
          names.add([cluster] + parent, .slice) { [type = service.type] in
            $0.addresses = addresses
            $0.isSampled = type != .headless
            $0.inClusterset = ClustersetRecords()
          }
        }
      }
    }

    /// Returns the addresses at which one exporter's endpoints answer on the service's ports.
    private func addresses(ofCopy export: ServiceExport) -> [IPAddress] {
      func hasServicePorts(_ endpoint: ServiceEndpoint) -> Bool {
        let ports = endpoint.ports.applied(to: export.ports)
        return !ports.isEmpty
          && (!isDirect(endpoint, of: export) || ports.allSatisfy { $0.port == $0.targetPort })
      }
      var ready = export.endpoints.filter(\.ready)
      // The clients of a headless service know the endpoints' ports.
      if service.type != .headless, !ready.allSatisfy(hasServicePorts) {
        let own =
          export.cluster == sources.reachability.local
          ? sources.ownEndpoints(of: signed, in: view) : nil
        ready = own?.filter(\.ready) ?? ready.filter(hasServicePorts)
      }
      // Terminating endpoints serve only as a last resort, as in `EndpointSelection`.
      let staying = ready.filter { !$0.isTerminating }
      return (staying.isEmpty ? ready : staying).map(\.address)
    }

    private static func podLabel(_ endpoint: ServiceEndpoint) -> String {
      guard endpoint.hostname.isEmpty else { return endpoint.hostname }
      let text = String(
        endpoint.address.description.map { $0 == "." || $0 == ":" ? "-" : $0 })
      // "::1" would begin with a dash, "fd00::" end with one.
      return (text.hasPrefix("-") ? "0" : "") + text + (text.hasSuffix("-") ? "0" : "")
    }

    /// The service's own addresses where there are any, else those of its endpoints.
    private func addresses(_ selected: [ServiceExport]) -> [IPAddress] {
      if let own = sources.serviceAddresses[service.service], !own.isEmpty { return own }
      // Exporters translate the ports of slice addresses, so a cluster without the namespace needs no address.
      let isTranslated =
        !sources.awaitsAddress(service.service) && view.network?.overlay != SliceOverlay.none
      return selected.flatMap { export -> [IPAddress] in
        if sources.hasServiceAddresses, !isTranslated,
          export.ports.contains(where: { $0.port != $0.targetPort })
        {
          return []
        }
        return export.vips.isEmpty
          ? export.endpoints.filter(\.ready).map(\.address) : export.vips
      }
    }
  }
}

/// What SRV records point to.
private struct Target {
  var name: [UInt8]
  /// The ports of an endpoint that clients reach at its real address, where nothing translates ports.
  var ownPorts: [ServicePort]?

  func record(for port: ServicePort) -> ServiceTarget? {
    guard let ownPorts else { return ServiceTarget(port: port.port, target: name) }
    return ownPorts.first { $0.port == port.port && $0.transport == port.transport }
      .map { ServiceTarget(port: $0.targetPort, target: name) }
  }
}
