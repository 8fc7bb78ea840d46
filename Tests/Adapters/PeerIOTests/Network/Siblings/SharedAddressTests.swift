import Base
import Foundation
import Membership
import NodeHost
import Peer
import Testing

@testable import Fixtures
@testable import Host
@testable import PeerIO

/// Whole peers behind one address for each cluster.
@Suite(.adapter) struct SharedAddressTests {
  private func relayed(_ what: String, by peer: PeerEngine) -> UInt64 {
    peer.metrics.registry.counter(
      "starling_gossip_relayed_total", help: "", labels: ["what": what]
    ).value
  }

  @Test func aSecondPeerJoinsThroughItsSiblingAndIsBareUntilItHasSynced() async throws {
    try await SharedAddressLab.with { lab in
      let eu = try await lab.addCluster("eu", targets: [1])
      #expect(lab.wasBareAtAdmission.all == [true])
      try await lab.expectContact(from: eu.peers)
      for peer in eu.peers {
        #expect(try await eventually { try await peer.read { !$0.isBare && $0.isConfirmed } })
      }
    }
  }

  @Test(arguments: [[0], [1], [0, 1]])
  func allPeersOfTwoClustersAreInContact(targets: [Int]) async throws {
    try await SharedAddressLab.with { lab in
      let eu = try await lab.addCluster("eu", targets: targets)
      let us = try await lab.addCluster("us", targets: targets)
      try await lab.expectContact(from: eu.peers + us.peers)
      await lab.expectNoWarning(from: eu.peers + us.peers)
      guard targets.count == 1 else { return }
      // The two peers that get nothing from a balancer have no other path to each other.
      let pinned = [eu.peers[targets[0]], us.peers[targets[0]]]
      for what in ["datagram", "connection"] {
        #expect(pinned.contains { relayed(what, by: $0) > 0 })
      }
    }
  }

  @Test func theWarningOfALonePeerEndsWhenItsSiblingRelays() async throws {
    try await SharedAddressLab.with { lab in
      _ = try await lab.addCluster("eu", targets: [0])
      let us = try await lab.addCluster("us", targets: [1]) { first in
        let warns = await eventually { await first.clustersUnableToConnect() == ["eu"] }
        #expect(warns)
      }
      await lab.expectNoWarning(from: us.peers)
    }
  }

  @Test(arguments: [0, 1])
  func theSurvivorStaysInContactWhileTheBalancerSendsToADeadPeer(dead: Int) async throws {
    try await SharedAddressLab.with { lab in
      let eu = try await lab.addCluster("eu", targets: [dead])
      let us = try await lab.addCluster("us", targets: [0])
      try await lab.expectContact(from: eu.peers + us.peers)
      let living = [eu.peers[1 - dead]] + us.peers
      eu.balancer.fallSilent()
      await lab.kill(eu.peers[dead])
      let lost = eu.peers[dead].nodeID
      for peer in living {
        let isKnown = try await eventually(within: SharedAddressLab.patience) {
          try await peer.read { $0.membership.state(of: lost) == .dead }
        }
        #expect(isKnown)
      }
      try await lab.expectContact(from: living)
    }
  }

  /// The folders of `STARLING_OLD_BIN` whose release reads today's tokens. Release 0.1.0 does not.
  private static let earlierReleases =
    (ProcessInfo.processInfo.environment["STARLING_OLD_BIN"] ?? "")
    .split(separator: ",").filter { folder in
      let version = (try? Command.run(["\(folder)/starling", "--version"])) ?? []
      return !String(decoding: version, as: UTF8.self).contains("0.1.0")
    }

  @Test(.enabled(if: !earlierReleases.isEmpty, "needs STARLING_OLD_BIN"), arguments: [0, 1])
  func peersOfEarlierReleasesReachBothPeers(target: Int) async throws {
    let folders = Self.earlierReleases
    try await SharedAddressLab.with { lab in
      let eu = try await lab.addCluster("eu", targets: [target])
      var children: [(process: Child, files: TemporaryDirectory)] = []
      defer { for child in children { child.process.kill() } }
      for (index, folder) in folders.enumerated() {
        let (files, token) = (TemporaryDirectory(), try await lab.token(for: "old\(index)"))
        let command = [
          "\(folder)/starlingd", "--data-dir", files.path, "--join-token", token, "--listen",
          "\(lab.address(100 + index))", "--api-listen", "", "--metrics-listen", "",
          "--gateway-listen", "",
        ]
        children.append((try Child(command, output: files.file("log")), files))
      }
      var old: [NodeID] = []
      try #require(
        try await eventually {
          old = try await eu.peers[0].read {
            $0.admitted.values.filter { $0.cluster != "eu" }.map(\.id)
          }
          return old.count == folders.count
        })
      try await lab.expectContact(from: eu.peers, alsoTo: old)
      await lab.expectNoWarning(from: eu.peers)
    }
  }
}
