import Base
import Testing

@testable import Nodes

/// When the plugin enters the runtime's list, and when it leaves.
@Suite struct PluginChainTests {
  private let path = "/net.d/10-pods.conflist"

  private func obstacle(_ text: String, at path: String? = nil) -> PluginObstacle? {
    do {
      _ = try PluginChain.list(Array(text.utf8), at: path ?? self.path)
      return nil
    } catch {
      return error
    }
  }

  private func list(_ versions: String) -> String {
    #"{\#(versions) "name": "pods", "plugins": [{"type": "bridge"}]}"#
  }

  @Test func thePluginIsChainedOnce() throws {
    let list: JSON = ["name": "net", "plugins": [["type": "bridge"]]]
    let chained = try #require(PluginChain.adding(to: list, agentSocket: "/s", stateFolder: "/f"))
    #expect(chained["plugins"]?.array?.count == 2)
    #expect(PluginChain.isNamed(in: chained.bytes) && !PluginChain.isNamed(in: list.bytes))
    #expect(PluginChain.adding(to: chained, agentSocket: "/s", stateFolder: "/f") == nil)
    #expect(PluginChain.removing(from: chained) == list)
    #expect(PluginChain.removing(from: list) == nil)
  }

  @Test func everyVersionThatARuntimeMayChooseIsOurs() {
    for version in ["0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"] {
      #expect(obstacle(list(#""cniVersion": "\#(version)","#)) == nil)
    }
    #expect(obstacle(list(#""cniVersion": "0.4.0", "cniVersions": ["0.2.0", "1.1.0"],"#)) == nil)
    for (versions, refused) in [
      ("", ""), (#""cniVersion": "0.2.0","#, "0.2.0"), (#""cniVersions": ["1.0.0"],"#, ""),
      (#""cniVersion": "1.0.0", "cniVersions": ["1.2.0"],"#, "1.2.0"),
    ] {
      #expect(obstacle(list(versions)) == .version(refused, path: path))
    }
  }

  @Test func onlyAWholeListWithPluginsOfItsOwnIsJoined() {
    let good = list(#""cniVersion": "1.0.0","#)
    #expect(obstacle(good, at: "/a.conf") == .singlePlugin(path: "/a.conf"))
    for text in [
      "", String(good.dropLast()), #"{"cniVersion": "1.0.0", "name": "a", "plugins": []}"#,
      #"{"cniVersion": "1.0.0", "name": "a b", "plugins": [{"type": "ptp"}]}"#,
      #"{"cniVersion": "1.0.0", "name": "a", "plugins": [{"type": "starling-cni"}]}"#,
    ] {
      #expect(obstacle(text) == .invalid(path: path))
    }
  }

  @Test func aProgramThatKeepsRewritingTheListWins() {
    func givesUp(every seconds: Int) -> Bool {
      var history = PluginHistory()
      for round in 1...10 where !history.hasGivenUp {
        history.chained()
        history.missed(at: round * seconds)
      }
      defer {
        history.dismissed()
        #expect(!history.hasGivenUp)
      }
      return history.hasGivenUp
    }
    #expect(givesUp(every: 5))
    #expect(!givesUp(every: 3_600))
  }

  @Test func aHalfWrittenListGetsAMoment() {
    var history = PluginHistory()
    history.chained()
    let waits = [100, 109, 110, 111].map { history.waits(for: .invalid(path: path), at: $0) }
    #expect(waits == [true, true, false, false])
    history.chained()
    let waitsForVersion = history.waits(for: .version("0.2.0", path: path), at: 200)
    #expect(!waitsForVersion)
  }

  @Test func theProgramStaysWhileARuntimeMayCallIt() {
    let (old, new) = (
      "0b1c2d3e-0000-4000-8000-00000000000a", "0b1c2d3e-0000-4000-8000-00000000000b"
    )
    var containerd = PluginHistory()
    let unused = [0, 9, 10].map { containerd.isUnused(at: $0, namespaces: ["cni-\(old)"]) }
    #expect(unused == [false, false, true])
    var crio = PluginHistory()
    let later = [(0, [old]), (99, [old, new]), (100, [new])].map {
      crio.isUnused(at: $0.0, namespaces: $0.1)
    }
    #expect(later == [false, false, true])
  }
}
