internal import Admin
internal import Base
internal import Host
internal import Installer
internal import InstallerIO
internal import Kubernetes
internal import POSIX
internal import Replication
internal import Slices
internal import Wire

/// The files of `starling cluster bootstrap`: a directory for each cluster, and the signed changes of all runs.
struct BootstrapDirectory: Sendable {
  let path: String
  /// The changesets of earlier runs.
  let signed: [Changeset]
  /// The clusters of earlier runs, the first one first.
  let clusters: [String]

  var record: String { Self.record(in: path) }
  private static func record(in path: String) -> String { "\(path)/signed-changes.txt" }

  init(_ path: String) throws {
    let record = Self.record(in: path)
    self.path = path
    signed =
      Files.exists(record)
      ? try SignedChangesetFile.read(try TextFile.read(record), file: record) : []
    var seen: Set<String> = []
    clusters = signed.flatMap(\.writes).compactMap { write -> String? in
      if case .cluster(let name) = SlicePath(write.path), seen.insert(name).inserted {
        name
      } else {
        nil
      }
    }
  }

  /// The CIDR that the first run gave the slice.
  var cidr: IPPrefix? {
    signed.flatMap(\.writes).lazy.compactMap { $0.value?["cidr"]?.string.flatMap { IPPrefix($0) } }
      .first
  }

  func file(_ name: String, of cluster: String) -> String { "\(path)/\(cluster)/\(name).yaml" }
  func has(_ name: String, of cluster: String) -> Bool { Files.exists(file(name, of: cluster)) }

  /// Returns a cluster's values, with the user's edits.
  func values(of cluster: String) -> Value? {
    let path = file("values", of: cluster)
    return (try? YAMLDocument.parse(try TextFile.read(path), file: path))?.value
  }

  func address(of cluster: String) -> String? {
    values(of: cluster)?["peer"]?["options"]?["STARLING_ADVERTISE"]?.string?.split(separator: ",")
      .first.map(String.init)
  }

  /// Writes a cluster's Secret, and its other files unless they exist.
  func write(_ cluster: String, values: JSON, tokens: [JoinToken]) throws {
    let text = tokens.map(\.text).joined(separator: "\n")
    let secret: JSON = [
      "apiVersion": "v1", "kind": "Secret", "type": "Opaque",
      "metadata": ["name": "starling-join", "namespace": .string(ClusterSurvey.namespace)],
      "data": ["token": .string(Base64.encode(text.utf8))],
    ]
    let namespace = try Release.embedded().objects.first { $0.type == .namespaces }
    try Files.makeDirectory("\(path)/\(cluster)")
    for (path, text) in [
      ("\(path)/\(cluster)/.gitignore", "/secret.yaml\n"),
      (file("namespace", of: cluster), namespace?.object.json.yaml ?? ""),
      (file("values", of: cluster), values.yaml),
    ] where !Files.exists(path) {
      try Files.replace(path, with: Array(text.utf8), mode: 0o644)
    }
    try Files.replace(file("secret", of: cluster), with: Array(secret.yaml.utf8), mode: 0o600)
  }
}
