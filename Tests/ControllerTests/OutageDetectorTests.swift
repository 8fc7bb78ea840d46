import Controller
import Testing

@Suite struct OutageDetectorTests {
  @Test func onlyTheSecondFailedCheckInARowIsAnOutage() {
    var detector = OutageDetector()
    let results = [false, true, false, false].map {
      detector.check(isConnected: $0, isPublished: false)
    }
    #expect(results == [nil, nil, nil, true])
  }

  @Test func aNewProcessKeepsAPublishedOutageUntilItConnects() {
    var detector = OutageDetector()
    let results = [false, false, true].map { detector.check(isConnected: $0, isPublished: true) }
    #expect(results == [nil, nil, false])
  }
}
