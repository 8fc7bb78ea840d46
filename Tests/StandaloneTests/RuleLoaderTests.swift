import Base
import Slices
import Standalone
import Testing

@Suite struct RuleLoaderTests {
  private func slice(_ name: String, sources: Int = 1) throws -> NodeSlice {
    let cidr = try #require(IPPrefix("10.11.0.0/16"))
    let block = try #require(IPPrefix("10.11.0.0/24"))
    let address = try #require(IPAddress("10.11.0.1"))
    return NodeSlice(
      slice: name, device: "st-\(name)", gatewayAddress: address, cidr: cidr, block: block,
      nodeAddress: address, sources: (0..<sources).map { IPAddress(v4: UInt32($0)) }, endpoints: [])
  }

  /// A kernel that refuses every script that speaks of a slice `bad` with two sources.
  private struct Kernel {
    var loaded: [String] = []
    var runs = 0

    /// Runs the loader's steps, and returns the failure that they end with.
    mutating func load(_ slices: [NodeSlice], _ loader: inout RuleLoader) -> String? {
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
      return script.contains("src-bad") && script.contains("{ 0.0.0.0, 0.0.0.1 }") ? "too bad" : nil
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
    #expect(kernel.loaded.last == NodeRules.script([next[0], good[1]]))
    let runs = kernel.runs
    #expect(kernel.load(next, &loader) == nil)
    #expect(kernel.runs == runs)
    #expect(kernel.load(good, &loader) == nil)
    #expect(loader.refused.isEmpty)
    #expect(kernel.loaded.last == NodeRules.script(good))
    #expect(kernel.load([], &loader) == nil)
    #expect(kernel.loaded.last == NodeRules.removal)
  }

  @Test func aChangeOfAccessLeavesTheOtherTableAlone() throws {
    var (kernel, loader, blue) = try (Kernel(), RuleLoader(), slice("blue"))
    #expect(kernel.load([blue], &loader) == nil)
    for access in [AccessFilter(["enforced": true]), nil] {
      blue.access = access
      #expect(kernel.load([blue], &loader) == nil)
      #expect(kernel.loaded.last == NodeRules.accessScript([blue]))
      #expect(loader.inForce == ["blue": blue])
    }
    loader.forget()
    #expect(loader.begin([blue]) == .load(NodeRules.script([blue])))
  }

  @Test func aFailureOfNoSliceIsReportedAndChangesNothing() throws {
    var loader = RuleLoader()
    let slices = try [slice("blue")]
    #expect(loader.begin(slices) == .load(NodeRules.script(slices)))
    #expect(loader.advance(failure: "not root") == .check(NodeRules.removal))
    #expect(loader.advance(failure: nil) == .check(NodeRules.script(slices)))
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
