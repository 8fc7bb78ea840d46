import Base
import Migration
import Slices
import Testing

/// Each object and field of an import is converted or has a note, and the results fit together.
@Suite struct ImportAccountTests {
  private func object(
    _ kind: String, _ name: String, _ spec: [String: Value], in namespace: Value = .null
  ) -> Value {
    [
      "kind": .string(kind), "metadata": ["name": .string(name), "namespace": namespace],
      "spec": .map(fields: spec),
    ]
  }

  private func config(
    _ name: String = "red", _ spec: [String: Value] = [:], in project: Value = .null
  ) -> Value {
    let entry: Value = ["namespace": .string(name), "clusters": ["*"]]
    let usual: [String: Value] = [
      "sliceSubnet": "10.12.0.0/16", "clusters": ["a", "b"],
      "namespaceIsolationProfile": ["applicationNamespaces": [entry]],
    ]
    return object("SliceConfig", name, usual.merging(spec) { $1 }, in: project)
  }

  private func export(_ name: String, _ spec: [String: Value] = [:]) -> Value {
    let usual: [String: Value] = [
      "sliceName": "red", "sourceCluster": "a", "serviceNamespace": "red",
      "serviceName": .string(name),
    ]
    return object("ServiceExportConfig", name, usual.merging(spec) { $1 })
  }

  private func lines(_ found: Conversion) -> [String] { found.notes.map(\.description) }

  /// Returns the document once for each scalar in it, with that scalar replaced.
  private func variants(of value: Value, _ replacement: Value) -> [Value] {
    if let items = value.list {
      return items.indices.flatMap { index in
        variants(of: items[index], replacement).map { variant -> Value in
          var copy = items
          copy[index] = variant
          return .list(copy)
        }
      }
    }
    guard let fields = value.fields else { return [replacement] }
    return fields.indices.flatMap { index in
      variants(of: fields[index].value, replacement).map { variant -> Value in
        var copy = fields
        copy[index].value = variant
        return .map(copy)
      }
    }
  }

  @Test func noFieldChangesWithoutATrace() {
    let gateways: Value = [["cluster": "a", "type": "LoadBalancer", "protocol": "UDP"]]
    let namespaces: Value = [["namespace": "pay", "clusters": ["a"]]]
    let spec: [String: Value] = [
      "overlayNetworkDeploymentMode": "single-network", "maxClusters": 8,
      "sliceType": "Application", "sliceIpamType": "Local", "rotationInterval": 30,
      "topology": ["mode": "HubAndSpoke", "hubs": ["a"]],
      "sliceGatewayProvider": ["sliceCaType": "Local", "sliceGatewayServiceType": gateways],
      "qosProfileDetails": ["queueType": "HTB", "tcType": "BANDWIDTH_CONTROL", "priority": 1],
      "namespaceIsolationProfile": [
        "isolationEnabled": true, "applicationNamespaces": namespaces,
        "allowedNamespaces": [["namespace": "ops", "clusters": ["*"]]],
      ],
    ]
    let input: Value = .list([config("red", spec)])
    let usual = Conversion(kubeSlice: input.list ?? [])
    #expect(usual.manifests.count == 1)
    for variant in variants(of: input, "other") {
      let found = Conversion(kubeSlice: variant.list ?? [])
      #expect(found.manifests != usual.manifests || found.notes != usual.notes, "\(variant)")
    }
    for variant in variants(of: input, ["wrong": "type"]) {
      let found = Conversion(kubeSlice: variant.list ?? [])
      #expect(found.manifests.isEmpty && found.notes.contains { $0.kind == .refused }, "\(variant)")
    }
  }

  @Test func aWrongTypeIsNamed() {
    #expect(
      lines(Conversion(kubeSlice: [config("red", ["clusters": "a"])])) == [
        "refused: SliceConfig/red spec.clusters: expected a list, found \"a\""
      ])
  }

  @Test func otherSpellingsKeepTheirMeaning() throws {
    let spec: [String: Value] = [
      "rotationInterval": "30", "namespaceIsolationProfile": ["isolationEnabled": "yes"],
    ]
    let red = try #require(Conversion(kubeSlice: [config("red", spec)]).manifests.first)
    #expect(red.rotation.interval == TimeSpan("720h") && red.isolation.enabled)
  }

  @Test func metadataHasNotesAndBookkeepingNone() {
    let document: Value = [
      "kind": "SliceConfig", "spec": ["sliceSubnet": "10.12.0.0/16"], "status": ["ready": true],
      "metadata": ["name": "red", "uid": "1", "labels": ["team": "pay"]], "sepc": ["a": 1],
    ]
    let subjects = Set(Conversion(kubeSlice: [document]).notes.map(\.subject))
    #expect(subjects == ["SliceConfig/red metadata.labels", "SliceConfig/red sepc"])
  }

  @Test func aChosenRangeIsFreeAndHasANote() {
    let found = Conversion(kubeSlice: [
      config("red", ["sliceSubnet": .null]), config("green", ["sliceSubnet": .null]),
      config("blue", ["sliceSubnet": "10.1.0.0/16"]),
    ])
    #expect(found.manifests.map(\.network.cidr) == [2, 3, 1].map { IPPrefix("10.\($0).0.0/16") })
    #expect(found.notes.count == 2 && lines(found)[0].contains("10.2.0.0/16 was chosen"))
  }

  @Test func slicesThatApplyWouldRefuseAreRefused() {
    let cluster: Value = [
      "kind": "Cluster", "metadata": ["name": "a"], "status": ["cniSubnet": ["10.244.0.0/16"]],
    ]
    let found = Conversion(kubeSlice: [
      cluster, config("red"), config("red"), config("red", ["maxClusters": 4]), config("green"),
      config("blue", ["sliceSubnet": "10.244.0.0/20"]), config("far", ["clusters": ["c"]]),
    ])
    #expect(found.manifests.map(\.name) == ["red", "far"])
    #expect(
      found.notes.filter { $0.kind == .refused }.map(\.subject) == [
        "SliceConfig/red", "SliceConfig/green", "SliceConfig/blue",
      ])
  }

  @Test func eachProjectKeepsItsProfile() {
    let spec: [String: Value] = ["standardQosProfileName": "gold", "clusters": []]
    let found = Conversion(kubeSlice: [
      object("SliceQoSConfig", "gold", ["bandwidthCeilingKbps": 1000], in: "one"),
      object("SliceQoSConfig", "gold", ["bandwidthCeilingKbps": 2000], in: "two"),
      config("red", spec, in: "one"), config("green", spec, in: "two"),
    ])
    #expect(found.manifests.map(\.qos.ceilingKbps) == [1000, 1000, 2000])
    #expect(found.manifests.map(\.qos.profile) == [nil, "qos-gold", nil])
  }

  @Test func exportsAreCheckedAgainstTheirSlice() {
    let found = Conversion(kubeSlice: [
      config(), export("fine", ["aliases": ["short"]]), export("far", ["sourceCluster": "c"]),
      export("other", ["serviceNamespace": "shop"]), export("db", ["aliases": ["db.example.org"]]),
    ])
    #expect(found.exports.count == 4)
    #expect(
      found.notes.map(\.subject) == [
        "ServiceExportConfig/far", "ServiceExportConfig/other",
        "ServiceExportConfig/db spec.aliases",
      ])
    #expect(lines(found).last?.contains("dns.suffixes of slice red") == true)
  }

  @Test func nothingIsDroppedPastACount() {
    let found = Conversion(kubeSlice: (0..<12_000).map { export("s\($0)") })
    #expect(found.exports.count == 12_000)
    #expect(lines(found).map { $0.contains("servicesPerCluster") } == [true])
  }

  @Test func noNamespaceIsMadeUp() {
    let service: Value = [
      "kind": "Service",
      "metadata": ["name": "web", "annotations": ["service.cilium.io/global": true]],
    ]
    let own = object("ServiceExport", "web", ["slice": "red"])
    for found in [Conversion(cilium: [service]), Conversion(kubeSlice: [own])] {
      #expect(found.exports.map(\.service.namespace) == [""])
      #expect(lines(found).contains { $0.contains("names no namespace") })
    }
    let notes = lines(Conversion(submariner: [own], slice: "all", cidr: "10.11.0.0/16"))
    #expect(notes.contains { $0.contains("namespace NAMESPACE") })
  }

  @Test func submarinersRangesAreChecked() {
    let cluster = object("Cluster", "east", ["cluster_id": "east", "cluster_cidr": ["10.0.0.0/8"]])
    let found = Conversion(submariner: [cluster], slice: "all", cidr: "10.11.0.0/16")
    #expect(found.manifests.isEmpty)
    #expect(lines(found).last?.contains("overlaps 10.0.0.0/8 in Cluster/east") == true)
  }

  @Test func ciliumsUnknownWordsHaveNotes() {
    let annotations: Value = [
      "service.cilium.io/global": "true", "service.cilium.io/affinity": "near",
      "service.cilium.io/lb-mode": "x", "example.org/owner": "pay",
    ]
    let web: Value = [
      "kind": "Service", "metadata": ["name": "web", "namespace": "a", "annotations": annotations],
    ]
    let found = Conversion(cilium: [web, object("Service", "plain", [:], in: "a")])
    #expect(
      found.notes.map(\.subject) == [
        "Service/web", "Service/web metadata.annotations.service.cilium.io/affinity",
        "Service/web metadata.annotations.service.cilium.io/lb-mode", "Service/plain",
      ])
  }
}
