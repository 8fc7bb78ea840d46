import Base
import Operator
import Testing
import Tunnel

@testable import Fixtures
@testable import TunnelIO

@Suite(.adapter) struct PackedPlanTests {
  /// A dual-stack plan with two gateways for each cluster. Keys and certificates are random, so they do not shrink.
  private func file(clusters: Int, slices: Int) throws -> GatewayPlanFile {
    var rng = SeededGenerator(seed: 1)
    func random(_ count: Int) -> [UInt8] {
      (0..<count).map { _ in UInt8.random(in: 0...255, using: &rng) }
    }
    var plan = GatewayPlan()
    let secrets = (0..<clusters).map { _ in
      (authority: random(480), keys: [random(32), random(32)])
    }
    for slice in 0..<slices {
      for (cluster, secret) in secrets.enumerated() {
        let blocks = ["10.\(slice).\(cluster).0/24", "fd11:\(slice)::a0\(slice):\(cluster)00/120"]
        for replica in 0..<2 {
          let name = "production-europe-\(cluster)"
          plan.peers.append(
            TunnelPeerConfig(
              slice: "payments-\(slice)", cluster: name, replica: "\(replica)",
              endpoints: [try #require(IPEndpoint("203.0.113.\(cluster):790\(replica)"))],
              staticKey: secret.keys[replica], certificateAuthority: secret.authority,
              spiffeURI:
                "spiffe://\(secrets[0].keys[0].hex)/cluster/\(name)/slice/payments-\(slice)/gateway/\(replica)",
              remoteBlocks: blocks.compactMap { IPPrefix($0) }))
        }
      }
    }
    return GatewayPlanFile(
      cluster: "a", replica: "0", listen: try #require(IPEndpoint("0.0.0.0:7900")),
      staticKey: random(32), plan: plan)
  }

  @Test func thePlanOfTheLargestFleetFitsIntoASecret() throws {
    let file = try file(clusters: 250, slices: 12)
    let bytes = try file.encoded(within: GatewayWorkloads.planLimit)
    #expect(
      bytes.count <= GatewayWorkloads.planLimit && file.plan.peers.count == TunnelLimits.links)
    let read = try GatewayPlanFile(json: bytes)
    #expect(Set(read.plan.peers) == Set(file.plan.peers) && read.staticKey == file.staticKey)
  }

  @Test func aPlanThatFitsStaysJSON() throws {
    let file = try file(clusters: 3, slices: 2)
    #expect(try file.encoded(within: GatewayWorkloads.planLimit) == file.json())
  }

  @Test func aDamagedPlanIsRefused() throws {
    let whole = try file(clusters: 3, slices: 2).encoded(within: 0)
    let huge = whole.prefix(4) + [255, 255, 255, 255] + whole.dropFirst(8)
    for bytes in [Array(whole.dropLast()), Array(whole.prefix(6)), Array(huge)] {
      #expect(throws: GatewayError.self) { try GatewayPlanFile(json: bytes) }
    }
  }
}
