import Base
import Kubernetes
import Testing

@Suite struct RequestRetryTests {
  private let id = ObjectID(.configMaps, ObjectKey(namespace: "shop", name: "dns"))

  /// All pauses of a request that fails at once each time.
  private func pauses(
    of request: APIRequest? = nil, _ fail: (inout RequestRetry, Duration) -> Duration?
  ) -> [Duration] {
    var retry = RequestRetry(request ?? .get(id), seed: 1)
    var out: [Duration] = []
    while out.count < 100, let pause = fail(&retry, out.reduce(.zero, +)) { out.append(pause) }
    return out
  }

  @Test(arguments: [429, 500, 502, 503, 504]) func aBusyServerIsAskedAgain(status: Int) {
    let all = pauses { $0.pause(after: APIResponse(status: status), elapsed: $1) }
    #expect(all.count == RequestRetry.repeatLimit)
    #expect(all[0] < all[4] && all.allSatisfy { $0 <= .seconds(2) })
  }

  @Test(arguments: [200, 400, 401, 403, 404, 409, 422, 501]) func otherAnswersStand(status: Int) {
    let all = pauses { $0.pause(after: APIResponse(status: status), elapsed: $1) }
    #expect(all.isEmpty)
  }

  @Test(arguments: [(7, 10), (50, 2), (300, 0)])
  func retryAfterHoldsWithinTheTimeLimit(seconds: Int, repeats: Int) {
    let response = APIResponse(status: 429, retryAfter: "\(seconds)")
    let all = pauses { $0.pause(after: response, elapsed: $1) }
    #expect(all.count == repeats && all.allSatisfy { $0 >= .seconds(seconds) })
  }

  @Test(arguments: [false, true]) func onlyAServerThatWasReachedIsAwaited(wasReached: Bool) {
    let failures: [TransportFailure] = [
      .timedOut, .unreachable("reset"), .untrusted("CA"), .noCredentials("none"), .tooLarge,
    ]
    let counts = failures.map { failure in
      pauses { $0.pause(after: failure, elapsed: $1, wasReached: wasReached) }.count
    }
    let expected = wasReached ? [2, 10, 0, 0, 0] : [0, 0, 0, 0, 0]
    #expect(counts == expected)
  }

  @Test func aGeneratedNameIsNeverCreatedTwice() {
    let body: JSON = ["metadata": ["generateName": "probe-"]]
    func repeats(after status: Int, _ query: [(name: String, value: String)] = []) -> Bool {
      let request = APIRequest(.post, path: "/pods", query: query, body: body)
      return !pauses(of: request) { $0.pause(after: APIResponse(status: status), elapsed: $1) }
        .isEmpty
    }
    #expect(!repeats(after: 504))
    #expect(repeats(after: 429))
    #expect(repeats(after: 504, [("dryRun", "All")]))
  }

  @Test func aConflictAfterALostAnswerIsComparedWithTheObject() {
    let patch: JSON = [
      "metadata": ["resourceVersion": "1"], "old": .null, "servers": [["name": "a"]],
    ]
    var retry = RequestRetry(.mergePatch(id, patch), seed: 1)
    let conflict = APIResponse(status: 409)
    _ = retry.pause(after: APIResponse(status: 429), elapsed: .zero)
    #expect(retry.check(after: conflict) == nil)
    _ = retry.pause(after: .timedOut, elapsed: .zero, wasReached: true)
    #expect(retry.check(after: conflict) == APIRequest.get(id))
    let stored: [JSON] = [
      ["metadata": ["resourceVersion": "2"], "servers": [["name": "a", "policy": "Random"]]],
      ["servers": [["name": "b"]]], ["servers": [["name": "a"], ["name": "b"]]],
      ["old": "x", "servers": [["name": "a"]]],
    ]
    let verdicts = stored.map { retry.isWritten(in: APIResponse(status: 200, body: $0.bytes)) }
    #expect(verdicts == [true, false, false, false])
  }
}
