internal import Base
internal import Planning
internal import Slices

/// Checks the results against one another and against the rest of the input.
extension Conversion {
  mutating func checkResults() {
    checkSlices()
    removeRepeatedExports()
    checkExports()
    checkAliases()
    checkExportCounts()
  }

  /// Leaves out the slices that `starling apply` would refuse.
  private mutating func checkSlices() {
    let candidates = zip(manifests, manifestSubjects)
    var planner = SlicePlanner(admitting: Set(manifests.flatMap { $0.members.map(\.cluster) }))
    var kept: [String: SliceManifest] = [:]
    (manifests, manifestSubjects) = ([], [])
    for (manifest, subject) in candidates {
      if let first = kept[manifest.name] {
        noteRepetition(subject, of: "slice \(manifest.name)", isSame: first == manifest)
        continue
      }
      var problems = overlaps(of: manifest)
      do throws(ManifestError) {
        if problems.isEmpty { _ = try planner.plan(applying: manifest) }
      } catch {
        problems = error.errors.map(\.description)
      }
      for problem in problems { note(.refused, subject, problem) }
      guard problems.isEmpty else { continue }
      kept[manifest.name] = manifest
      manifests.append(manifest)
      manifestSubjects.append(subject)
    }
  }

  private func overlaps(of manifest: SliceManifest) -> [String] {
    guard let cidr = manifest.network.cidr else { return [] }
    return manifest.members.compactMap { member -> String? in
      let taken = clusterRanges[member.cluster]?.first { $0.range.overlaps(cidr) }
      return taken.map { "\(cidr) overlaps \($0.range) in \($0.subject); choose another CIDR" }
    }
  }

  private mutating func noteRepetition(_ subject: String, of result: String, isSame: Bool) {
    if isSame {
      note(.dropped, subject, "an earlier object gives the same \(result)")
    } else {
      note(.refused, subject, "an earlier object gives \(result) with other settings")
    }
  }

  private mutating func removeRepeatedExports() {
    let candidates = zip(exports, exportSubjects)
    var kept: [String: Export] = [:]
    (exports, exportSubjects) = ([], [])
    for (export, subject) in candidates {
      let key = "\(export.cluster)/\(export.service)"
      if let first = kept[key] {
        noteRepetition(subject, of: "export \(export.service.name)", isSame: first == export)
      } else {
        kept[key] = export
        exports.append(export)
        exportSubjects.append(subject)
      }
    }
  }

  private mutating func checkExports() {
    // By slice and cluster. The empty cluster has the namespaces of all members.
    var namespaces: [String: [String: Set<String>]] = [:]
    for manifest in manifests {
      namespaces[manifest.name] = ["": Set(manifest.members.flatMap(\.namespaces))]
      for member in manifest.members {
        namespaces[manifest.name]?[member.cluster] = Set(member.namespaces)
      }
    }
    for (export, subject) in zip(exports, exportSubjects) {
      guard let members = namespaces[export.slice] else { continue }
      guard let own = members[export.cluster] else {
        note(
          .changed, subject,
          "it has no effect until \(export.cluster) is a member of slice \(export.slice)")
        continue
      }
      let namespace = export.service.namespace
      if !namespace.isEmpty, own.isDisjoint(with: [namespace, SliceMember.everyNamespace]) {
        note(
          .changed, subject,
          "it has no effect until its cluster has namespace \(namespace) in slice \(export.slice)")
      }
    }
  }

  /// The import sets no `dns.suffixes`, since a suffix takes a whole domain away from its name servers.
  private mutating func checkAliases() {
    var holders: [String: ServiceName] = [:]
    for (export, object) in zip(exports, exportSubjects) {
      let subject = "\(object) spec.aliases"
      for alias in export.aliases {
        let holder = holders["\(export.slice)/\(alias)"] ?? export.service
        holders["\(export.slice)/\(alias)"] = holder
        if holder != export.service {
          note(.changed, subject, "\(alias) is an alias of \(holder) too; only one can have it")
        }
        if alias.contains(".") {
          note(
            .changed, subject,
            "\(alias) resolves only after you add it, or its domain, to dns.suffixes of slice "
              + export.slice)
        }
      }
    }
  }

  private mutating func checkExportCounts() {
    var counts: [String: [String: Int]] = [:]
    for export in exports { counts[export.slice, default: [:]][export.cluster, default: 0] += 1 }
    let limit = ExportRules.defaultServicesPerCluster
    for (slice, byCluster) in counts.sorted(by: { $0.key < $1.key }) {
      guard let most = byCluster.values.max(), most > limit else { continue }
      note(
        .changed, slice.isEmpty ? "ServiceExports" : "Slice/\(slice)",
        "a cluster has \(most) exports, of which a slice takes \(limit); raise its "
          + "exports.servicesPerCluster (at most \(LocalServices.serviceLimit))")
    }
  }
}
