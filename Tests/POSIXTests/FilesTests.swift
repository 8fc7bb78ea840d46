import Glibc
import POSIX
import Testing

@Suite final class FilesTests {
  private let directory: String

  init() throws {
    var template = Array("/tmp/starling-files-XXXXXX".utf8CString)
    directory = try template.withUnsafeMutableBufferPointer { buffer in
      String(cString: try #require(buffer.baseAddress.flatMap { mkdtemp($0) }))
    }
  }

  deinit {
    for name in (try? Files.names(in: directory)) ?? [] { Glibc.remove("\(directory)/\(name)") }
    rmdir(directory)
  }

  @Test(arguments: [0, 1, 4095, 4096, 4097, 100_000])
  func readsUpToItsLimit(size: Int) throws {
    let path = "\(directory)/file"
    let bytes = (0..<size).map { UInt8(truncatingIfNeeded: $0) }
    try Files.replace(path, with: bytes)
    #expect(try Files.read(path, limit: size).bytes == bytes)
    // Without a stated size, as from a pipe.
    let file = try Descriptor(reading: path)
    let read = try Files.read(file.number, limit: size, path)
    #expect(read == bytes)
    try Files.replace(path, with: bytes + [0])
    #expect(throws: SystemError("cannot read \(path)", EFBIG)) { try Files.read(path, limit: size) }
  }

  @Test func doesNotCutAFileThatStatesNoSize() throws {
    #expect(try Files.read("/proc/self/status").bytes.count > 16)
    let error = #expect(throws: SystemError.self) { try Files.read("/proc/self/status", limit: 16) }
    #expect(error?.isTooLong == true)
  }

  @Test func doesNotWaitForAPipe() throws {
    let path = "\(directory)/pipe"
    #expect(mkfifo(path, 0o600) == 0)
    #expect(try !Files.read(path).isRegular)
  }

  @Test func aFailedReplacementLeavesNothing() throws {
    try Files.makeDirectory("\(directory)/taken")
    #expect(throws: SystemError.self) { try Files.replace("\(self.directory)/taken", with: [1]) }
    #expect(try Files.names(in: directory) == ["taken"])
  }

  @Test func theOnlyWriterFollowsNoLinkInPlaceOfItsTemporaryFile() throws {
    let (path, other) = ("\(directory)/file", "\(directory)/other")
    try Files.replace(other, with: [1])
    #expect(symlink(other, "\(path).new") == 0)
    try Files.replace(path, with: [2], isOnlyWriter: true)
    #expect(try Files.read(other).bytes == [1])
    #expect(try Files.names(in: directory) == ["file", "other"])
  }

  @Test func protectsAnExposedFile() throws {
    let path = "\(directory)/key"
    try Files.replace(path, with: [1])
    #expect(try Files.protect(path) == nil)
    #expect(chmod(path, 0o640) == 0)
    let exposed = FileStamp(path)
    #expect(try Files.protect(path) == 0o640)
    #expect(FileStamp(path)?.mode == 0o600 && FileStamp(path) != exposed)
  }
}
