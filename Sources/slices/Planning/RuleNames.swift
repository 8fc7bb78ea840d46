internal import Replication
internal import Slices

/// Finds the names in a manifest's rules that its slice does not have. Such a rule is valid, and matches nothing.
struct RuleNames {
  private let manifest: SliceManifest
  private let namespaces: Set<String>
  /// The names of exported services, by namespace.
  private var services: [String: Set<String>] = [:]
  /// A peer has the exports of its own slices only, and a new slice has none yet.
  private let knowsServices: Bool

  /// Bounds the output, and the searches for similar names.
  private static let warningLimit = 20

  private struct Use {
    var rule: String
    /// `namespace`, `namespace/name`, `namespace/*` or `*`.
    var pattern: String
    /// A caller needs no export, and a service that no cluster may export has none.
    var needsExport = true
  }

  init(_ manifest: SliceManifest, in source: some RegisterSource) {
    self.manifest = manifest
    namespaces = Set(manifest.members.flatMap(\.namespaces))
    let paths = source.paths(withPrefix: "slice/\(manifest.name)/", in: .slice(manifest.name))
    knowsServices = !paths.isEmpty
    for path in paths {
      guard case .export(_, _, let service) = SlicePath(path) else { continue }
      services[service.namespace, default: []].insert(service.name)
    }
  }

  var warnings: [String] {
    var seen: Set<String> = []
    let unknown = uses.filter { !isKnown($0.pattern) && seen.insert($0.pattern).inserted }
    // Names that may well be right are checked last.
    let ordered = unknown.filter(isSurelyWrong) + unknown.filter { !isSurelyWrong($0) }
    var out = ordered.prefix(Self.warningLimit).compactMap(warning)
    let more = ordered.dropFirst(Self.warningLimit).count(where: isSurelyWrong)
    if more > 0 { out.append("rules have \(more) more names that the slice does not have") }
    let members = manifest.members.map(\.cluster)
    let strangers = Set(manifest.exportRules.rules.flatMap(\.clusters)).subtracting(members)
    return out + strangers.sorted().map { "exports names \($0), which is not a member" }
  }

  private var uses: [Use] {
    var out = manifest.access.rules.map { Use(rule: "access rule \($0.name)", pattern: $0.service) }
    for (index, policy) in manifest.traffic.policies.enumerated() {
      out += policy.services.map { Use(rule: "traffic.policies[\(index)]", pattern: $0) }
    }
    out += manifest.traffic.skipsProbes.map { Use(rule: "traffic.skipProbes", pattern: $0) }
    for (index, rule) in manifest.exportRules.rules.enumerated() {
      out += rule.services.map {
        Use(rule: "exports.rules[\(index)]", pattern: $0, needsExport: !rule.clusters.isEmpty)
      }
    }
    for rule in manifest.access.rules {
      guard let group = rule.source.group else { continue }
      let name = rule.source.account == nil ? group : String(group.prefix { $0 != "/" })
      out.append(Use(rule: "access rule \(rule.name)", pattern: name, needsExport: false))
    }
    return out
  }

  /// - Returns: a name of `nil` for all services of the namespace.
  private func parts(_ pattern: String) -> (namespace: String, name: String?) {
    let words = pattern.split(separator: "/").map { String($0) }
    return (words.first ?? "", words.count < 2 || words[1] == "*" ? nil : words[1])
  }

  private func isKnown(_ pattern: String) -> Bool {
    guard pattern != "*" else { return true }
    let (namespace, name) = parts(pattern)
    if lacks(namespace) { return false }
    guard knowsServices else { return true }
    guard let name else { return namespaces.contains(namespace) || services[namespace] != nil }
    return services[namespace]?.contains(name) == true
  }

  private func lacks(_ namespace: String) -> Bool {
    !namespaces.contains(namespace) && !namespaces.contains(SliceMember.everyNamespace)
  }

  /// Other unknown names get a warning only if a similar one exists.
  private func isSurelyWrong(_ use: Use) -> Bool {
    let (namespace, name) = parts(use.pattern)
    return lacks(namespace) || (name != nil && use.needsExport)
  }

  private func warning(_ use: Use) -> String? {
    let (namespace, name) = parts(use.pattern)
    let known = namespaces.union(services.keys).subtracting([SliceMember.everyNamespace])
    var nearest = NameRules.nearest(to: namespace, among: Array(known))
    var finding = "namespace \(namespace), which no member lists"
    if let name, !lacks(namespace) {
      finding = "\(use.pattern), which no cluster exports"
      let home = nearest ?? namespace
      nearest = NameRules.nearest(to: name, among: Array(services[home] ?? [])).map {
        "\(home)/\($0)"
      }
    }
    guard nearest != nil || isSurelyWrong(use) else { return nil }
    return "\(use.rule) names \(finding)" + (nearest.map { "; did you mean \($0)?" } ?? "")
  }
}
