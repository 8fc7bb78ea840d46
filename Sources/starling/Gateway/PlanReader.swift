import Foundation
import TunnelIO

/// Reads the plan, and refuses one that others can read.
enum PlanReader {
  static func read(_ path: String) throws -> (file: GatewayPlanFile, digest: String) {
    let bytes = try bytes(path, limit: GatewayPlanFile.limit)
    do {
      return (try GatewayPlanFile(json: bytes), GatewayPlanFile.digest(of: bytes))
    } catch {
      throw GatewayError.refused("\(path): \(error)")
    }
  }

  static func bytes(_ path: String, limit: Int) throws -> [UInt8] {
    let attributes = try FileManager.default.attributesOfItem(atPath: path)
    let mode = (attributes[.posixPermissions] as? NSNumber)?.intValue ?? 0
    guard mode & 0o077 == 0 else {
      throw GatewayError.refused(
        "\(path): other users can read or write this file, which contains private keys; run: chmod 600 \(path)"
      )
    }
    guard (attributes[.size] as? NSNumber)?.intValue ?? 0 <= limit else {
      throw GatewayError.refused("\(path): the file is larger than \(limit) bytes")
    }
    return Array(try Data(contentsOf: URL(fileURLWithPath: path)))
  }
}
