internal import Base
internal import Host
internal import POSIX
public import Slices

/// Manifests from the files that `-f` names, every error with its file and line.
public struct ManifestFile: Sendable {
  public var file: String
  public var manifest: SliceManifest
  /// The state that it was read from, where `get` or `edit` wrote it: `# base: 3f2a91c04b7e`.
  public var base: String?
  /// Why its base comments cannot be used. They are only comments until `--if-unchanged` needs them.
  private var baseProblem: String?

  public init(file: String, manifest: SliceManifest, base: String? = nil) {
    self.file = file
    self.manifest = manifest
    self.base = base
  }

  private init(file: String, manifest: SliceManifest, comments: [BaseComments.Comment]) {
    self.init(file: file, manifest: manifest)
    guard let first = comments.first else { return }
    if let wrong = comments.first(where: { !Self.isBase($0.text) }) {
      baseProblem =
        "\(file):\(wrong.line): the base of slice \(manifest.name) is not \(Self.baseRule)"
    } else if let other = comments.first(where: { $0.text != first.text }) {
      baseProblem =
        "\(file):\(other.line): slice \(manifest.name) has another base in line \(first.line)"
    } else {
      base = first.text
    }
  }

  static let baseMark = "# base: "
  public static let baseRule = "1 to 64 of 0-9 and a-f"
  /// Limit of the errors of one file that are listed.
  private static let problemLimit = 100

  /// Whether the text is a digest or its first digits.
  public static func isBase(_ text: String) -> Bool {
    (1...64).contains(text.utf8.count) && text.allSatisfy { $0.isASCII && $0.isHexDigit }
  }

  /// The base for `--if-unchanged`; `nil` if the document has none. Fails if it has one that cannot be used.
  public func checkedBase() throws(AdminError) -> String? {
    guard let baseProblem else { return base }
    throw .usage(
      "\(baseProblem)",
      fix: "Nothing was sent. Keep the one `# base:` line that `starling get -o yaml` wrote.")
  }

  /// Reads all files before anything is done with one.
  public static func read(_ paths: [String]) throws(AdminError) -> [ManifestFile] {
    guard !paths.isEmpty else { throw .usage("no manifest given", fix: "Use -f FILE.") }
    var out: [ManifestFile] = []
    let expanded = paths.flatMap { path in
      let names = ((try? Files.names(in: path)) ?? []).filter { name in
        !name.hasPrefix(".")
          && [".yaml", ".yml", ".json"].contains(where: name.lowercased().hasSuffix)
      }
      return names.isEmpty ? [path] : names.map { "\(path)/\($0)" }
    }
    for path in expanded {
      guard !Files.exists("\(path)/.") else {
        throw .usage("\(path): the directory has no .yaml, .yml or .json file")
      }
      out += try parse(try TextFile.read(path), file: path == "-" ? "standard input" : path)
    }
    var files: [String: String] = [:]
    for entry in out {
      if let other = files.updateValue(entry.file, forKey: entry.manifest.name) {
        throw .usage("\(entry.file): slice \(entry.manifest.name) is already in \(other)")
      }
    }
    return out
  }

  public static func parse(_ text: String, file: String) throws(AdminError) -> [ManifestFile] {
    let documents: [YAMLDocument]
    do throws(LocatedError) {
      documents = try YAMLDocument.parseAll(text, file: file).flatMap(\.objects)
    } catch {
      throw .usage("\(error)")
    }
    guard !documents.isEmpty else { throw .usage("\(file): no manifest found") }
    var slices: [SliceManifest] = []
    var problems: [String] = []
    for document in documents {
      guard problems.count < problemLimit else {
        problems.append("\(file): the remaining documents were not checked")
        break
      }
      if document.value["kind"]?.string == SignedChangesetFile.kind {
        throw .usage(
          "\(file): this is a signed changeset, not a manifest",
          fix: "Send it: starling push \(file.shellWord)")
      }
      do throws(ManifestError) {
        switch try Manifest(document.value) {
        case .slice(let slice): slices.append(slice)
        }
      } catch {
        problems += located(error, in: document)
      }
    }
    guard problems.isEmpty else {
      throw .usage(
        "\(lines: problems.joined(separator: "\n"))", fix: "Nothing was sent.")
    }
    let bases = BaseComments(text, starts: documents.map { $0.line(of: "") ?? 1 })
    return zip(slices, bases.comments).map { ManifestFile(file: file, manifest: $0, comments: $1) }
  }

  static func located(_ error: ManifestError, in document: YAMLDocument) -> [String] {
    error.errors.map { document.error($0.path, $0.reason, allowed: $0.allowed).description }
  }

  /// Writes a manifest as `get -o yaml` and `edit` show it.
  public static func text(_ manifest: SliceManifest, base: String?) -> String {
    (base.map { "\(baseMark)\($0)\n" } ?? "")
      + JSON(manifest.document(withDefaults: false)).yaml
  }
}
