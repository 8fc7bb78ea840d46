import Testing

@testable import Fixtures
@testable import Host

@Suite(.adapter) struct CommandRunnerTests {
  @Test(arguments: [
    ("kill -KILL $$", "died by signal 9 (Killed)"),
    ("printf half >&2; kill -KILL $$", "died by signal 9 (Killed): half"),
    ("exit 3", "exit status 3"), ("printf why >&2; exit 3", "why"),
  ])
  func aFailureSaysHowTheChildEnded(script: String, reason: String) async {
    let error = await #expect(throws: CommandError.self) {
      try await CommandRunner.run("sh", ["-c", script])
    }
    #expect(error?.reason == reason)
  }
}
