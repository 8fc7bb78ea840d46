import Base
import Controller
import Foundation
import Kubernetes
import POSIX
import Replication
import Slices
import Testing
import Tunnel

@testable import Admin
@testable import Daemon
@testable import Feeds
@testable import Fixtures
@testable import Host
@testable import Identity
@testable import KubernetesIO
@testable import Operator
@testable import Peer
@testable import PeerIO
@testable import TunnelIO

/// Gateways that the operator makes: from the slice to Pods, plans, registers and back.
@Suite(.serialized, .adapter) struct KubernetesGatewayTests {
  @Test func gatewaysComeAndGoWithTheSlice() async throws {
    try await GatewayClusters.with { world in
      let lab = world.lab
      #expect(try await eventually { try await world.isSettled() })
      let first = try #require(try await world.plan(0, 0))
      #expect(first.cluster == "c0" && first.replica == "0" && first.plan.slices.count == 1)
      // Each learns where the other cluster's nodes are open, and what key is there.
      let other = try #require(try await world.plan(1, 1))
      let link = try #require(first.plan.peers.first { $0.replica == "1" })
      #expect(link.staticKey == Gateway.publicKey(of: other.staticKey))
      let service = try #require(
        try await lab.get(.services, GatewayWorkloads.name(1), in: 1))
      let port = try #require(service.spec["ports"]?.array?.first?["nodePort"]?.integer)
      #expect(link.endpoints.map(\.description) == ["198.51.100.31:\(port)"])
      // Another client deletes a Deployment and spoils a plan.
      try await lab.delete(.deployments, GatewayWorkloads.name(0), in: 0)
      #expect(
        try await eventually {
          try await lab.get(.deployments, GatewayWorkloads.name(0), in: 0) != nil
        })
      try await lab.write([
        RegisterWrite(path: SlicePath.member(slice: "blue", cluster: "c0").text, value: nil)
      ])
      #expect(
        try await eventually {
          for (type, name) in [
            (ResourceType.secrets, GatewayWorkloads.name(0)),
            (.deployments, GatewayWorkloads.name(1)), (.services, GatewayWorkloads.name(1)),
            (.podDisruptionBudgets, GatewayWorkloads.budgetName),
          ] {
            guard try await lab.get(type, name, in: 0) == nil else { return false }
          }
          return true
        })
    }
  }

  @Test func gatewaysFollowTheSettingsOfTheirMember() async throws {
    try await GatewayClusters.with { world in
      let lab = world.lab
      #expect(try await eventually { try await world.isSettled() })
      func isDeployed(_ replica: Int) async throws -> Bool {
        try await lab.get(.deployments, GatewayWorkloads.name(replica), in: 0) != nil
      }
      func gateway(_ replica: Int) async throws -> JSON? {
        try await lab.get(.services, GatewayWorkloads.name(replica), in: 0)?.spec["type"]
      }
      try await lab.change {
        try SliceWork.join("blue", SliceMembership(cluster: "c0", replicas: 3), $0)
      }
      // Long before anything else would make the peer look at its gateways.
      #expect(
        try await eventually { try await gateway(2) == "NodePort" })
      #expect(try await eventually { try await isDeployed(2) })
      try await lab.change {
        try SliceWork.join("blue", SliceMembership(cluster: "c0", gateway: .loadBalancer), $0)
      }
      #expect(
        try await eventually { try await gateway(0) == "LoadBalancer" })
      try await lab.change {
        try SliceWork.join("blue", SliceMembership(cluster: "c0", replicas: 1), $0)
      }
      // The deletions are separate requests, which end in any order.
      for replica in [1, 2] { #expect(try await eventually { try await !isDeployed(replica) }) }
      // A surplus gateway keeps its Service until its Pod is gone.
      #expect(try await gateway(1) != nil)
      #expect(try await world.kubelets[0].look() == 1)
      #expect(try await eventually { try await gateway(1) == nil })
    }
  }

  @Test func aChangeIsNotInForceBeforeTheGatewaysPlanHasIt() async throws {
    try await GatewayClusters.with { world in
      let (lab, path) = (world.lab, "slice/blue/qos")
      #expect(try await eventually { try await world.isSettled() })
      try await world.say(.established, 0)
      let engine = try #require(lab.clusters[0].host.engine)
      lab.clusters[0].fake?.edit {
        $0.faults = [
          .init(
            prefix: "PATCH secrets", times: 2,
            effect: .refuse(429, reason: "TooManyRequests", retryAfter: 1))
        ]
      }
      try await lab.write([RegisterWrite(path: path, value: ["ceilingKbps": 987_654])])
      #expect(
        try await eventually {
          try await engine.read { peer in
            StateRegisters(state: peer.state).register(path, in: .clusterset)
              .map { peer.isInForce($0.changeset) } == true
          }
        })
      let secret = try await lab.get(.secrets, GatewayWorkloads.name(0), in: 0)
      let plan = Base64.decode(secret?.json.at("data", GatewayWorkloads.planKey)?.string ?? "")
      #expect(String(decoding: plan ?? [], as: UTF8.self).contains("987654"))
      let unused = lab.clusters[0].fake?.edit { $0.faults[0].times }
      #expect(unused == 0)
    }
  }

  @Test func whatGatewaysSayDecidesWhatIsReachable() async throws {
    try await GatewayClusters.with { world in
      let lab = world.lab
      #expect(try await eventually { try await world.isSettled() })
      let platform = try #require(lab.clusters[0].host.current?.platform)
      #expect(await eventually { platform.reachableClusters?["blue"] == ["c1"] })
      try await world.say(.established, 0)
      try await world.say(.unreachable, 1)
      #expect(
        await eventually {
          platform.gatewayStatuses.map(\.replica) == ["0", "1"]
            && platform.reachableClusters?["blue"] == ["c1"]
        })
      #expect(try await lab.clusters[0].host.tunnels().count == 2)
      try await world.say(.unreachable, 0)
      #expect(await eventually { platform.reachableClusters?["blue"] == [] })
      try await world.say(.established, 1)
      #expect(await eventually { platform.reachableClusters?["blue"] == ["c1"] })
    }
  }

  @Test func whoComesToActChangesNothing() async throws {
    try await GatewayClusters.with { world in
      let lab = world.lab
      #expect(try await eventually { try await world.isSettled() })
      let host = lab.clusters[0].host
      let engine = try #require(host.engine)
      let view = try #require(host.current?.platform?.view)
      var secrets: [Int: KubernetesObject] = [:]
      for replica in 0..<2 {
        secrets[replica] = try await lab.get(
          .secrets, GatewayWorkloads.name(replica), in: 0)
      }
      let old = try #require(try await world.plan(0, 0))
      let state = GatewayReconciler.desired(view, cluster: "c0").state
      var now = SystemClock.now
      var plans = GatewayPlans(
        Operator.Configuration(host.configuration, engine, namespace: lab.namespace).gateways,
        .standard)
      /// Plans, answers the requests for certificates with this CA, and plans again.
      func plan(_ authority: ClusterCA?) throws -> GatewayPlans.Outcome {
        var effects: [Operator.Effect] = []
        _ = plans.plan(
          state, view, replicas: [0, 1], secrets: secrets.mapValues(K8s.Secret.init), now: now,
          effects: &effects)
        for effect in effects {
          switch effect {
          case .createGatewayKey(let replica):
            plans.keyCreated(Array(repeating: 1, count: 32), replica: replica, now: now.instant)
          case .issueCertificate(let request):
            let leaf = try authority?.issue(request.identity, for: request.lifetime, now: now)
            plans.certificateIssued(
              leaf.map { TunnelIdentity(certificate: $0.certificate, privateKey: $0.privateKey) },
              for: request.place, now: now.instant)
          default: Issue.record("unexpected effect \(effect)")
          }
        }
        return plans.plan(
          state, view, replicas: [0, 1], secrets: secrets.mapValues(K8s.Secret.init), now: now,
          effects: &effects)
      }
      func read(_ outcome: GatewayPlans.Outcome) throws -> GatewayPlanFile {
        try GatewayPlanFile(json: try #require(outcome.plans[0] ?? nil))
      }
      // Another peer, whose own key and CA would be others.
      var outcome = try plan(nil)
      #expect(try read(outcome) == old)
      #expect(outcome.problem == nil)
      // When the leaf is due it needs the CA; without it the old one serves on.
      now.wallMilliseconds = try #require(outcome.nextRenewal).milliseconds
      outcome = try plan(nil)
      #expect(try read(outcome) == old)
      #expect(outcome.problem != nil)
      now.instant = now.instant + GatewayPlans.retryInterval
      outcome = try plan(engine.identity.authority)
      let renewed = try read(outcome)
      #expect(renewed.staticKey == old.staticKey && renewed.plan.peers == old.plan.peers)
      #expect(renewed.plan.slices[0].identity != old.plan.slices[0].identity)
      // Once more before the Secret has it: no other leaf.
      #expect(
        try read(plan(engine.identity.authority)) == renewed)
      // The damaged plan is created again, with a leaf of the published CA.
      var spoilt = try #require(secrets[0])
      spoilt.json["data"] = [GatewayWorkloads.planKey: "bm8="]
      secrets[0] = spoilt
      outcome = try plan(engine.identity.authority)
      #expect(try read(outcome).plan.slices.count == 1)
    }
  }

  @Test(.unless(GatewayWires.obstacle))
  func tunnelsStandWhateverIsAway() async throws {
    try await tunnels(kubeconfigs: [])
  }

  @Test(.unless(GatewayWires.obstacle ?? RealServers.obstacle))
  func tunnelsStandOnRealServers() async throws {
    try await tunnels(kubeconfigs: KubernetesLab.kubeconfigs)
  }

  private func tunnels(kubeconfigs: [String]) async throws {
    let wires = GatewayWires()
    try await GatewayClusters.with(kubeconfigs: kubeconfigs, wires: wires) { world in
      let (lab, kubelets) = (world.lab, world.kubelets)
      #expect(try await eventually { try await world.isSettled() })
      let (here, there) = (await kubelets[0].pods, await kubelets[1].pods)
      let own = try #require(try await world.plan(0, 0))
      let platform = try #require(lab.clusters[0].host.current?.platform)
      let isTold = await eventually {
        platform.gatewayStatuses.count == 2
          && platform.gatewayStatuses.allSatisfy { status in
            status.tunnels.count == 2 && status.tunnels.allSatisfy { $0.state == .established }
          }
      }
      #expect(isTold, "\(platform.gatewayStatuses)")
      #expect(await eventually { platform.gatewayProblem == nil })
      #expect(await eventually { platform.reachableClusters?["blue"] == ["c1"] })
      let (first, second) = (try #require(here[0]), try #require(here[1]))
      /// What the gateway says that is still heard.
      func heard() -> GatewayStatus? {
        platform.gatewayStatuses.first { $0.replica == "\(second.replica)" }
      }
      // A dead feed withdraws nothing.
      await wires.kill("feed", of: first)
      #expect(platform.reachableClusters?["blue"] == ["c1"])
      // Nor does an API server that is away, nor one that is back.
      if let fake = lab.clusters[0].fake {
        await fake.stop()
        #expect(platform.reachableClusters?["blue"] == ["c1"])
        try await fake.start(port: fake.lastPort)
        let before = heard()?.tunnels.first?.keyAge
        let isHeard = await eventually {
          heard()?.tunnels.first?.keyAge != before
            || platform.reachableClusters?["blue"] != ["c1"]
        }
        #expect(isHeard, "\(wires.logs(second))")
        #expect(platform.reachableClusters?["blue"] == ["c1"])
      }
      // The other cluster is cut off: who still speaks says so.
      for pod in there.values { try await wires.cut(pod, true) }
      let start = ContinuousClock.now
      let isOut = await eventually {
        heard()?.tunnels.allSatisfy { $0.state != .established } == true
      }
      #expect(isOut, "\(wires.logs(second))")
      print("a cut-off cluster was reported after \(ContinuousClock.now - start)")
      for pod in there.values { try await wires.cut(pod, false) }
      #expect(
        await eventually { heard()?.tunnels.contains { $0.state == .established } == true })
      // Another peer would continue what stands there: nothing of it is made again.
      let later = try #require(try await world.plan(0, 0))
      #expect(later.staticKey == own.staticKey)
      #expect(later.plan.slices == own.plan.slices)
    }
  }
}

extension GatewayClusters {
  /// Reports the tunnel of a gateway of the first cluster, as its feed would.
  fileprivate func say(_ state: TunnelState, _ replica: Int) async throws {
    let pod = try #require(await kubelets[0].pods[replica])
    let report = SliceGatewayReport(
      slice: "blue", gateway: "\(replica)", pod: pod.name, listen: "0.0.0.0:7900",
      tunnels: [TunnelReport(remote: "c1", replica: "0", state: state)],
      reported: "2026-01-01T00:00:00Z")
    let object = KubernetesObject(
      .sliceGateways, ObjectKey(name: "blue.\(replica)"),
      ["status": report.status(over: nil, now: 0)])
    try #require(
      try await eventually { try await lab.get(.sliceGateways, object.name, in: 0) != nil })
    let answer = try await lab.clusters[0].api.send(
      .apply(object, .sliceGateways, subresource: "status", manager: "starling-gateway"))
    guard answer.isSuccess else { throw answer.failure }
  }
}
