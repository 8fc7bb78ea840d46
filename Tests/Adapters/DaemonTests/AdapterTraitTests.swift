import Foundation
import Testing

@testable import Fixtures
@testable import KubernetesIO

@Suite(.adapter) struct AdapterTraitTests {
  @Test func everySuiteHasTheTrait() throws {
    let folder = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    var suites = 0
    for file in try FileManager.default.subpathsOfDirectory(atPath: folder.path)
    where file.hasSuffix("Tests.swift") {
      let bytes = Array(try Data(contentsOf: folder.appending(path: file)))
      let lines = bytes.split(separator: 0x0a).filter { $0.first != 0x20 }
        .map { String(decoding: $0, as: UTF8.self) }
      let declared = lines.count { $0.contains(/(struct|class) \w+Tests/) }
      let marked = lines.count { $0.contains(/^@Suite.*\.(adapter|blockingAdapter)/) }
      #expect(marked == declared, "\(file)")
      suites += declared
    }
    #expect(suites > 0)
  }

  @Test func aTestThatHangsFails() async throws {
    let test = try #require(Test.current)
    await withKnownIssue {
      try await AdapterTrait(seconds: 1).limited(test) { try await Task.sleep(for: .seconds(600)) }
    }
  }
}
