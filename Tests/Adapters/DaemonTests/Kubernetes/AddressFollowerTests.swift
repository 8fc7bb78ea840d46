import Base
import Kubernetes
import Membership
import Peer
import Testing

@testable import API
@testable import Daemon
@testable import Fixtures
@testable import KubernetesIO
@testable import PeerIO

@Suite(.serialized, .adapter) struct AddressFollowerTests {
  /// Gives the second cluster a TCP-only load balancer at a loopback address.
  private func balancer(at address: String, port: UInt16, _ lab: KubernetesLab) async throws {
    let ports: JSON = [["name": "gossip-tcp", "protocol": "TCP", "port": .integer(Int64(port))]]
    try await lab.apply(
      .services, "starling", ["spec": ["type": "LoadBalancer", "ports": ports]], in: 1)
    let id = ObjectID(.services, ObjectKey(namespace: lab.namespace, name: "starling"))
    let answer = try await lab.clusters[1].api.send(
      APIRequest(
        .patch, path: APIPath.object(id, subresource: "status"),
        contentType: APIRequest.mergePatch,
        body: ["status": ["loadBalancer": ["ingress": [["ip": .string(address)]]]]]))
    try #require(answer.isSuccess)
  }

  @Test func theAddressesFollowTheServiceWithoutARestart() async throws {
    try await KubernetesLab.with(flags: ["kubernetes.advertiseService": "starling"]) { lab in
      let (host, other) = (lab.clusters[1].host, try #require(lab.clusters[0].host.engine))
      let (engine, listen) = (try #require(host.engine), host.configuration.listen)
      func expect(_ address: String) async throws {
        #expect(
          try await eventually {
            try await other.read { [id = engine.nodeID] in
              $0.admitted[id]?.addresses == [address]
                && $0.membership.member(id)?.addresses == [address]
            }
          })
        #expect(try await host.genesis().seeds == [address])
      }
      try await expect("\(listen)")
      #expect(!engine.isTCPOnly)
      for address in ["127.0.0.2", "127.0.0.3"] {
        try await balancer(at: address, port: listen.port, lab)
        try await expect("\(address):\(listen.port)")
      }
      #expect(engine.isTCPOnly)

      // A further peer shares the address.
      let directory = TemporaryDirectory()
      let configuration = try await lab.configuration(
        of: 1, in: directory, flags: ["kubernetes.advertiseService": "starling"])
      try await KubernetesLab.running(configuration) { second in
        #expect(await eventually { second.currentPhase.0 == .unjoined })
        _ = try await second.join(token: try await lab.token(for: 1))
        #expect(await eventually { second.advertised == ["127.0.0.3:\(listen.port)"] })
      }

      try await lab.delete(.services, "starling", in: 1)
      try await expect("\(listen)")
    }
  }
}
