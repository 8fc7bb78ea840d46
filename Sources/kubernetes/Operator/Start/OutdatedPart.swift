internal import Base
internal import Kubernetes
internal import Slices

/// A node's part of a slice whose definition in the state is an old one. What the state lacks stays as it is written, for the
/// Pods that still exist.
struct OutdatedPart {
  var written: K8s.NodeNetwork.Slice
  /// The namespaces that only the objects show, and that still consent.
  var namespaces: Set<String>
  /// The Pods whose packets pass this node.
  var pods: [(key: ObjectKey, pod: NodePods.Pod)]
  /// Returns true if a Pod of the cluster has an address.
  var isPresent: (IPAddress) -> Bool

  /// Returns the part to write.
  ///
  /// - Parameter planned: the part that follows from the state; `nil` if the state lacks the slice.
  func json(beside planned: JSON?) -> JSON {
    var out = planned ?? written.json
    let known = planned.map { K8s.NodeNetwork.Slice(json: $0) }
    let family = IPPrefix(written.json["cidr"]?.string ?? "")?.network.family
    var sources = Set(known?.sources ?? [])
    var owners: [IPAddress: String] = [:]
    for (key, pod) in pods where !pod.isOptedOut && namespaces.contains(key.namespace) {
      for address in pod.addresses {
        owners[address] = key.namespace
        if address.family == family || written.json["ipv6Cidr"] != nil { sources.insert(address) }
      }
    }
    out["sources"] = .array(sources.sorted().map { .string("\($0)") })
    let served = Set(known?.endpoints.map(\.address) ?? [])
    let kept = (written.json["endpoints"]?.array ?? []).filter { entry in
      guard let address = IPAddress(entry["address"]?.string ?? ""), !served.contains(address),
        let target = IPAddress(entry["target"]?.string ?? ""),
        let namespace = Self.namespace(of: entry)
      else { return false }
      return namespaces.contains(namespace)
        && (owners[target] == namespace || entry["outside"] == true)
    }
    out["endpoints"] = .array((planned?["endpoints"]?.array ?? []) + kept)
    if written.access?.isEnforced == true, known?.access?.isEnforced != true {
      out["access"] = written.json["access"]
    }
    for field in ["diversions", "imports"] {
      let own = planned?[field]?.array ?? []
      let others = (written.json[field]?.array ?? []).filter { entry in
        (planned == nil || Self.namespace(of: entry).map(namespaces.contains) == true)
          && !own.contains { $0["service"] == entry["service"] }
      }
      if !others.isEmpty { out[field] = .array(own + others.map(withPresentPods)) }
    }
    return out
  }

  private static func namespace(of entry: JSON) -> String? {
    entry["service"]?.string?.split(separator: "/").first.map { String($0) }
  }

  /// Returns a diversion without the local Pods that are gone.
  private func withPresentPods(_ entry: JSON) -> JSON {
    var out = entry
    let local = (entry["local"]?.array ?? []).filter {
      IPEndpoint($0.string ?? "").map { isPresent($0.address) } == true
    }
    out["local"] = local.isEmpty ? nil : .array(local)
    return out
  }
}
