import Foundation
import Testing

/// Cores do no IO. `Tests/imports.py` compares each target's imports with the manifest.
@Suite struct LayeringTests {
  private static let cores: Set<String> = [
    "Base", "Connections", "Controller", "Diagnosis", "Installer", "Kubernetes", "Membership",
    "Migration",
    "Naming", "Netlink", "NodeObjects", "Nodes", "Operator", "Peer", "Planning", "Replication",
    "Rulesets", "SetReconciliation", "Slices", "Standalone", "Tunnel",
  ]

  private struct Source {
    var target: String
    var path: String
    var lines: [Substring]

    var imports: Set<String> {
      Set(lines.compactMap { LayeringTests.importedModule(String($0)) })
    }
  }

  private static let root = URL(filePath: #filePath).resolvingSymlinksInPath()
    .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()

  private static func sources(_ folder: String) throws -> [Source] {
    let base = root.appending(path: folder)
    let names = try FileManager.default.subpathsOfDirectory(atPath: base.path)
    return try names.sorted().filter { $0.hasSuffix(".swift") }.map { name in
      let text = try String(contentsOf: base.appending(path: name), encoding: .utf8)
      return Source(
        target: String(name.split(separator: "/")[1]), path: "\(folder)/\(name)",
        lines: text.split(separator: "\n", omittingEmptySubsequences: false))
    }
  }

  /// `Base` of `public import struct Base.Value`; `nil` for any other line.
  static func importedModule(_ line: String) -> String? {
    var words = line.split(separator: " ").drop { word in
      word.hasPrefix("@")
        || ["public", "package", "internal", "fileprivate", "private"].contains(word)
    }
    guard words.popFirst() == "import" else { return nil }
    if words.count > 1,
      ["struct", "class", "enum", "protocol", "func", "var"].contains(words.first)
    {
      words = words.dropFirst()
    }
    return words.first.map { String($0.prefix { $0 != "." }) }
  }

  @Test func importLinesAreRead() {
    #expect(Self.importedModule("import Base") == "Base")
    #expect(Self.importedModule("public import struct Base.Value  // why") == "Base")
    #expect(Self.importedModule("@preconcurrency internal import NIOCore") == "NIOCore")
    #expect(Self.importedModule("let import = 1") == nil)
    #expect(Self.importedModule("// import Base") == nil)
  }

  /// Neither Foundation nor any other outside library: no clock, no files, no sockets.
  @Test func coresImportOnlyCores() throws {
    let sources = try Self.sources("Sources").filter { Self.cores.contains($0.target) }
    #expect(Set(sources.map(\.target)) == Self.cores)
    for source in sources {
      let surplus = source.imports.subtracting(Self.cores).sorted()
      #expect(surplus.isEmpty, "\(source.path) may not import \(surplus.joined(separator: ", "))")
    }
  }
}
