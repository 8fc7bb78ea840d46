import NIOCore
import NIOEmbedded
import Testing

@testable import Daemon
@testable import Fixtures

@Suite(.adapter) struct WatchdogTests {
  @Test func aLoopThatRunsNothingHangs() {
    let (watchdog, loop) = (Watchdog(), EmbeddedEventLoop())
    for _ in 0...Watchdog.loopTicks { watchdog.tick(probing: loop) }
    #expect(watchdog.problem == nil)
    watchdog.tick(probing: loop)
    #expect(watchdog.problem == "an event loop hangs")
    loop.run()
    #expect(watchdog.problem == nil)
  }

  @Test func slowWorkWithoutABreakIsHealthyAndEndlessWorkIsNot() {
    let (watchdog, loop) = (Watchdog(), EmbeddedEventLoop())
    func wait(_ ticks: Int) {
      for _ in 0..<ticks {
        watchdog.tick(probing: loop)
        loop.run()
      }
    }
    for _ in 0..<5 {
      let work = watchdog.begin("planning")
      wait(Watchdog.workTicks)
      #expect(watchdog.problem == nil)
      watchdog.end(work)
    }
    let work = watchdog.begin("planning")
    wait(Watchdog.workTicks + 1)
    #expect(watchdog.problem == "planning hangs")
    watchdog.end(work)
    #expect(watchdog.problem == nil)
  }
}
