import Base
import Kubernetes
import Testing

/// A watch of objects that several teams write.
@Suite struct SharedWatchTests {
  private struct Watch {
    var machine: WatchMachine
    var now = Instant.zero
    var call: WatchMachine.Call = 0
    var requests = 0
    var changed: Set<String> = []

    init(limits: ObjectStore.Limits = .standard) {
      var configuration = WatchConfiguration(.services)
      (configuration.limits, configuration.home) = (limits, "home")
      machine = WatchMachine(configuration, seed: 1)
      handle(.start)
    }

    var keys: [String] { machine.store.keys.map { "\($0)" } }
    var objects: ClusterObjects {
      var out = ClusterObjects()
      out[.services] = machine.store
      return out
    }

    mutating func handle(_ input: WatchMachine.Input) {
      var effects: [WatchMachine.Effect] = []
      machine.handle(input, now: now, effects: &effects)
      for effect in effects {
        if case .send(let new, _, _) = effect { (call, requests) = (new, requests + 1) }
        if case .changed(let keys) = effect { changed.formUnion(keys.map { "\($0)" }) }
      }
    }

    mutating func list(_ items: [String]) {
      let body = #"{"metadata":{"resourceVersion":"5"},"items":[\#(items.joined(separator: ","))]}"#
      handle(.answered(call, APIResponse(status: 200, body: Array(body.utf8))))
      handle(.opened(call))
    }

    mutating func event(_ type: String, _ object: String) {
      handle(.received(call, Array(#"{"type":"\#(type)","object":\#(object)}\#n"#.utf8)))
    }

    mutating func retry() {
      now = machine.nextDeadline
      handle(.tick)
    }
  }

  private static func object(
    _ namespace: String, _ name: String, _ spec: String = "{}", labels: String = "{}"
  ) -> String {
    #"{"spec":\#(spec),"metadata":{"labels":\#(labels),"name":"\#(name)","namespace":"\#(namespace)","resourceVersion":"6"}}"#
  }

  enum Oddity: CaseIterable {
    case deep, large, manyValues

    var spec: String {
      switch self {
      case .deep:
        String(repeating: #"{"f:a":"#, count: 9_000) + "{}" + String(repeating: "}", count: 9_000)
      case .large: "\"" + String(repeating: #"\u003c"#, count: 1_500_000) + "\""
      case .manyValues: "[" + String(repeating: "1,", count: 1_100_000) + "1]"
      }
    }
  }

  @Test(arguments: Oddity.allCases) func anUnreadableObjectIsSetAsideAndTheRestGoesOn(
    oddity: Oddity
  ) {
    var watch = Watch()
    watch.list([
      Self.object("ads", "listed", oddity.spec), Self.object("ads", "plain"),
      Self.object("shop", "a"),
    ])
    watch.changed = []
    watch.event("MODIFIED", Self.object("ads", "plain", oddity.spec))
    watch.event("ADDED", Self.object("shop", "b"))
    #expect(watch.keys == ["shop/a", "shop/b"] && watch.changed == ["ads/plain", "shop/b"])
    #expect(watch.machine.store.unreadable["ads"]?.keys.sorted() == ["listed", "plain"])
    #expect(
      watch.requests == 2 && watch.objects.isCurrent
        && watch.objects.isComplete(.services, in: "ads"))
    let known = ["listed", "absent"].map {
      watch.objects.isKnown(ObjectID(.services, ObjectKey(namespace: "ads", name: $0)))
    }
    #expect(known == [false, true])

    watch.event("DELETED", Self.object("ads", "listed", oddity.spec))
    watch.event("MODIFIED", Self.object("ads", "plain"))
    #expect(watch.objects.gaps.isEmpty && watch.keys.contains("ads/plain"))
  }

  @Test(arguments: [
    ObjectStore.Limits(objects: 100, bytes: .max / 2), .init(objects: 10_000, bytes: 100_000),
  ])
  func theLargestNamespaceMakesRoom(limits: ObjectStore.Limits) {
    var watch = Watch(limits: limits)
    watch.list(
      (0..<500).map { Self.object("ads", "s\($0)") }
        + (0..<10).map { Self.object("shop", "s\($0)") })
    for number in 10..<20 { watch.event("ADDED", Self.object("shop", "s\(number)")) }
    #expect(
      watch.keys.count { $0.hasPrefix("shop/") } == 20 && watch.machine.store.overflowed == ["ads"])
    #expect(
      watch.machine.store.count <= limits.objects && watch.machine.store.bytes <= limits.bytes)
    #expect(
      watch.objects.isComplete(.services, in: "shop")
        && !watch.objects.isComplete(.services, in: "ads"))
  }

  @Test func manyUnreadableObjectsLeaveTheTypeCompleteForOthers() {
    var watch = Watch()
    watch.list((0..<20).map { Self.object("ads", "s\($0)", Oddity.deep.spec) })
    #expect(
      watch.objects.isComplete(.services, in: "shop")
        && !watch.objects.isComplete(.services, in: "ads"))
  }

  @Test func allTypesShareOneBudget() throws {
    let large = "\"" + String(repeating: "x", count: 10_000) + "\""
    var (first, second) = (Watch(), Watch())
    first.list((0..<5).map { Self.object("ads", "s\($0)", large) } + [Self.object("shop", "a")])
    second.list(
      (0..<4).map { Self.object("ads", "s\($0)", large) }
        + (0..<6).map { Self.object("shop", "s\($0)", large) })
    func excess(_ memory: Int) -> WatchBudget.Excess? {
      WatchBudget(memoryLimit: memory).excess(in: [
        .services: first.machine.store, .pods: second.machine.store,
      ])
    }
    let memory = 2 * (first.machine.store.bytes + second.machine.store.bytes)
    #expect(excess(memory) == nil)
    first.handle(.shed(try #require(excess(memory - 2))))
    #expect(
      first.machine.store.overflowed == ["ads"] && first.keys.count == 5
        && excess(memory - 2) == nil)
  }

  @Test func aFailureLastsUntilTheWatchWorks() {
    var watch = Watch()
    watch.list([])
    watch.now = watch.now + .seconds(60)
    let start = watch.now
    watch.handle(.ended(watch.call, .unreachable("reset")))
    for _ in 0..<6 {
      watch.retry()
      watch.handle(.answered(watch.call, CollectionServer.failure(500, "InternalError")))
      #expect(!watch.objects.isCurrent && watch.machine.store.failure?.since == start)
    }
    watch.retry()
    watch.list([])
    #expect(watch.objects.isCurrent)
  }

  @Test func onlyThePeersNamespaceSpeaksForOthers() {
    var watch = Watch()
    let labels = #"{"\#(ObjectNames.importNamespace)":"shop"}"#
    watch.list(["ads", "home"].map { Self.object($0, "db", labels: labels) })
    #expect(
      watch.machine.store.objects.map { $0.labels[ObjectNames.importNamespace] } == [nil, "shop"])
  }
}
