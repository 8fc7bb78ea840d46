import Foundation
import NodeHost
import Testing

@testable import Fixtures

@Suite(.adapter) struct CommandTests {
  /// The event loop's sockets are not closed on exec: a child that hangs would keep their ports in use.
  @Test func aCommandGetsNoFilesOfItsParent() throws {
    let socket = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    defer { close(socket) }
    let files = String(decoding: try Command.run(["ls", "-l", "/proc/self/fd"]), as: UTF8.self)
    #expect(files.contains("0 -> "))
    #expect(!files.contains("socket:"), "\(files)")
  }
}
