import Base
import Installer
import Kubernetes
import Testing

@testable import Fixtures

/// The Services that `starling export` skips.
@Suite(.adapter) struct OwnServiceTests {
  private let ofPeer = [ObjectNames.managedBy: ObjectNames.manager, ObjectNames.slice: "blue"]
  private let ports: JSON = ["ports": [["port": 80]]]
  private let selecting: JSON = ["ports": [["port": 80]], "selector": ["app": "web"]]

  private func isOfPeer(_ labels: [String: String], _ spec: JSON) -> Bool {
    var object = KubernetesObject(
      .services, ObjectKey(namespace: "shop", name: "web"), ["spec": spec])
    object.json["metadata"]?["labels"] = .texts(labels)
    return Ownership.isOfPeer(service: object)
  }

  @Test func aStandInIsThePeersUntilAUserTakesItOver() {
    var labels = ofPeer
    labels[ObjectNames.standIn] = "true"
    #expect(isOfPeer(labels, ports))
    #expect(!isOfPeer(labels, selecting))
  }

  @Test func anAliasIsThePeersUntilAUserTakesItOver() {
    var labels = ofPeer
    labels[MCS.serviceNameLabel] = "web"
    let alias: JSON = ["type": "ExternalName"]
    #expect(isOfPeer(labels, alias))
    #expect(!isOfPeer(labels, selecting))
  }

  @Test func theLabelOfTheManagerAloneProvesNothing() {
    let labels = [ObjectNames.managedBy: ObjectNames.manager]
    #expect(!isOfPeer(labels, ports))
  }
}
