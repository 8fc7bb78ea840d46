import Base
import Foundation
import Kubernetes
import Logging
import Replication
import Slices
import Synchronization
import Testing

@testable import API
@testable import Daemon
@testable import Fixtures
@testable import Identity
@testable import KubernetesIO
@testable import PeerIO

/// Clusters with several peers, and peers that start from an older state than others have.
@Suite(.serialized, .adapter) struct KubernetesPeersTests {
  private func name(_ service: String, _ lab: KubernetesLab) -> String {
    "\(service).\(lab.namespace).svc.clusterset.local"
  }

  private func lease(_ host: PeerHost?) -> LeaseRunner? {
    (host?.current?.platform as? KubernetesPlatform)?.connection.lease
  }

  private func exportFromFirst(_ service: String, _ lab: KubernetesLab) async throws {
    try await lab.service(service, in: 0)
    try await lab.export(service, in: 0)
    #expect(
      try await eventually {
        let imported = try await lab.get(.serviceImports, service, in: 1)
        // The status is a write of its own. A peer without state needs it to answer the name.
        return imported?.spec["ips"]?.array?.count == 1 && imported?.status["clusters"] != nil
      })
  }

  @Test(arguments: KubernetesLab.Servers.available)
  func aStandbyAnswersWithoutAnyPeer(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers) { lab in
      try await exportFromFirst("web", lab)
      let address = try await lab.get(.serviceImports, "web", in: 1)?.spec["ips"]?.array?.first
      let expected: [String] = [try #require(address?.string)]
      #expect(
        await eventually {
          (try? NameQuery.resolve(name("web", lab), at: lab.clusters[1].dns)) == expected
        })
      await lab.leave()
      let dns = try #require(IPEndpoint("127.0.0.1:\(try freePort())"))
      let standby = Task {
        try await StandbyNameServer.run(
          at: dns, zones: [],
          kubeconfig: lab.clusters[1].host.configuration.kubernetes.kubeconfig ?? "",
          logger: Logger(label: "standby") { _ in SwiftLogNoOpLogHandler() })
      }
      #expect(
        await eventually { (try? NameQuery.resolve(name("web", lab), at: "\(dns)")) == expected }
      )
      #expect(
        await eventually {
          (try? NameQuery.answer(name("none", lab), at: "\(dns)")) == ["SERVFAIL"]
        })
      standby.cancel()
      try await standby.value
    }
  }

  @Test(arguments: KubernetesLab.Servers.available)
  func bothPeersOfAClusterAnswer(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers) { lab in
      try await exportFromFirst("web", lab)
      let first = lab.clusters[1]
      let dns = "127.0.0.1:\(try freePort())"
      let directory = TemporaryDirectory()
      let configuration = try await lab.configuration(
        of: 1, in: directory, flags: ["kubernetes.dns.listen": dns])
      try await KubernetesLab.running(configuration) { second in
        #expect(await eventually { second.currentPhase.0 == .unjoined })
        #expect(await !second.readiness().isReady())
        _ = try await second.join(token: try await lab.token(for: 1))
        #expect(await eventually { await second.readiness().isReady() })
        for server in [first.dns, dns] {
          #expect(
            await eventually {
              (try? NameQuery.resolve(name("web", lab), at: server).count) == 1
            })
          #expect(
            await eventually {
              (try? NameQuery.answer(name("none", lab), at: server)) == ["NXDOMAIN"]
            })
        }

        // It acts for the cluster when it is removed: the other one takes over.
        await lease(first.host)?.resign()
        #expect(await eventually { await lease(second)?.isHolder == true })
        await lease(first.host)?.start()
        try await lab.revoke(try #require(second.engine).identity.key.publicKey)
        #expect(await eventually { await !second.readiness().isReady() })
        #expect(await eventually { await lease(first.host)?.isHolder == true })
        #expect(
          await eventually {
            (try? NameQuery.answer(name("none", lab), at: dns)) == ["SERVFAIL"]
          })
        #expect(try NameQuery.resolve(name("web", lab), at: dns).count == 1)
        #expect(await first.host.readiness().isReady())
        try await exportFromFirst("late", lab)
      }
    }
  }

  /// What others exported since the copy was made is missing in it, and stays in the cluster.
  @Test(arguments: KubernetesLab.Servers.available)
  func anOldVolumeDeletesNothing(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers) { lab in
      try await exportFromFirst("early", lab)
      let volume = TemporaryDirectory()
      let source = lab.clusters[1].directory
      // The log first: the file copied after it has all that it has.
      for file in source.names.sorted().reversed() where !["lock", "api.sock"].contains(file) {
        guard !file.hasPrefix("."), !file.hasSuffix("-shm") else { continue }
        try FileManager.default.copyItem(atPath: source.file(file), toPath: volume.file(file))
      }
      try await exportFromFirst("late", lab)
      // No other peer runs that could send what the copy lacks.
      await lab.leave()
      let before = try await imports(lab)
      let dns = lab.clusters[1].dns
      let configuration = try await lab.configuration(
        of: 1, in: volume, flags: ["kubernetes.dns.listen": dns])
      try await KubernetesLab.running(configuration) { host in
        #expect(await eventually { await lease(host)?.mayWrite == true })
        #expect(
          await eventually { (try? NameQuery.resolve(name("late", lab), at: dns).count) == 1 })
        // A new Service of its own shows that it writes pending changes.
        try await lab.service("own", in: 1)
        try await lab.export("own", in: 1)
        #expect(try await eventually { try await lab.get(.serviceImports, "own", in: 1) != nil })
        #expect(before.keys.sorted() == ["early", "late"])
        let after = try await imports(lab)
        for (service, object) in before { #expect(after[service] == object) }
      }
    }
  }

  /// By name, what tells one object from another of that name, and its address.
  private func imports(_ lab: KubernetesLab) async throws -> [String: String] {
    var out: [String: String] = [:]
    for service in ["early", "late", "own"] {
      guard let object = try await lab.get(.serviceImports, service, in: 1) else { continue }
      out[service] = "\(object.uid) \(object.spec["ips"]?.array?.first?.string ?? "")"
    }
    return out
  }
}
