import Base
import Kubernetes
import Replication
import Slices
import Testing

@testable import API
@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import KubernetesIO

/// What a slice brings into namespaces and Services that belong to other owners, and takes away again.
@Suite(.serialized, .adapter) struct KubernetesNamespaceTests {
  @Test(arguments: KubernetesLab.Servers.available)
  func labelsAndQuotasComeAndGo(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers) { lab in
      let id = ObjectID(.namespaces, ObjectKey(name: lab.namespace))
      let api = lab.clusters[1].api
      func labels() async throws -> [String: String] {
        let answer = try await api.send(.get(id))
        return KubernetesObject(try JSON(parsing: answer.body))?.labels ?? [:]
      }
      func quota() async throws -> KubernetesObject? {
        try await lab.get(.resourceQuotas, "starling-blue", in: 1)
      }
      _ = try await api.send(.mergePatch(id, ["metadata": ["labels": ["mine": "1"]]]))
      let path = SlicePath.section("blue", .placement).text
      // Quantities come back from a server in its own form.
      let quotas: Value = [
        "cpu": "0.5", "requests.memory": "1024Mi", "limits.memory": "1.5Gi", "pods": "1000",
        "limits.cpu": "2500m",
      ]
      try await lab.write([
        RegisterWrite(path: path, value: ["labels": ["tier": "web"], "quotas": quotas])
      ])
      #expect(try await eventually { try await labels()["tier"] == "web" })
      #expect(try await eventually { try await quota() != nil })
      let kept = try #require(try await quota())
      #expect(
        kept.spec["hard"]?.texts == [
          "cpu": "500m", "requests.memory": "1Gi", "limits.memory": "1536Mi", "pods": "1k",
          "limits.cpu": "2500m",
        ])

      // Another client's change to a managed object is reverted.
      _ = try await api.send(
        .mergePatch(id, ["metadata": ["labels": ["tier": "db", "mine": "2"]]]))
      #expect(try await eventually { try await labels()["tier"] == "web" })
      #expect(try await labels()["mine"] == "2")

      try await lab.write([RegisterWrite(path: path, value: ["labels": ["team": "a"]])])
      #expect(
        try await eventually {
          let labels = try await labels()
          return labels["team"] == "a" && labels["tier"] == nil
        })
      #expect(try await eventually { try await quota() == nil })
      // Out of the slice: nothing of ours stays.
      let member = SlicePath.member(slice: "blue", cluster: "c1").text
      try await lab.write([RegisterWrite(path: member, value: nil)])
      #expect(
        try await eventually {
          let answer = try await api.send(.get(id))
          let namespace = KubernetesObject(try JSON(parsing: answer.body))
          return namespace?.labels["team"] == nil
            && namespace?.annotations[ObjectNames.applied] == nil
        })
      #expect(try await labels()["mine"] == "2")
    }
  }

  /// Its cluster does not let it take part, despite the manifest. Every command names the one that lets it.
  @Test(arguments: KubernetesLab.Servers.available)
  func aNamespaceWithoutItsLabelIsNamed(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers, flags: ["kubernetes.consent": "labelled"]) { lab in
      let api = lab.clusters[1].api
      let command = "kubectl label --overwrite namespace \(lab.namespace) starling.dev/slice=blue"
      func label(_ slice: JSON, _ namespace: String, in index: Int) async throws {
        let id = ObjectID(.namespaces, ObjectKey(name: namespace))
        _ = try await lab.clusters[index].api.send(
          .mergePatch(id, ["metadata": ["labels": [ObjectNames.slice: slice]]]))
      }
      /// As the peer of either cluster has it.
      func complaints() async throws -> [Int] {
        var out: [Int] = []
        for cluster in lab.clusters {
          let slice = try await cluster.host.slices().first
          out.append(slice?.problems.count { $0.message.contains(command) } ?? -1)
        }
        return out
      }
      #expect(try await eventually { try await complaints() == [2, 2] })
      let table = Tables.slices(
        try await lab.clusters[0].host.slices(), now: APITime(milliseconds: 0))
      #expect(table.text(wide: false).description.contains(command))
      let explanation = try await lab.clusters[1].host.explain(.slice("blue"))
      #expect(explanation.verdict == .failed)
      #expect(explanation.steps.contains { $0.outcome == .failed && $0.fix.contains(command) })
      try await lab.change {
        let plan = try SliceWork.join("blue", SliceMembership(cluster: "c1"), $0)
        #expect(plan.notes.count { $0.contains(command) } == 2)
        return plan
      }
      #expect(
        try await eventually {
          let answer = try await api.send(.list(.events, namespace: "default"))
          let events = try JSON(parsing: answer.body)["items"]?.array ?? []
          return events.contains {
            $0["reason"] == "NotConsented" && $0["note"]?.string?.contains(command) == true
          }
        })

      // Labelled, it takes part; without the label everything of the slice's goes again.
      for index in 0..<2 { try await label("blue", lab.namespace, in: index) }
      #expect(try await eventually { try await complaints() == [0, 0] })
      try await lab.service("web", in: 0)
      try await lab.export("web", in: 0)
      #expect(try await eventually { try await lab.get(.serviceImports, "web", in: 1) != nil })
      try await label(.null, lab.namespace, in: 1)
      #expect(try await eventually { try await lab.get(.serviceImports, "web", in: 1) == nil })
      #expect(try await eventually { try await complaints() == [1, 1] })

      // A namespace that is made later.
      let late = ObjectKey(name: lab.stranger)
      try await lab.change {
        try SliceWork.join("blue", SliceMembership(cluster: "c1", namespaces: [late.name]), $0)
      }
      var namespace = KubernetesObject(.namespaces, late)
      namespace.json["metadata"]?["labels"] = [ObjectNames.slice: "blue"]
      _ = try await api.send(.create(namespace, .namespaces))
      let platform = try #require(lab.clusters[1].host.current?.platform)
      #expect(
        await eventually {
          platform.view?.slices["blue"]?.member("c1")?.unlabelled == []
        })
    }
  }

  @Test(arguments: KubernetesLab.Servers.available)
  func servicesHaveTheirOwnNamesInTheClustersDomain(
    _ servers: KubernetesLab.Servers
  ) async throws {
    try await KubernetesLab.with(servers) { lab in
      let path = SlicePath.section("blue", .dns).text
      try await lab.write([RegisterWrite(path: path, value: ["clusterLocal": true])])
      try await lab.service("web", in: 0)
      try await lab.export("web", in: 0)
      let target = "web.\(lab.namespace).svc.clusterset.local"
      #expect(
        try await eventually {
          let alias = try await lab.get(.services, "web", in: 1)
          return alias?.spec["externalName"]?.string == target
        })
      // The exporter's own Service is unchanged, and an alias exports nothing.
      let own = try #require(try await lab.get(.services, "web", in: 0))
      #expect(!ObjectDiffer.isOurs(own) && own.spec["externalName"] == nil)
      try await lab.export("web", in: 1)
      #expect(
        try await lab.settled("Valid", of: "web", in: 1, on: "False NoService")
          == "False NoService")

      // A user applies a Service of that name, and takes ownership.
      try await lab.service("web", spec: ["selector": ["app": "web"]], in: 1)
      #expect(
        try await eventually {
          let service = try await lab.get(.services, "web", in: 1)
          return service.map { !ObjectDiffer.isOurs($0) } ?? false
        })
      let taken = try #require(try await lab.get(.services, "web", in: 1))
      #expect(taken.spec["type"] == "ClusterIP" && taken.spec["externalName"] == nil)
      #expect(taken.spec["clusterIP"]?.string?.isEmpty == false)
      #expect(taken.spec.at("selector", "app") == "web")
      #expect(taken.metadata["ownerReferences"] == nil)
      #expect(
        try await lab.settled("Valid", of: "web", in: 1, on: "True Valid") == "True Valid")
      // It is no longer an alias, so changes to the import do not affect it.
      for index in 0..<2 { try await lab.delete(.serviceExports, "web", in: index) }
      #expect(try await eventually { try await lab.get(.serviceImports, "web", in: 1) == nil })
      #expect(try await lab.get(.services, "web", in: 1)?.uid == taken.uid)
    }
  }

  @Test(arguments: KubernetesLab.Servers.available)
  func anAliasGoesWithTheSlicesWish(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers) { lab in
      let path = SlicePath.section("blue", .dns).text
      try await lab.service("db", spec: ["clusterIP": "None"], in: 0)
      try await lab.export("db", in: 0)
      #expect(try await eventually { try await lab.get(.serviceImports, "db", in: 1) != nil })
      #expect(try await lab.get(.services, "db", in: 1) == nil)
      try await lab.write([RegisterWrite(path: path, value: ["clusterLocal": true])])
      #expect(try await eventually { try await lab.get(.services, "db", in: 1) != nil })
      try await lab.write([RegisterWrite(path: path, value: nil)])
      #expect(try await eventually { try await lab.get(.services, "db", in: 1) == nil })
    }
  }
}
