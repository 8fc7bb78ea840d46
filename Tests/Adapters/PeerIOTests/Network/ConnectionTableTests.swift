import Base
import Testing

@testable import Fixtures
@testable import Identity
@testable import Sockets

@Suite(.adapter) struct ConnectionTableTests {
  func source(_ number: UInt32) -> ConnectionTable.Holder { .stranger(IPAddress(v4: number)) }

  @Test func theOldestSilentStrangerMakesRoom() {
    var table = ConnectionTable(.init(connections: 3, perHolder: 2))
    #expect(table.add(1, of: source(1)) == nil)
    #expect(table.add(2, of: source(2)) == nil)
    #expect(table.add(3, of: source(3)) == nil)
    table.setBusy(1, true)
    #expect(table.add(4, of: source(4)) == 2, "1 waits for its answer")
    table.setBusy(1, false)
    #expect(table.add(5, of: source(5)) == 3)
    #expect(table.add(6, of: source(6)) == 4)
    #expect(table.add(7, of: source(7)) == 1, "silent since its answer")
    #expect(table.count == 3)
  }

  @Test func aSourceMakesRoomForItself() {
    var table = ConnectionTable(.init(connections: 8, perHolder: 2))
    #expect(table.add(1, of: source(1)) == nil)
    #expect(table.add(2, of: source(2)) == nil)
    #expect(table.add(3, of: source(2)) == nil)
    #expect(table.add(4, of: source(2)) == 2)
    table.remove(3)
    #expect(table.add(5, of: source(2)) == nil)
  }

  @Test func theSourceWithTheMostConnectionsMakesRoom() {
    var table = ConnectionTable(.init(connections: 8, perHolder: 7))
    #expect(table.add(1, of: source(1)) == nil)
    for id in 2...8 { #expect(table.add(UInt64(id), of: source(2)) == nil) }
    for id in 9...14 {
      #expect(table.add(UInt64(id), of: source(UInt32(id))) == UInt64(id - 7))
    }
  }

  @Test func busyConnectionsMakeRoomAsWell() {
    var table = ConnectionTable(.init(connections: 2, perHolder: 2))
    for id in 1...2 {
      #expect(table.add(UInt64(id), of: source(UInt32(id))) == nil)
      table.setBusy(UInt64(id), true)
    }
    #expect(table.add(3, of: source(3)) == 1, "a newcomer is never refused")
  }

  @Test func manyBusyConnectionsDisplaceNoSingleOne() {
    var table = ConnectionTable(.init(connections: 7, perHolder: 3))
    #expect(table.add(1, of: source(9)) == nil, "in its TLS handshake")
    for id in UInt64(2)...7 {
      #expect(table.add(id, of: source(UInt32(id % 2))) == nil)
      table.setBusy(id, true)
    }
    #expect(table.add(8, of: source(3)) == 2)
    #expect(table.add(9, of: source(4)) == 3)
  }

  @Test func membersHavePlacesOfTheirOwn() {
    var table = ConnectionTable(.init(connections: 2, perHolder: 2))
    let (a, b) = (Sodium.sha256([1]), Sodium.sha256([2]))
    for id in UInt64(1)...2 {
      #expect(table.add(id, of: source(1)) == nil)
      #expect(table.identify(id, as: a) == nil)
    }
    for id in UInt64(3)...4 { #expect(table.add(id, of: source(1)) == nil) }
    #expect(table.count == 4)
    #expect(table.add(5, of: source(2)) == 3, "no stranger takes the place of a member")
    #expect(table.identify(5, as: a) == 1, "a member has a share too")
    #expect(table.identify(5, as: a) == nil)
    #expect(table.identify(4, as: b) == 2, "of the member with the most")
    table.remove(99)
    #expect(table.identify(99, as: a) == nil)
    #expect(table.count == 2)
  }

  @Test func limitsOfStrangersAndMembersAreSeparate() {
    var table = ConnectionTable(.init(strangers: 2, perStranger: 1, members: 3, perMember: 2))
    #expect(table.add(1, of: source(1)) == nil)
    #expect(table.add(2, of: source(1)) == 1)
    #expect(table.identify(2, as: Sodium.sha256([1])) == nil)
    for id in UInt64(3)...4 { #expect(table.add(id, of: source(UInt32(id))) == nil) }
    #expect(table.add(5, of: source(5)) == 3)
    #expect(table.identify(4, as: Sodium.sha256([1])) == nil)
    #expect(table.identify(5, as: Sodium.sha256([1])) == 2, "the oldest of three")
  }

  @Test func thereIsOneCallToAnAddress() throws {
    var table = ConnectionTable(.init(strangers: 1, perStranger: 1, members: 9, perMember: 2))
    let seed = try #require(IPEndpoint("192.0.2.1:7946"))
    let member = Sodium.sha256([1])
    #expect(table.add(1, of: .called(seed, expected: nil)) == nil)
    #expect(table.add(2, of: .called(seed, expected: member)) == nil, "a call to a known peer")
    #expect(table.add(3, of: .called(seed, expected: nil)) == 1)
    #expect(table.add(4, of: source(1)) == nil)
    #expect(table.add(5, of: source(2)) == 4, "strangers displace no call")
    #expect(table.identify(3, as: member) == nil)
    #expect(table.add(6, of: .called(seed, expected: nil)) == nil)
  }

  @Test func membersThatComeBackAreNotDisplacedByStrangers() {
    var table = ConnectionTable(.init(strangers: 3, perStranger: 2, members: 9, perMember: 9))
    #expect(table.add(1, of: source(1)) == nil)
    #expect(table.identify(1, as: Sodium.sha256([1])) == nil)
    table.remove(1)
    #expect(table.add(2, of: source(1)) == nil, "in its handshake")
    for id in UInt64(3)...4 { #expect(table.add(id, of: source(UInt32(id))) == nil) }
    for id in UInt64(5)...50 {
      #expect(table.add(id, of: source(UInt32(id))) == id - 2, "the oldest of the others")
    }
    #expect(table.identify(2, as: Sodium.sha256([1])) == nil)
    #expect(table.count == 3)
  }

  @Test func fewAddressesOfMembersAreRemembered() {
    var table = ConnectionTable(.init(strangers: 2, perStranger: 2, members: 1, perMember: 1))
    let last = UInt32(ConnectionTable.memberSourceLimit + 1)
    for number in 1...last {
      _ = table.add(UInt64(number), of: source(number))
      _ = table.identify(UInt64(number), as: Sodium.sha256([1]))
    }
    #expect(table.add(10_001, of: source(2)) == nil)
    #expect(table.add(10_002, of: source(1)) == nil)
    #expect(table.add(10_003, of: source(last)) == 10_002, "the first was forgotten")
  }

  @Test func aSiteWithManyNetworksMakesRoomForOthers() throws {
    var table = ConnectionTable(.init(strangers: 4, perStranger: 2, members: 1, perMember: 1))
    let other = try #require(IPAddress("2001:db8:ffff::"))
    #expect(table.add(1, of: .stranger(other)) == nil)
    for id in UInt64(2)...20 {
      let network = try #require(IPAddress("2001:db8:1:\(id)::"))
      #expect(table.add(id, of: .stranger(network)) == (id > 4 ? id - 3 : nil))
    }
  }
}
