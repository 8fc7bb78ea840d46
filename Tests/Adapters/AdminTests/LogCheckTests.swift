import Base
import Replication
import Slices
import Synchronization
import Testing

@testable import API
@testable import Admin
@testable import Fixtures
@testable import Identity

@Suite(.adapter) struct LogCheckTests {
  private func signed() throws -> Changeset {
    let world = try AdminWorld()
    var builder = try world.builder()
    return try builder.changeset(
      writes: [
        RegisterWrite(path: "slice/blue", value: ["cidr": "10.11.0.0/16"]),
        RegisterWrite(path: "slice/red", value: Value.null),
      ],
      grant: Grant(subject: world.key.publicKey, capabilities: [.admit]),
      floors: [Floor(grant: world.genesis.id, time: .max, keep: [])], message: "why",
      after: world.snapshot)
  }

  @Test func anEntrySaysWhatItsAuthorSigned() throws {
    let made = try signed()
    let honest = APIChangeset(
      made, state: .void, reason: "revoked", receivedAt: .now, bytes: made.body.count)
    #expect(LogCheck.matches(honest, made))
    let stranger = SigningKey().publicKey
    let lies: [(inout APIChangeset) -> Void] = [
      { $0.message = "another story" }, { $0.scope = .slice("blue") },
      { $0.at = APITime(milliseconds: 0) }, { $0.endorsedBy = [stranger] },
      { $0.writes[0].value = "10.12.0.0/16" }, { $0.writes[0].deletes = true },
      { $0.grant?.capabilities = [.read] }, { $0.grant?.subject = stranger },
      { $0.grant?.delegationDepth = 1 }, { $0.grant = nil },
      { $0.floors = [] }, { $0.floors[0].keep = [made.id] },
      { $0.rootKeys = [stranger] }, { $0.rootThreshold = 1 },
    ]
    for (index, lie) in lies.enumerated() {
      var entry = honest
      lie(&entry)
      #expect(!LogCheck.matches(entry, made), "lie \(index)")
    }
  }

  @Test func nothingIsDecidedByAListThatNobodySigned() async throws {
    let made = try signed()
    let honest = APIChangeset(made, state: .counting, bytes: made.body.count)
    var lie = honest
    lie.message = "another story"
    let lies = [honest, lie]
    try await APIServerFixture.with { server in
      try await PeerClient.with(
        .unix(path: server.socket), authorities: nil, signer: nil
      ) { client in
        // The peer does not show the bytes.
        await #expect(throws: AdminError.self) {
          try await LogCheck.require([honest], with: client)
        }
        server.peer.held.withLock { $0 = made }
        try await LogCheck.require([honest], with: client)
        let error = await #expect(throws: AdminError.self) {
          try await LogCheck.require(lies, with: client)
        }
        #expect(error?.message.contains("did not sign") == true)
      }
    }
  }
}
