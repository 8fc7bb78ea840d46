import Base
import Rulesets
import Slices
import Standalone
import Testing

@Suite struct RuleLoaderTests {
  private func slice(_ name: String, sources: Int = 1) throws -> HostSlice {
    let cidr = try #require(IPPrefix("10.11.0.0/16"))
    let block = try #require(IPPrefix("10.11.0.0/24"))
    let address = try #require(IPAddress("10.11.0.1"))
    return HostSlice(
      slice: name, device: "st-\(name)", gatewayAddress: address, cidr: cidr, block: block,
      nodeAddress: address, sources: (0..<sources).map { IPAddress(v4: UInt32($0)) }, endpoints: [])
  }

  /// A kernel that refuses every script that speaks of a slice `bad` with two sources.
  private struct Kernel {
    var loaded: [String] = []
    var runs = 0

    /// Runs the loader's steps, and returns the failure that they end with.
    mutating func load(_ slices: [HostSlice], _ loader: inout RuleLoader) -> String? {
      var step = loader.begin(slices)
      while true {
        switch step {
        case .done(let failure): return failure
        case .check(let script): step = loader.advance(failure: run(script))
        case .load(let script):
          let failure = run(script)
          if failure == nil { loaded.append(script) }
          step = loader.advance(failure: failure)
        }
      }
    }

    private mutating func run(_ script: String) -> String? {
      runs += 1
      let isWhole = script.contains("src-bad") && script.contains("{ 0.0.0.0, 0.0.0.1 }")
      return isWhole || script.contains("src-bad { 0.0.0.1 }") ? "too bad" : nil
    }
  }

  @Test func oneBadSliceHoldsUpNobodyAndIsNotTriedAgain() throws {
    var kernel = Kernel()
    var loader = RuleLoader()
    let good = try [slice("blue"), slice("bad")]
    #expect(kernel.load(good, &loader) == nil)
    let next = try [slice("blue", sources: 3), slice("bad", sources: 2)]
    #expect(kernel.load(next, &loader) == nil)
    #expect(loader.refused.keys.sorted() == ["bad"])
    #expect(loader.refused["bad"]?.reason == "too bad")
    // The good one is in force as it should be, the bad one as it was.
    #expect(loader.inForce == ["blue": next[0], "bad": good[1]])
    #expect(kernel.loaded.last == HostSliceRules.script([next[0], good[1]]))
    let runs = kernel.runs
    #expect(kernel.load(next, &loader) == nil)
    #expect(kernel.runs == runs)
    #expect(kernel.load(good, &loader) == nil)
    #expect(loader.refused.isEmpty)
    #expect(kernel.loaded.last == "delete element inet starling src-blue { 0.0.0.1, 0.0.0.2 }\n")
    #expect(kernel.load([], &loader) == nil)
    #expect(kernel.loaded.last == HostSliceRules.removal)
  }

  @Test func aChangeOfAccessLeavesTheOtherTableAlone() throws {
    var (kernel, loader, blue) = try (Kernel(), RuleLoader(), slice("blue"))
    #expect(kernel.load([blue], &loader) == nil)
    for access in [AccessFilter(["enforced": true]), nil] {
      blue.access = access
      #expect(kernel.load([blue], &loader) == nil)
      #expect(kernel.loaded.last == HostSliceRules.tables([blue])[1].script)
      #expect(loader.inForce == ["blue": blue])
    }
    loader.forget()
    #expect(loader.begin([blue]) == .load(HostSliceRules.script([blue])))
  }

  @Test func anEditThatTheKernelRefusesIsFollowedByAllRules() throws {
    var (kernel, loader) = (Kernel(), RuleLoader())
    #expect(kernel.load([try slice("blue", sources: 2)], &loader) == nil)
    let next = try [slice("blue")]
    #expect(loader.begin(next) == .load("delete element inet starling src-blue { 0.0.0.1 }\n"))
    #expect(loader.advance(failure: "no such element") == .load(HostSliceRules.script(next)))
    #expect(loader.advance(failure: nil) == .done(failure: nil) && loader.lagging.isEmpty)
  }

  /// Returns a script's lines without elements, and each element after the name of its set.
  private func parts(of script: String) -> (rules: [Substring], elements: Set<String>) {
    var (rules, elements, name) = ([Substring](), Set<String>(), "")
    for line in script.split(separator: "\n") {
      let words = line.split(separator: " ")
      if ["set", "map"].contains(words[0]) { name = String(words[1]) }
      if words[0] == "elements" {
        elements.formUnion(items(words).map { "\(name) \($0)" })
      } else {
        rules.append(line)
      }
    }
    return (rules, elements)
  }

  private func items(_ words: [Substring]) -> [String] {
    words.drop { $0 != "{" }.dropFirst().dropLast().joined(separator: " ").split(separator: ",")
      .map { String($0.drop { $0 == " " }) }
  }

  /// Endpoints share real addresses, run on the host, and have ports of all kinds.
  @Test func editsLeadToTheRulesOfTheWholeScript() throws {
    var (rng, blue, edited) = (SeededGenerator(seed: 7), try slice("blue"), 0)
    let ports = [
      [ServicePort(port: 80)], [ServicePort(port: 80)], [ServicePort(port: 80, targetPort: 8080)],
      [],
      [ServicePort(port: 53, transport: .udp, targetPort: 5300)],
    ]
    for _ in 0..<400 {
      let old = blue
      let address = IPAddress(v4: 0x0a0b_0020 + .random(in: 0..<12, using: &rng))
      blue.endpoints.removeAll { $0.address == address }
      if Int.random(in: 0..<4, using: &rng) > 0 {
        blue.endpoints.append(
          ExportedEndpoint(
            slice: "blue", service: ServiceName(namespace: "shop", name: "web"), address: address,
            target: IPAddress(v4: 0xc0a8_0000 + .random(in: 0..<8, using: &rng)),
            ports: ports.randomElement(using: &rng) ?? [],
            hostname: Int.random(in: 0..<5, using: &rng) == 0 ? "h\(address.value % 256)" : ""))
      }
      blue.endpoints.sort { $0.address < $1.address }
      blue.sources = Set(blue.endpoints.map(\.target)).sorted()
      blue.findMembers(in: nil, withdrawn: []) { $0.value == 0xc0a8_0000 }
      let (former, table) = (HostSliceRules.tables([old])[0], HostSliceRules.tables([blue])[0])
      let (rules, before) = parts(of: former.script)
      var elements = before
      let wanted = parts(of: table.script)
      guard rules == wanted.rules else { continue }
      let edits = table.changes(from: former)?.script ?? ""
      for words in edits.split(separator: "\n").map({ $0.split(separator: " ") }) {
        try #require(words[1] == "element")
        for item in items(words).map({ "\(words[4]) \($0)" }) {
          let present = elements.first { $0 == item || $0.hasPrefix("\(item) : ") }
          #expect((present == nil) == (words[0] == "add"))
          if let present { elements.remove(present) } else { elements.insert(item) }
        }
      }
      #expect(elements == wanted.elements)
      edited += 1
    }
    #expect(edited > 200)
  }

  @Test func aFailureOfNoSliceIsReportedAndChangesNothing() throws {
    var loader = RuleLoader()
    let slices = try [slice("blue")]
    #expect(loader.begin(slices) == .load(HostSliceRules.script(slices)))
    #expect(loader.advance(failure: "not root") == .check(HostSliceRules.removal))
    #expect(loader.advance(failure: nil) == .check(HostSliceRules.script(slices)))
    #expect(loader.advance(failure: nil) == .done(failure: "not root"))
    #expect(loader.lagging == ["blue"])
    #expect(loader.refused.isEmpty && loader.inForce.isEmpty)
  }

  @Test func aBrokenNftIsNotTheFaultOfASlice() throws {
    var loader = RuleLoader()
    let slices = try [slice("blue")]
    _ = loader.begin(slices)
    _ = loader.advance(failure: "not found")
    #expect(loader.advance(failure: "not found") == .done(failure: "not found"))
    var kernel = Kernel()
    #expect(kernel.load(slices, &loader) == nil)
    #expect(loader.inForce == ["blue": slices[0]])
  }
}
