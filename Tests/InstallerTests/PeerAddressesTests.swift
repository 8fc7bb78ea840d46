import Base
import Installer
import Kubernetes
import Testing

@Suite struct PeerAddressesTests {
  private static let onNodes = ["172.30.0.1:30123", "172.30.0.2:30123"]
  private static let following = ["STARLING_KUBERNETES_ADVERTISE_SERVICE": "starling"]

  private func addresses(earlier: String? = nil, _ options: [String: String] = [:]) throws
    -> PeerAddresses
  {
    var facts = try ClusterSurveyTests.good
    facts.services = [ServiceFixtures.live(at: "203.0.113.1")]
    facts.options = options
    facts.options["STARLING_ADVERTISE"] = earlier
    return PeerAddresses(facts)
  }

  @Test func othersReachThePeersByTheirLoadBalancerOrByNodes() throws {
    let pending = ServiceFixtures.live()
    #expect(PeerAddresses.balanced(of: pending).isEmpty)
    #expect(try addresses().onNodes(of: pending) == Self.onNodes)
    let served = ServiceFixtures.live(at: "2001:db8::1", "lb.example.org")
    #expect(PeerAddresses.balanced(of: served) == ["[2001:db8::1]:7946", "lb.example.org:7946"])
  }

  @Test func nodesForwardIfAPeerCanMoveToOneThatIsNotListed() throws {
    let (known, service) = (try addresses(), ServiceFixtures.live())
    let full = [Self.onNodes[0]] + (1...7).map { "192.0.2.\($0):30123" }
    #expect(!known.needForwarding(at: Self.onNodes, of: service))
    #expect(known.needForwarding(at: full, of: service))
    // Earlier releases advertised more addresses than peers use.
    #expect(known.needForwarding(at: full + [Self.onNodes[1]], of: service))
    #expect(!known.needForwarding(at: ["203.0.113.1:7946"], of: service))
  }

  @Test(arguments: [
    ("203.0.113.1:7946", false), ("172.30.0.1:30123,172.30.0.9:30123", false),
    ("peers.example.org:443", true), ("198.51.100.7:30123", true),
    ("172.30.0.1:30123,peers.example.org:443", true),
    ("starling-0=172.30.0.1:30123,starling-1=172.30.0.2:30123", true),
  ])
  func onlyAnAdminsAddressesStayFixed(_ earlier: String, _ isFixed: Bool) throws {
    let kept = try addresses(earlier: earlier).fixed(given: [])
    #expect(kept?.joined(separator: ",") == (isFixed ? earlier : nil))
  }

  @Test func peersKeepFollowingTheirServiceUntilAnAddressIsGiven() throws {
    let moved = try addresses(earlier: "198.51.100.7:7946", Self.following)
    #expect(moved.fixed(given: []) == nil)
    #expect(moved.fixed(given: ["a.example.org:1"]) == ["a.example.org:1"])
    #expect(try addresses().fixed(given: []) == nil)
  }
}
