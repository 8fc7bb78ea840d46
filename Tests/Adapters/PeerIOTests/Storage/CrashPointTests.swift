import Base
import Foundation
import GRDB
import Peer
import Replication
import Testing

@testable import Fixtures
@testable import PeerIO

/// Real changes on a real store, and the files as they are when the machine stops in the middle.
@Suite("Crash points", .serialized, .adapter)
struct CrashPointTests {
  /// Set STARLING_CRASH_POINTS=2000 before a release.
  static let points =
    ProcessInfo.processInfo.environment["STARLING_CRASH_POINTS"].flatMap { Int($0) } ?? 200

  private let directory = TemporaryDirectory(in: "/dev/shm")

  @Test("no accepted change is lost, wherever the process or the machine stops")
  func nothingAcceptedIsLost() async throws {
    let disk = try #require(RecordedDisk(directory.path))
    let lone = try await LoneEngine(directory.path)
    // Often enough that many points lie in the middle of one.
    try lone.store.read { try $0.execute(sql: "PRAGMA wal_autocheckpoint = 40") }
    try await write(0..<25, with: lone, disk)
    let full = disk.events.count
    try lone.store.limitPages(to: 1)
    try await write(25..<30, with: lone, disk)
    try lone.store.limitPages(to: 1_000_000)
    #expect(await eventually { await lone.engine.storageProblem() == nil })
    let writable = disk.events.count
    try await write(30..<60, with: lone, disk)
    let events = disk.events
    lone.store.close()

    var rng = SeededGenerator(seed: 15)
    // Each moment gives three points. Many lie where the disk was full.
    let moments = Set(
      (0..<Self.points / 3 + 1).map { number in
        let range = number.isMultiple(of: 4) ? full..<max(writable, full + 1) : 0..<events.count
        return Int.random(in: range, using: &rng)
      })
    var image = DiskImage()
    var accepted: [String: UInt64] = [:]
    var problems: [String] = []
    var checked = 0
    for (moment, event) in events.enumerated() {
      image.apply(event)
      if case .acknowledged(let path, let version) = event {
        accepted[path] = max(version, accepted[path] ?? 0)
      }
      guard moments.contains(moment) else { continue }
      for share in [0, 0.5, 1] {
        checked += 1
        let files = image.contents(share: share, &rng)
        problems += try lost(accepted, in: files, lone.engine.identity.genesis)
          .map { "event \(moment), \(share) of what was not synced: \($0)" }
      }
    }
    #expect(problems.prefix(5).isEmpty)
    #expect(accepted.count > 100)
    print("\(checked) crash points, \(accepted.count) registers, \(problems.count) losses")
  }

  /// Four clients at once; half of the changes replace an earlier one.
  private func write(
    _ rounds: Range<Int>, with lone: LoneEngine, _ disk: RecordedDisk
  ) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      for client in 0..<4 {
        group.addTask {
          for round in rounds {
            let path =
              round.isMultiple(of: 2) ? "slice/s\(client)" : "slice/s\(client)/r\(round)"
            let version = round.isMultiple(of: 2) ? UInt64(round / 2 + 1) : 1
            let change = try lone.change(path, version, bytes: round * 97 % 4_000)
            let verdict = try? await lone.submit([change]).first
            if verdict?.outcome == .accepted {
              disk.record(.acknowledged(path: path, version: version))
            }
          }
        }
      }
      try await group.waitForAll()
    }
  }

  /// What a peer that starts from these files does not know.
  private func lost(
    _ accepted: [String: UInt64], in files: [String: [UInt8]], _ genesis: Genesis
  ) throws -> [String] {
    let copy = TemporaryDirectory(in: "/dev/shm")
    for (name, bytes) in files { try Data(bytes).write(to: URL(filePath: copy.file(name))) }
    try FileManager.default.copyItem(
      atPath: directory.file("store.key"), toPath: copy.file("store.key"))
    let state = try LoneEngine.state(in: copy.path, genesis: genesis)
    return accepted.compactMap { path, version in
      let known = state.register(path)?.effective.counter ?? 0
      return known < version ? "\(path) has version \(known), \(version) was accepted" : nil
    }
  }
}
