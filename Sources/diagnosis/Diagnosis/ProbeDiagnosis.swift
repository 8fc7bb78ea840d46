internal import Base
internal import Slices

/// What the probes of an export say, for people.
struct ProbeDiagnosis {
  let export: ServiceExport

  /// The ready endpoints that fail; `nil` if none does.
  var failure: String? {
    let failing = export.podCount { $0.ready && $0.health == .failing }
    guard failing > 0 else { return nil }
    let nodes = Set(export.endpoints.filter { $0.health == .failing }.map(\.node)).subtracting([""])
    let place = nodes.isEmpty ? "" : ", on \(nodes.sorted().prefix(4).joined(separator: ", "))"
    return
      "\(failing) of \(export.podCount { $0.ready }) ready endpoints fail their probes\(place); "
      + "they serve only if no other does"
  }

  /// The ports that have never answered; `nil` if there is none.
  var silence: String? {
    guard !export.silentPorts.isEmpty, export.endpoints.contains(where: \.ready) else { return nil }
    let ports = export.silentPorts.prefix(8).map(String.init).joined(separator: ", ")
    return "port \(ports) has never answered a probe from the slice, so it gets no spillover"
  }

  /// A closed port beside open ones is usual, as for metrics.
  func findings(in slice: SliceView, services: ClusterServices?) -> [Finding] {
    let all: [(FindingCode, String?)] = [
      (.probeFailing, failure), (.probeNeverAnswered, export.answeredPorts.isEmpty ? silence : nil),
    ]
    return all.compactMap { code, text in
      guard var text else { return nil }
      var facts = Facts()
      if let range = slice.network?.cidr,
        let names = services?.closedPolicies(export.service, range), !names.isEmpty
      {
        text +=
          "; no NetworkPolicy of its Pods admits \(range): \(names.prefix(4).joined(separator: ", "))"
        (facts.exportFault, facts.range) = (.networkPolicy, range)
      }
      return Finding(code, "service/\(export.service)", text, slice: slice.name, facts: facts)
    }
  }
}
