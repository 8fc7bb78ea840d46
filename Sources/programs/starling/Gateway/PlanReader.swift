import Base
import Host
internal import POSIX
internal import Tunnel
import TunnelIO

/// Reads the plan, and refuses one that others can read.
enum PlanReader {
  static func read(_ path: String) throws -> (file: GatewayPlanFile, digest: String) {
    let bytes = try bytes(path, limit: GatewayPlanFile.limit)
    let text = try TextInput.decode(bytes, file: path)
    do {
      return (try GatewayPlanFile(json: Array(text.utf8)), GatewayPlanFile.digest(of: bytes))
    } catch {
      throw GatewayError.refused("\(path): \(error)")
    }
  }

  static func bytes(_ path: String, limit: Int) throws -> [UInt8] {
    let content: Files.Content
    do throws(SystemError) {
      content = try Files.read(path, limit: limit)
    } catch {
      throw GatewayError.refused(
        error.isTooLong
          ? "\(path): the file is larger than \(limit) bytes"
          : "\(path): cannot read the file: \(error.reason)")
    }
    guard content.isRegular else { throw GatewayError.refused("\(path): not a regular file") }
    guard !content.isExposed else {
      throw GatewayError.refused(
        "\(path): other users can read or write this file, which contains private keys; run: chmod 600 \(path.shellWord)"
      )
    }
    return content.bytes
  }
}
