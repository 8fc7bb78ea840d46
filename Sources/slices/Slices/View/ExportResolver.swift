internal import Base

/// Puts exports and their shards together and leaves out what does not belong.
struct ExportResolver {
  let draft: SliceDraft
  let members: [MemberView]
  /// `nil` unless the overlay is `none` and the view has an importer.
  let owners: AddressOwners?

  /// - Parameter wanted: the services to put together; `nil`: all. `view` keeps the others.
  func resolve(_ wanted: Set<ServiceName>?, into view: inout SliceView) {
    var exports: [ServiceExport] = []
    var paths: [ServiceKey: Int] = [:]
    let members = Dictionary(
      members.map { ($0.cluster, $0) }, uniquingKeysWith: { a, _ in a })
    for path in exportPaths(of: wanted) {
      guard let export = draft.exports[path]?.section, let member = members[export.cluster],
        member.isActive, draft.isWithinLimit(export)
      else { continue }
      let service = export.service
      guard member.includes(namespace: service.namespace) else {
        view.problems.append(
          ViewProblem(
            path: path, reason: .notConsented,
            message: "namespace \(service.namespace) of \(export.cluster) is not part of the slice")
        )
        continue
      }
      if let objection = view.exportRules.objection(
        to: service, of: export.cluster, in: draft.name)
      {
        view.problems.append(
          ViewProblem(path: path, reason: .notPermitted, message: objection))
        continue
      }
      paths[ServiceKey(cluster: export.cluster, service: export.service)] = exports.count
      exports.append(export)
    }
    for path in shardPaths(of: wanted) {
      guard case .exportShard(_, let cluster, let service, _) = SlicePath(path),
        let shard = draft.shards[path]?.section, let member = members[cluster],
        let index = paths[ServiceKey(cluster: cluster, service: service)]
      else { continue }
      var strangers = 0
      for endpoint in shard.endpoints {
        if member.endpointRanges.contains(endpoint.address) {
          exports[index].endpoints.append(endpoint)
        } else {
          strangers += 1
        }
      }
      if strangers > 0 {
        view.problems.append(
          ViewProblem(
            path: path, reason: .invalidEndpoint,
            message: "\(strangers) endpoints are outside of "
              + (member.block == nil
                ? "the ranges that \(cluster) publishes" : "the block of \(cluster)")))
      }
    }
    removeOverlaps(from: &exports, members, &view)
    for index in exports.indices {
      exports[index].endpoints.sort {
        ($0.address, $0.hostname) < ($1.address, $1.hostname)
      }
      limitEndpoints(of: &exports[index], &view)
      let block = members[exports[index].cluster]?.block
      exports[index].vips.removeAll { block?.contains($0) != true }
    }
    noteLimits(&view)
    let merged = ServiceImport.all(merging: exports, ranks: ranks)
    if let wanted {
      view.replaceServices(wanted, by: merged)
    } else {
      view.services = merged
    }
    for service in merged {
      for conflict in service.conflicts {
        for cluster in conflict.losers {
          view.problems.append(
            ViewProblem(
              path: path(cluster, service.service), reason: .exportConflict,
              message: "\(conflict.reason.rawValue): the export of \(conflict.winner) came first"))
        }
      }
    }
    let hasAliases = merged.contains { !$0.aliases.isEmpty } || !view.aliases.isEmpty
    guard wanted == nil || hasAliases || view.problems.contains(where: \.isOfAlias) else { return }
    view.problems.removeAll(where: \.isOfAlias)
    resolveAliases(&view)
  }

  private func removeOverlaps(
    from exports: inout [ServiceExport], _ byName: [String: MemberView], _ view: inout SliceView
  ) {
    guard let owners else { return }
    for (cluster, indices) in Dictionary(grouping: exports.indices, by: { exports[$0].cluster }) {
      guard let member = byName[cluster], let check = owners.check(for: member, among: members)
      else { continue }
      for index in indices {
        let all = exports[index].endpoints
        let objections = all.map { check.objection(to: $0.address) }
        let found = objections.compactMap { $0 }
        guard let first = found.first else { continue }
        exports[index].endpoints = zip(all, objections).filter { $0.1 == nil }.map { $0.0 }
        view.problems.append(
          ViewProblem(
            path: path(cluster, exports[index].service), reason: .endpointOverlap,
            message: "\(owners.importer.cluster) does not use \(found.count) of \(all.count) "
              + "endpoints of \(cluster): \(first)"))
      }
    }
  }

  /// Importers pay for each endpoint, and with an EndpointSlice for each combination of target ports.
  private func limitEndpoints(of export: inout ServiceExport, _ view: inout SliceView) {
    let (limit, portSetLimit) = (LocalServices.endpointLimit, ServiceExport.portSetLimit)
    guard export.endpoints.count > portSetLimit else { return }
    var portSets: Set<EndpointPorts> = []
    let kept = export.endpoints.prefix(limit).filter {
      if portSets.count < portSetLimit { portSets.insert($0.ports) }
      return portSets.contains($0.ports)
    }
    guard kept.count < export.endpoints.count else { return }
    view.problems.append(
      ViewProblem(
        path: path(export.cluster, export.service), reason: .invalidEndpoint,
        message:
          "\(export.endpoints.count - kept.count) endpoints are not used: an export can have \(limit), with "
          + "\(portSetLimit) combinations of target ports"))
    export.endpoints = kept
  }

  private var ranks: [String: Int] {
    Dictionary(members.map { ($0.cluster, $0.rank) }, uniquingKeysWith: { a, _ in a })
  }

  private func noteLimits(_ view: inout SliceView) {
    view.problems.removeAll { $0.reason == .exportLimit }
    let limit = view.exportRules.servicesPerCluster
    view.clustersOverExportLimit = []
    for member in members {
      let count = draft.exportCount(of: member.cluster)
      guard count > limit else { continue }
      view.clustersOverExportLimit.insert(member.cluster)
      view.problems.append(
        ViewProblem(
          path: SlicePath.member(slice: draft.name, cluster: member.cluster).text,
          reason: .exportLimit,
          message: "\(member.cluster) exports \(count) services; only the oldest \(limit) are used")
      )
    }
  }

  /// Ascending.
  private func exportPaths(of wanted: Set<ServiceName>?) -> [String] {
    guard let wanted else { return draft.exports.keys.sorted() }
    return wanted.flatMap { service in
      members.map { path($0.cluster, service) }.filter { draft.exports[$0] != nil }
    }.sorted()
  }

  /// Ascending.
  private func shardPaths(of wanted: Set<ServiceName>?) -> [String] {
    guard let wanted else { return draft.shards.keys.sorted() }
    var out: [String] = []
    for service in wanted {
      for member in members {
        let owner = path(member.cluster, service)
        for number in draft.shardNumbers[owner] ?? [] { out.append("\(owner)/\(number)") }
      }
    }
    return out.sorted()
  }

  private func path(_ cluster: String, _ service: ServiceName) -> String {
    SlicePath.export(slice: draft.name, cluster: cluster, service: service).text
  }

  /// An alias is one label in the slice's zones, or a name in one of `dns.suffixes`. An exporter does not claim an alias
  /// that is held. Of two claims at the same time, that of the cluster that joined first wins.
  private func resolveAliases(_ view: inout SliceView) {
    let ranks = ranks
    let claims = view.exports.flatMap { export in export.aliases.map { ($0, export) } }
      .sorted { a, b in
        (ranks[a.1.cluster] ?? .max, a.1.service) < (ranks[b.1.cluster] ?? .max, b.1.service)
      }
    var holders: [String: ServiceName] = [:]
    for (alias, export) in claims {
      let message: String
      if alias.contains(".") && !view.dns.covers(alias) {
        message = "\(alias) is outside of the domains in dns.suffixes of slice \(view.name)"
      } else if alias == "svc" || alias == "dns" {
        message = "\(alias) is reserved for the zone itself"
      } else if let holder = holders[alias], holder != export.service {
        message = "\(alias) is already an alias of \(holder)"
      } else {
        holders[alias] = export.service
        continue
      }
      view.problems.append(
        ViewProblem(
          path: path(export.cluster, export.service), reason: .aliasConflict, message: message))
    }
    for export in view.exports {
      for alias in export.waitingAliases {
        guard let holder = holders[alias], holder != export.service else { continue }
        view.problems.append(
          ViewProblem(
            path: path(export.cluster, export.service), reason: .aliasConflict,
            message: "\(alias) is already an alias of \(holder)"))
      }
    }
    view.aliases = holders.map { ServiceAlias(name: $0.key, service: $0.value) }
      .sorted { $0.name < $1.name }
  }
}

extension ViewProblem {
  fileprivate var isOfAlias: Bool { reason == .aliasConflict }
}

extension SliceView {
  /// - Parameter new: ascending, and of `names` only.
  fileprivate mutating func replaceServices(_ names: Set<ServiceName>, by new: [ServiceImport]) {
    let found = Dictionary(new.map { ($0.service, $0) }, uniquingKeysWith: { a, _ in a })
    for name in names.sorted() {
      let index = place(of: name)
      let isThere = index < services.count && services[index].service == name
      switch (found[name], isThere) {
      case (let service?, true): services[index] = service
      case (let service?, false): services.insert(service, at: index)
      case (nil, true): services.remove(at: index)
      case (nil, false): continue
      }
    }
  }
}

/// A name that a service answers to besides its own.
public struct ServiceAlias: Hashable, Sendable {
  public var name: String
  public var service: ServiceName

  public init(name: String, service: ServiceName) {
    self.name = name
    self.service = service
  }
}

struct ServiceKey: Hashable {
  var cluster: String
  var service: ServiceName
}
