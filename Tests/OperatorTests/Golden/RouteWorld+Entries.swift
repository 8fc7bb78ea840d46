import Base
import Kubernetes
import Netlink
import NodeObjects
import Nodes
import Operator
import Rulesets
import Slices

/// What a recording has of the cluster.
extension RouteWorld {
  /// The EndpointSlices, table entries, explanations and warnings, keyed by service.
  var routes: [String: [String]] {
    var out: [String: [String]] = [:]
    for part in world.objects.list(K8s.EndpointSlice.self) where ObjectDiffer.isOurs(part.object) {
      let service = part.labels["starling.dev/import"] ?? part.labels[MCS.serviceNameLabel] ?? ""
      let isOrdinary = part.labels[ObjectNames.serviceName] == service
      out["\(service): \(isOrdinary ? "cluster.local name" : "import")", default: []]
        .append(Self.line(part))
    }
    let parts = world.networks.values.flatMap { $0["slices"]?.array ?? [] }
    for spec in world.objects.all(.nodeTables).map(\.spec) + parts {
      for field in ["diversions", "fallbacks", "doors", "imports"] {
        for var entry in spec[field]?.array ?? [] {
          let service = entry["service"]?.string?.split(separator: "/").last ?? ""
          entry["service"] = nil
          out["\(service): \(field)", default: []].append("\(entry)".replacing("\"", with: ""))
        }
      }
    }
    for (service, routes) in world.peer.core.routes {
      guard let decision = routes.ordinary else { continue }
      out["\(service.name): explain"] = [
        (decision.split?.summary ?? []).joined(separator: "; ")
          + (decision.isNodeLocal ? "node-local" : "") + (decision.hasOpenDoor ? "; open door" : "")
      ]
    }
    for warning in world.peer.core.warnings where warning.about.type == .services {
      out["\(warning.about.key.name): warnings", default: []].append(warning.reason)
    }
    return out
  }

  private static func line(_ part: K8s.EndpointSlice) -> String {
    let marks = [
      part.labels[ObjectNames.serviceName] == nil ? "no Service" : nil,
      part.labels["service.kubernetes.io/headless"].map { _ in "hidden" },
      part.labels[ObjectNames.yieldsTo].map { "yields to \($0)" },
    ]
    let ports = (part.object.json["ports"]?.array ?? []).map {
      "\($0["name"]?.string ?? ""):\($0["port"] ?? 0)/\($0["protocol"]?.string ?? "")"
    }
    let endpoints = (part.object.json["endpoints"]?.array ?? []).map { endpoint in
      let conditions = (endpoint["conditions"]?.members ?? []).map {
        ($0.value == true ? "+" : "-") + $0.name
      }
      return (endpoint["hostname"]?.string.map { "\($0)=" } ?? "")
        + (endpoint["addresses"]?.array?.first?.string ?? "") + conditions.joined()
    }
    return "\(part.key) \((ports + marks.compactMap { $0 }).joined(separator: ", ")): "
      + endpoints.joined(separator: " ")
  }

  /// The plans of the node and of the gateway, and of the first of them while only `c` answers.
  var plans: [String: NodePlan] {
    get throws {
      let gateway = NodeComposer.Subject.gateway(IPAddress(v4: 0x0a64_0901))
      let subjects = [("node", NodeComposer.Subject.node("node0")), ("gateway", gateway)]
      var out: [String: NodePlan] = [:]
      for (name, subject) in subjects.dropFirst(platform == .gateways ? 1 : 0) {
        guard let document = try world.document(of: subject) else { continue }
        let blocks = [IPPrefix("10.11.48.0/20")].compactMap { $0 }
        let answering = ["bench": AnsweringBlocks(blocks, in: document.slices[0])]
        if out.isEmpty {
          out["\(name) without b"] = NodePlan(
            document, nodeMTU: 1_500, dead: [:], answering: answering, attachments: links)
        }
        out[name] = NodePlan(document, nodeMTU: 1_500, dead: [:], attachments: links)
      }
      return out
    }
  }

  private var links: [Attachment] {
    guard platform == .podOverlay, let cidr = IPPrefix("10.11.0.0/16") else { return [] }
    return [
      Attachment(
        id: AttachmentID(container: "client", interface: "eth0"), network: "pods",
        namespace: "shop", pod: "client", slice: "bench", address: IPAddress(v4: 0x0a0b_1802),
        cidr: cidr, mtu: 1_400)
    ]
  }

  /// The compiled rules, keyed by place, table, kind and name. A place without `b` has only what that changes.
  var rules: [String: [String]] {
    get throws {
      let all = try plans.mapValues(Self.entries)
      return all.reduce(into: [:]) { out, place in
        let usual = all[place.key.replacing(" without b", with: "")] ?? [:]
        for (name, lines) in place.value where !place.key.contains(" ") || usual[name] != lines {
          out["\(place.key): \(name)"] = lines
        }
      }
    }
  }

  private static func entries(of plan: NodePlan) -> [String: [String]] {
    var out = ScriptedKernel(plan.textTables.map(\.script).joined()).entries
    let lease = DiversionLease(now: Now(instant: .zero, wallMilliseconds: 1_000_000))
    for table in [plan.hostRules, plan.sessionRules, plan.diversionRules.table(lease)] {
      for chain in table.chains {
        let hook = chain.hook.map { ["type \(chain.kind) hook \($0) priority \(chain.priority)"] }
        out["\(table.name) chain \(chain.name)"] =
          (hook ?? [])
          + chain.rules.map { rule in
            rule.map { "\($0)".replacing(/[A-Z]\w*\./, with: "") }.joined(separator: " ")
          }
      }
    }
    return out
  }
}

extension NodePlan {
  /// The tables that `nft` loads.
  var textTables: [TextTable] { [rules, accessRules, failoverRules] }
}
