internal import Base
public import Console
internal import Host
internal import Kubernetes
internal import Migration
internal import Slices

extension AdminSession {
  /// A system that `starling import` reads.
  public enum ImportSource: Sendable {
    case kubeSlice, cilium
    case submariner(slice: String, cidr: String)
  }

  /// Reads another system's objects from files; writes manifests, or exports, and notes.
  public func convert(
    _ source: ImportSource, _ paths: [String], exports: Bool, cluster: String? = nil, isStrict: Bool
  ) throws(AdminError) {
    guard !paths.isEmpty else { throw .usage("no file given", fix: "Use -f FILE.") }
    var documents: [Value] = []
    for path in paths {
      let text = try TextFile.read(path)
      do throws(LocatedError) {
        documents += try YAMLDocument.parseAll(
          text, file: path == "-" ? "standard input" : path
        ).map(\.value)
      } catch {
        throw .usage("\(error)")
      }
    }
    let found =
      switch source {
      case .kubeSlice: Conversion(kubeSlice: documents)
      case .cilium: Conversion(cilium: documents)
      case .submariner(let slice, let cidr):
        Conversion(submariner: documents, slice: slice, cidr: cidr)
      }
    let text = exports ? Self.text(found.exports, cluster: cluster) : Self.text(found.manifests)
    print("\(lines: text)")
    for item in found.notes { note("\(item)") }
    let refused = found.notes.count { $0.kind == .refused }
    note(
      "\(found.manifests.count) slices, \(found.exports.count) exports, \(refused) refused, "
        + "\(found.notes.count - refused) notes")
    if isStrict, refused > 0 {
      throw AdminError(.failed, "\(refused) objects cannot be converted")
    }
  }

  private static func text(_ manifests: [SliceManifest]) -> String {
    manifests.map { ManifestFile.text($0, base: nil) }.joined(separator: "---\n")
  }

  /// - Parameter cluster: exports of others are left out; `nil`: all, with their cluster as a comment.
  private static func text(_ exports: [Conversion.Export], cluster: String?) -> String {
    exports.filter { cluster == nil || $0.cluster.isEmpty || $0.cluster == cluster }.map { export in
      let annotations = [
        ObjectNames.aliases: export.aliases.joined(separator: ","),
        ObjectNames.affinity: export.affinity?.rawValue ?? "",
      ].filter { !$0.value.isEmpty }
      var object = KubernetesObject(
        .serviceExports, ObjectKey(namespace: export.service.namespace, name: export.service.name))
      if !annotations.isEmpty { object.json["metadata"]?["annotations"] = .texts(annotations) }
      let place =
        export.slice.printable() + (export.cluster.isEmpty ? "" : ", cluster \(export.cluster)")
      return (place.isEmpty ? "" : "# slice \(place)\n") + object.json.yaml
    }.joined(separator: "---\n")
  }
}
