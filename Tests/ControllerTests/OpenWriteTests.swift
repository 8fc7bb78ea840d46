import Controller
import Slices
import Testing

@Suite struct OpenWriteTests {
  /// The peer would write it as soon as its quota has room.
  @Test func aRefusedExportIsTakenBackWhenItsServiceGoes() throws {
    var world = try World()
    world.local.services = World.services(["192.168.9.1"])
    let refused = world.pass().exportWrites
    #expect(!refused.isEmpty && refused.allSatisfy { $0.value != nil })
    world.local.services = LocalServices()
    let writes = world.pass().exportWrites
    #expect(writes.map(\.path) == refused.map(\.path) && writes.allSatisfy { $0.value == nil })
    #expect(world.pass().exportWrites.isEmpty)
  }
}
