import Base
import Kubernetes
import Netlink
import NodeObjects
import Nodes
import Operator
import Rulesets
import Slices
import Testing

/// Follows a new connection through the node's compiled diversions, and then through a model of kube-proxy.
extension RouteWorld {
  static let member = IPAddress(v4: 0x0a64_0002)
  static let waits = "waits"

  /// Returns the probability of each cluster for a call to the first kind's ordinary name.
  ///
  /// - Parameter hasAgent: false if the lease has run out.
  func arrivals(
    from caller: IPAddress = member, hasAgent: Bool = true, stranded: Set<String> = [],
    answering: [IPPrefix]? = nil, ended: Set<IPAddress> = []
  ) throws -> [String: Double] {
    let document = try #require(try world.document(of: .node("node0")))
    let plan = NodePlan(
      document, nodeMTU: 1_500, dead: [:], stranded: stranded,
      answering: answering.map { ["bench": AnsweringBlocks($0, in: document.slices[0])] } ?? [:],
      attachments: [], ended: ended)
    let table = plan.diversionRules.table(DiversionLease(now: world.now))
    let key = ObjectKey(namespace: "shop", name: kinds[0].name)
    let address = try #require(world.objects.get(K8s.Service.self, key)?.clusterIPs.first)
    var walk = Walk(table: table, caller: caller, address: address, hasLease: hasAgent)
    // The agent's rules see nothing if another program translates first.
    let rest = translatesFirst ? 1 : walk.run("pods", 1)
    let endpoints = proxiedEndpoints
    for endpoint in endpoints where rest > 1e-9 {
      walk.ends[Self.cluster(of: endpoint), default: 0] += rest / Double(endpoints.count)
    }
    if endpoints.isEmpty, !translatesFirst { _ = walk.run("pods-after-proxy", rest) }
    return walk.ends.filter { $0.value > 1e-9 }
  }

  private var translatesFirst: Bool {
    world.objects.all(.nodeNetworks).contains {
      NodeAcknowledgement($0).translation ?? .unknown > .afterAgent
    }
  }

  /// The ready endpoints, or else those that still serve (`CategorizeEndpoints` in kube-proxy).
  private var proxiedEndpoints: [IPAddress] {
    let all = endpointSlices.filter { $0.labels["service.kubernetes.io/headless"] == nil }.flatMap(
      \.endpoints)
    let ready = all.filter(\.isReady)
    return (ready.isEmpty ? all.filter(\.isDraining) : ready).compactMap(\.address)
  }

  var endpointSlices: [K8s.EndpointSlice] {
    world.objects.list(K8s.EndpointSlice.self).filter {
      $0.labels[ObjectNames.serviceName] == kinds[0].name
    }
  }

  static func cluster(of address: IPAddress) -> String {
    let bytes = address.bytes
    return bytes[1] != 11 ? "a" : bytes[2] < 48 ? "b" : "c"
  }

  private struct Walk {
    let table: NFTable
    let caller: IPAddress
    let address: IPAddress
    let hasLease: Bool
    var ends: [String: Double] = [:]

    /// Returns the probability that is left when the chain returns.
    mutating func run(_ name: String, _ probability: Double) -> Double {
      var (left, returned) = (probability, 0.0)
      rules: for rule in table.chains.first(where: { $0.name == name })?.rules ?? [] {
        var matched = left
        for term in rule {
          switch term {
          case .destination(let range): if !range.contains(address) { continue rules }
          case .sender(let sender, let isEqual): if (sender == caller) != isEqual { continue rules }
          case .during: if !hasLease { continue rules }
          case .transport, .port: break
          case .chance(let limit, let modulus): matched *= Double(limit) / Double(modulus)
          case .jump(let chain): left += run(chain, matched) - matched
          case .goTo(let chain): (left, returned) = (left - matched, returned + run(chain, matched))
          case .back: (left, returned) = (left - matched, returned + matched)
          case .drop:
            (left, ends[RouteWorld.waits, default: 0]) = (
              left - matched, ends[RouteWorld.waits, default: 0] + matched
            )
          case .target(let target):
            left -= matched
            ends[RouteWorld.cluster(of: target.address), default: 0] += matched
          default: Issue.record("the model lacks \(term)")
          }
        }
      }
      return left + returned
    }
  }
}
