internal import Base
public import Slices

/// The manifests and exports that replace another system's objects, and the differences between them.
public struct Conversion: Sendable {
  /// The outcome for one object or one field of it.
  public struct Note: Hashable, Sendable, CustomStringConvertible {
    public enum Kind: String, Hashable, Sendable {
      /// It says something else here.
      case changed
      /// Nothing here does that.
      case dropped
      /// It cannot be taken over as it is.
      case refused
    }

    public var kind: Kind
    /// `SliceConfig/red spec.vpnConfig.cipher`.
    public var subject: String
    public var message: String

    public var description: String { "\(kind.rawValue): \(subject): \(message)" }
  }

  /// A service to export: a `ServiceExport` of the MCS API in that cluster.
  public struct Export: Hashable, Sendable {
    public var cluster: String
    public var service: ServiceName
    public var slice: String
    public var aliases: [String] = []
    public var affinity: EndpointAffinity?
  }

  /// The imported manifests, in the order of the documents.
  public internal(set) var manifests: [SliceManifest] = []
  public internal(set) var exports: [Export] = []
  public internal(set) var notes: [Note] = []

  /// Returns the first 10,000 objects, with the items of lists.
  static func objects(_ documents: [Value]) -> ArraySlice<Value> {
    documents.flatMap {
      $0["kind"]?.string?.hasSuffix("List") == true ? $0["items"]?.list ?? [] : [$0]
    }.prefix(10_000)
  }

  static func name(_ object: Value) -> String { object["metadata"]?["name"]?.string ?? "" }

  static func subject(_ object: Value) -> String {
    "\(object["kind"]?.string ?? "?")/\(name(object))"
  }

  mutating func note(_ kind: Note.Kind, _ subject: String, _ message: String) {
    notes.append(Note(kind: kind, subject: subject, message: message))
  }

  mutating func addSlice(_ name: String, _ spec: [String: Value], _ subject: String) {
    let document: Value = [
      "apiVersion": .string(Manifest.apiVersion), "kind": .string(SliceManifest.kind),
      "metadata": ["name": .string(name)], "spec": .map(fields: spec),
    ]
    do throws(ManifestError) {
      manifests.append(try SliceManifest(document))
    } catch {
      for problem in error.errors { note(.refused, subject, problem.description) }
    }
  }

  /// Reports every field that `known` lacks, so that fields of later releases are not lost in silence either.
  ///
  /// - Parameter known: a map like `value`, whose entries apply to each item of a list; `true` covers all below it.
  mutating func noteUnknown(_ value: Value?, _ known: Value, _ path: String) {
    guard let value, known != true else { return }
    for item in value.list ?? [] { noteUnknown(item, known, path) }
    for field in value.fields ?? [] {
      if let below = known[field.name] {
        noteUnknown(field.value, below, "\(path).\(field.name)")
      } else {
        note(.dropped, "\(path).\(field.name)", "the import does not convert this field")
      }
    }
  }
}
