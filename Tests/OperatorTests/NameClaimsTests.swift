import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// Cluster `b` exports `web`, and someone in `a` wants that name.
@Suite struct NameClaimsTests {
  private static let settings = ["ordinaryNames", "clusterLocal"]
  private var world: MCSWorld

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    world.export("web", in: "b")
    world.wait(1_000_000)
  }

  private mutating func use(_ setting: String) {
    if setting == "clusterLocal" { world.set(.dns, to: ["clusterLocal": true]) }
    world.settle()
    #expect(world.hasService("web"))
  }

  private mutating func expectFree(
    for span: UInt64, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    world.wait(span - 1)
    #expect(
      !world.hasService("web") && world.warnings(about: "web") == [], sourceLocation: sourceLocation
    )
    #expect(world.planners["a"]?.recheckAfter == .milliseconds(1), sourceLocation: sourceLocation)
    world.wait(1)
    #expect(world.hasService("web"), sourceLocation: sourceLocation)
  }

  private mutating func restorePod(_ name: String) {
    world.put(.pods, "shop", name, labels: [Restores.label: "nightly"], in: "a")
  }

  @Test(arguments: settings) mutating func anExportFreesTheNameAfterTimeForAnApply(setting: String)
  {
    use(setting)
    world.put(.serviceExports, "shop", "web", in: "a")
    world.wait(NameClaims.noticeMilliseconds - 1)
    #expect(world.hasService("web"))
    world.wait(1)
    #expect(!world.hasService("web") && world.borrowedSlices("web").isEmpty)
    world.restart("a")
    world.wait(1_000_000)
    #expect(!world.hasService("web"))
    world.remove(.serviceExports, "web", in: "a")
    world.settle()
    #expect(world.hasService("web"))
  }

  @Test(arguments: settings, [false, true])
  mutating func aDeletionFreesTheName(setting: String, wasOwn: Bool) {
    use(setting)
    if wasOwn { world.service("web", in: "a") }
    world.settle()
    world.remove(.services, "web", in: "a")
    expectFree(for: NameClaims.pauseMilliseconds)
  }

  @Test(arguments: settings, [false, true])
  mutating func onlyTheDeletionOfAUsersServiceOutlastsTheImport(setting: String, wasOwn: Bool) {
    use(setting)
    if wasOwn { world.service("web", in: "a") }
    world.remove(.serviceExports, "web", in: "b")
    world.settle()
    if wasOwn { world.remove(.services, "web", in: "a") }
    let end = world.milliseconds + NameClaims.pauseMilliseconds
    world.wait(10_000)
    #expect(!world.hasService("web"))
    world.export("web", in: "b")
    world.settle()
    if wasOwn { expectFree(for: end - world.milliseconds) }
    #expect(world.hasService("web"))
  }

  @Test mutating func aStandInThatAnEarlierReleaseMadeBesideAnExportStays() throws {
    world.put(.serviceExports, "shop", "web", in: "a")
    let later = CivilDate.rfc3339(world.milliseconds + 60_000)
    try world.edit("web") { $0["metadata"]?["creationTimestamp"] = .string(later) }
    world.wait(1_000_000)
    #expect(world.hasService("web"))
  }

  @Test mutating func aPeerThatMissedTheDeletionWaitsToo() {
    world.remove(.services, "web", in: "a")
    world.restart("a")
    expectFree(for: NameClaims.pauseMilliseconds)
  }

  @Test mutating func aNewNamespaceWaitsOnlyForOlderExports() {
    world.remove(.namespaces, "shop", namespace: "", in: "a")
    world.settle()
    world.put(.namespaces, "", "shop", in: "a")
    world.export("later", in: "b")
    world.wait(NewNamespaces.milliseconds - 1000)
    #expect(world.hasService("later"))
    expectFree(for: NameClaims.pauseMilliseconds - NewNamespaces.milliseconds)
  }

  @Test mutating func aRestoreFreesTheNameUntilItsPodsStopComing() {
    restorePod("first")
    world.wait(100_000)
    #expect(!world.hasService("web"))
    restorePod("second")
    world.restart("a")
    expectFree(for: Restores.milliseconds)
  }

  @Test mutating func aRestoreTakesNoNameFromRunningPods() {
    world.put(.pods, "shop", "client", in: "a")
    world.wait(1000)
    restorePod("first")
    world.settleAndRestart()
    #expect(world.hasService("web"))
  }

  @Test(arguments: settings) mutating func theLabelFreesOneName(setting: String) {
    world.export("other", in: "b")
    use(setting)
    world.wish("false", for: "web")
    world.restart("a")
    world.wait(1_000_000)
    #expect(!world.hasService("web") && world.hasService("other"))
    world.wish("no", for: "web")
    #expect(world.hasService("web") && world.warnings(about: "web") == ["InvalidLabel"])
  }

  @Test mutating func aNameThatIsAskedForDoesNotWait() {
    world.wish("true", for: "web")
    world.put(.serviceExports, "shop", "web", in: "a")
    world.remove(.services, "web", in: "a")
    world.settle()
    #expect(world.hasService("web"))
  }
}
