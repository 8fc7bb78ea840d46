import Base
import Logging
import POSIX
import Slices
import Standalone
import Testing

@testable import Daemon
@testable import Fixtures
@testable import PeerIO

@Suite("Exports that commands have set", .adapter)
struct CommandedServicesTests {
  let directory = TemporaryDirectory()
  let other = TemporaryDirectory()

  private func open(_ store: ChangesetStore) throws -> CommandedServices {
    try CommandedServices(
      store: store, logger: Logger(label: "exports") { _ in SwiftLogNoOpLogHandler() })
  }

  private func export(_ name: String, to commanded: CommandedServices) throws {
    let entry: Value = [
      "namespace": "shop", "name": .string(name), "ports": [["port": 80]],
      "endpoints": [["address": "127.0.0.1"]], "export": ["slice": "blue"],
    ]
    try commanded.apply(.export(entry), file: LocalServices())
  }

  @Test func aBackupHasWhatAFullStoreRefused() throws {
    let store = try ChangesetStore(directory: directory.path)
    let commanded = try open(store)
    try store.limitPages(to: 1)
    for number in 0..<60 { try export("web-\(number)", to: commanded) }
    try #require(!commanded.uncopiedValues.isEmpty)

    let backup = directory.file("backup.db")
    try store.backup(to: backup, values: commanded.uncopiedValues)
    try ChangesetStore.restore(from: backup, to: other.path, wallMilliseconds: 1)
    #expect(try open(ChangesetStore(directory: other.path)).services == commanded.services)
  }

  @Test func noDamagedFileIsOverwritten() throws {
    let store = try ChangesetStore(directory: directory.path)
    let path = directory.file(DataFiles.commandedServices)
    let texts = ["damaged": Array("{\"services".utf8), "damaged-2": Array("{\"host".utf8)]
    for (reason, text) in texts.sorted(by: { $0.key < $1.key }) {
      try Files.replace(path, with: text)
      try export(reason, to: open(store))
    }
    for (reason, text) in texts { #expect(try Files.read("\(path).\(reason)").bytes == text) }
    #expect(try open(store).services.services.map(\.service.name) == ["damaged", "damaged-2"])
  }
}
