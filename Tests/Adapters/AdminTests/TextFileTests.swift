import Glibc
import POSIX
import Testing

@testable import Admin
@testable import Fixtures
@testable import Host
@testable import PeerIO

@Suite(.adapter) struct TextFileTests {
  private let directory = TemporaryDirectory()

  @Test func aLinkStaysALink() throws {
    let (file, link) = (directory.file("file"), directory.file("link"))
    try TextFile.write([1], to: file)
    #expect(symlink(file, link) == 0)
    #expect(throws: AdminError.self) { try TextFile.write([2], to: link) }
    try TextFile.write([2], to: link, replacing: true)
    #expect(try TextFile.readBytes(file) == [2])
    try TextFile.write([3], to: directory.file("new"), replacing: true)
    #expect(try TextFile.readBytes(directory.file("new")) == [3])
  }

  /// As root, `--out /dev/null` must not put a file in its place.
  @Test func whatIsNoFileIsWrittenInto() throws {
    let pipe = directory.file("pipe")
    #expect(mkfifo(pipe, 0o600) == 0)
    let reader = open(pipe, O_RDONLY | O_NONBLOCK)
    defer { close(reader) }
    try TextFile.write([1, 2, 3], to: pipe, replacing: true)
    var bytes = [UInt8](repeating: 0, count: 8)
    let count = read(reader, &bytes, bytes.count)
    #expect(count == 3)
    #expect(directory.names == ["pipe"])
  }

  @Test func anErrorSaysWhatFailed() {
    let path = directory.file("no/file")
    let error = #expect(throws: SystemError.self) { try Files.replace(path, with: [1]) }
    #expect(error?.description == "cannot write \(path): No such file or directory")
    #expect(StorageError(SystemError(code: ENOSPC), at: path) == .diskFull)
  }
}
