internal import Base
internal import Foundation
internal import Host
package import Kubernetes
internal import POSIX

/// Finds out how the API server is reached: a kubeconfig where one is named, else the pod's own
/// ServiceAccount.
package enum AccessLoader {
  /// Bytes of a token, a certificate or a key.
  static let fileLimit = 1 << 20

  /// - Parameters:
  ///   - kubeconfig: paths separated by colons, as in `KUBECONFIG`; empty: in the cluster.
  ///   - context: empty: the current one.
  package static func load(
    kubeconfig: String, context: String, environment: [String: String]
  ) throws -> ClusterAccess {
    guard !kubeconfig.isEmpty else {
      let folder = ClusterAccess.serviceAccount
      let namespace = try? TextInput.read("\(folder)/namespace", limit: fileLimit)
        .trimmingCharacters(in: .whitespacesAndNewlines)
      return try ClusterAccess.inCluster(
        environment: environment, namespace: namespace, folder: folder)
    }
    let (merged, documents) = try read(kubeconfig)
    do throws(AccessError) {
      return try merged.access(context: context)
    } catch {
      if let located = locate(error, in: documents) { throw located }
      throw error
    }
  }

  package static func contextNames(in kubeconfig: String) throws -> [String] {
    try read(kubeconfig).merged.contextNames
  }

  private static func read(_ kubeconfig: String) throws -> (
    merged: Kubeconfig, documents: [YAMLDocument]
  ) {
    let paths = kubeconfig.split(separator: ":").map { String($0) }
    // kubectl passes over the files of a list that do not exist.
    let present = paths.filter { Files.exists($0) }
    var merged = Kubeconfig()
    var documents: [YAMLDocument] = []
    for path in present.isEmpty ? paths : present {
      let document = try YAMLDocument.read(path)
      documents.append(document)
      let folder = URL(filePath: path).deletingLastPathComponent().path
      do throws(AccessError) {
        try merged.merge(document.value, folder: folder)
      } catch {
        throw document.error(error.parts.path, error.parts.reason)
      }
    }
    return (merged, documents)
  }

  /// Returns the access of a command that a person runs. Only that one follows `HTTPS_PROXY`, which a Pod often has for
  /// other destinations than its API server.
  package static func loadAttended(
    kubeconfig: String, context: String, environment: [String: String]
  ) throws -> ClusterAccess {
    var access = try load(kubeconfig: kubeconfig, context: context, environment: environment)
    access.isAttended = true
    if access.proxy == nil, !kubeconfig.isEmpty {
      let server = try ServerAddress(access)
      access.proxy = try APIProxy.of(host: server.host, port: server.port, in: environment)
    }
    return access
  }

  /// Finds the file and the line of an error whose path names an entry: `users[admin].token`.
  private static func locate(_ error: AccessError, in documents: [YAMLDocument]) -> LocatedError? {
    let (path, reason) = error.parts
    for document in documents {
      for member in ["cluster", "user", "context"] {
        for (index, item) in (document.value["\(member)s"]?.list ?? []).enumerated() {
          let entry = "\(member)s[\(item["name"]?.string ?? "")]"
          guard path.hasPrefix(entry) else { continue }
          let line = document.line(
            of: "\(member)s[\(index)].\(member)\(path.dropFirst(entry.count))")
          return LocatedError(file: document.file, line: line, field: path, reason: reason)
        }
      }
    }
    return nil
  }

  /// Certificates or a key in PEM, as UTF-8.
  static func pem(_ material: ClusterAccess.Material) throws(TransportFailure) -> [UInt8] {
    let content: [UInt8]
    switch material {
    case .bytes(let given): content = given
    case .file(let path): content = try bytes(path)
    }
    // Remarks around the blocks may be in any encoding. The reader of PEM judges the rest.
    return (try? TextInput.decode(content, file: "")).map { Array($0.utf8) } ?? content
  }

  static func text(_ path: String) throws(TransportFailure) -> String {
    do throws(LocatedError) {
      return try TextInput.read(path, limit: fileLimit)
    } catch {
      throw .noCredentials("\(error)")
    }
  }

  private static func bytes(_ path: String) throws(TransportFailure) -> [UInt8] {
    do throws(LocatedError) {
      return try TextInput.bytes(path, limit: fileLimit)
    } catch {
      throw .noCredentials("\(error)")
    }
  }
}

extension AccessError {
  fileprivate var parts: (path: String, reason: String) {
    switch self {
    case .invalid(let path, let reason), .refused(let path, let reason): (path, reason)
    case .notInCluster: ("", description)
    }
  }
}
