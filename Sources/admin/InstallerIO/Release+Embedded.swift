internal import API
internal import Base
internal import Host
package import Installer
internal import Manifests

extension Release {
  private static let embeddedOnce = Result { try read() }

  /// The manifests that are part of the program.
  package static func embedded() throws -> Release { try embeddedOnce.get() }

  private static func read() throws -> Release {
    var files: [String: [JSON]] = [:]
    for (name, bytes) in Manifests.files { files[name] = try documents(bytes, name) }
    let kustomization = try documents(Manifests.kustomization, "kustomization.yaml")
    return Release(
      version: StarlingVersion.current,
      objects: try ManifestSet(kustomization: kustomization[0], files: files).objects,
      serviceTypes: try markedServiceTypes(), registry: Manifests.registry)
  }

  /// The types of the Multi-Cluster Services API, with a mark: what was made here goes again.
  private static func markedServiceTypes() throws -> [InstallObject] {
    try Manifests.serviceTypes.flatMap { bytes in
      try documents(bytes, "mcs-api").compactMap { document in
        var document = document
        document["metadata"]?["labels"] = ["app.kubernetes.io/part-of": "starling"]
        return InstallObject(document)
      }
    }
  }

  private static func documents(_ bytes: [UInt8], _ name: String) throws -> [JSON] {
    let text = String(decoding: bytes, as: UTF8.self)
    return try YAMLDocument.parseAll(text, file: name, depthLimit: JSONLimits.depth).map {
      JSON($0.value)
    }
  }
}
