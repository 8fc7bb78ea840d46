import Base
import Installer
import Testing

@Suite struct SliceSizeTests {
  private func first(_ nodes: [Int], taken: [String] = []) -> String {
    SliceSize.candidates(nodes: nodes, taken: taken.compactMap { IPPrefix($0) }).first
      .map { "\($0.cidr) \($0.maxClusters)" } ?? ""
  }

  @Test func theLargestClusterAndTheirNumberDecide() {
    #expect(first([3, 100]) == "10.113.0.0/16 16")
    #expect(first([3, 200]) == "10.112.0.0/15 16")
    #expect(first([1_000, 3]) == "10.112.0.0/12 16")
    #expect(first([5_000]) == "10.112.0.0/12 16")
    #expect(first(Array(repeating: 3, count: 20)) == "10.112.0.0/14 64")
  }

  @Test func aCrowdedNetworkGetsASmallerRange() {
    #expect(first([1_000], taken: ["10.128.0.0/9", "10.112.0.0/16"]) == "10.120.0.0/13 16")
    #expect(first([1_000], taken: ["10.0.0.0/8"]) == "")
  }
}
