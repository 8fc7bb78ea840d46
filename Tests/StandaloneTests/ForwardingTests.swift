import Base
import Testing

@testable import Standalone

/// The settings of a host with `lo`, `eth0` and `br0`, which behave as Linux's do.
private final class Kernel {
  var links: [UInt32: String] = [1: "lo", 2: "eth0", 3: "br0"]
  var values = ["ipv4/ip_forward": "0", "ipv6/conf/all/forwarding": "0"]
  /// The default route that `eth0` has from a router advertisement.
  var hasAdvertisedRoute = true

  init(isPerDevice: Bool = true) {
    for name in Array(links.values) + ["default"] {
      values["ipv4/conf/\(name)/forwarding"] = "0"
      values["ipv6/conf/\(name)/forwarding"] = "0"
      values["ipv6/conf/\(name)/accept_ra"] = "1"
    }
    for name in Array(links.values) + ["all"] where isPerDevice {
      values["ipv6/conf/\(name)/force_forwarding"] = "0"
    }
  }

  func write(_ setting: String, _ value: String) {
    values[setting] = value
    let family = ["ipv4/ip_forward": "ipv4", "ipv6/conf/all/forwarding": "ipv6"][setting]
    for name in Array(links.values) + ["default"] {
      if let family { values["\(family)/conf/\(name)/forwarding"] = value }
    }
    if setting.hasPrefix("ipv6"), setting.hasSuffix("/forwarding"), value != "0",
      values["ipv6/conf/eth0/accept_ra"] != "2"
    {
      hasAdvertisedRoute = false
    }
  }

  /// - Returns: the settings that differ afterwards.
  @discardableResult
  func follow(_ forwarding: inout Forwarding, _ needed: Forwarding.Switch...) -> [String: String] {
    let before = values
    let writes = forwarding.follow(Set(needed), .init(links: links) { self.values[$0] })
    for item in writes.off + writes.on { write(item.setting, item.value) }
    return values.filter { before[$0.key] != $0.value }
  }
}

struct ForwardingTests {
  let four = Forwarding.Switch(.v4, link: 3)
  let six = Forwarding.Switch(.v6, link: 3)

  @Test func onlyTheDeviceAndFamilyOfGuestsForward() {
    let kernel = Kernel()
    var forwarding = Forwarding()
    let before = kernel.values
    #expect(kernel.follow(&forwarding).isEmpty)
    #expect(kernel.follow(&forwarding, four) == ["ipv4/conf/br0/forwarding": "1"])
    #expect(kernel.follow(&forwarding, four, six) == ["ipv6/conf/br0/force_forwarding": "1"])
    kernel.follow(&forwarding)
    #expect(kernel.values == before && forwarding.ours.isEmpty)
  }

  @Test func theSwitchForAllOfIPv6KeepsRouterAdvertisements() {
    let kernel = Kernel(isPerDevice: false)
    var forwarding = Forwarding()
    let before = kernel.values
    #expect(kernel.follow(&forwarding, six) == ["ipv6/conf/all/forwarding": "1"])
    #expect(kernel.hasAdvertisedRoute && forwarding.ours == [.init(.v6, link: nil)])
    forwarding = Forwarding(ours: forwarding.ours)
    #expect(kernel.follow(&forwarding, six).isEmpty && !forwarding.ours.isEmpty)
    kernel.follow(&forwarding)
    #expect(kernel.values == before && kernel.hasAdvertisedRoute)
  }

  @Test(arguments: ["ipv4/ip_forward", "ipv4/conf/br0/forwarding"])
  func whatOthersHaveTurnedOnStaysTheirs(setting: String) {
    let kernel = Kernel()
    var forwarding = Forwarding()
    kernel.write(setting, "1")
    #expect(kernel.follow(&forwarding, four).isEmpty && forwarding.ours.isEmpty)
    #expect(kernel.follow(&forwarding).isEmpty)
  }

  @Test func aProgramThatMakesTheHostARouterTakesOver() {
    let kernel = Kernel(isPerDevice: false)
    var forwarding = Forwarding()
    kernel.follow(&forwarding, four, six)
    kernel.write("ipv4/ip_forward", "1")
    kernel.write("ipv6/conf/all/forwarding", "1")
    #expect(kernel.follow(&forwarding, four, six).isEmpty && forwarding.ours.isEmpty)
    kernel.write("ipv4/ip_forward", "0")
    #expect(kernel.follow(&forwarding, four, six) == ["ipv4/conf/br0/forwarding": "1"])
  }

  @Test func aDeviceThatWasTurnedOffStaysOffUntilItIsMadeAgain() {
    let kernel = Kernel()
    var forwarding = Forwarding()
    for _ in 0..<2 { kernel.follow(&forwarding, four, six) }
    kernel.write("ipv4/conf/br0/forwarding", "0")
    kernel.write("ipv6/conf/br0/force_forwarding", "0")
    #expect(kernel.follow(&forwarding, four, six) == ["ipv6/conf/br0/force_forwarding": "1"])
    kernel.links[4] = kernel.links.removeValue(forKey: 3)
    kernel.follow(&forwarding, .init(.v4, link: 4))
    #expect(kernel.values["ipv4/conf/br0/forwarding"] == "1")
    #expect(forwarding.ours == [.init(.v4, link: 4)])
  }
}
