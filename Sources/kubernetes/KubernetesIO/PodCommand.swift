internal import Base
package import Kubernetes
internal import NIOCore

/// How a command in a container ended.
package struct PodCommandResult: Hashable, Sendable {
  package var exitCode: Int
  package var output: [UInt8]
  package var errors: String
}

extension PodConnector {
  /// Of all output of one command.
  static let outputLimit = 16 << 20

  /// Runs a command in a container and waits for its end. A command cannot be repeated, so a busy server has all of
  /// `timeout` to accept the connection.
  ///
  /// - Parameter input: for its standard input, which then ends.
  package func run(
    _ command: [String], in pod: ObjectKey, container: String, input: [UInt8]? = nil,
    timeout: Duration = .seconds(30)
  ) async throws -> PodCommandResult {
    var query: [(name: String, value: String)] = command.map { ("command", $0) }
    query += [("container", container), ("stdout", "true"), ("stderr", "true")]
    if input != nil { query.append(("stdin", "true")) }
    let target = APIRequest(
      .get, path: APIPath.object(ObjectID(.pods, pod), subresource: "exec"), query: query
    ).target
    return try await withDeadline(timeout) {
      // The fifth version is the first in which standard input can end.
      let stream = try await open(
        target, subprotocol: "v5.channel.k8s.io", patience: TimeAmount(timeout))
      return try await stream.channel.executeThenClose { inbound, outbound in
        if let input {
          for start in stride(from: 0, to: input.count, by: 32 << 10) {
            let piece = input[start..<min(input.count, start + 32 << 10)]
            try await outbound.write(ByteBuffer(bytes: [ExecChannel.input] + piece))
          }
          try await outbound.write(ByteBuffer(bytes: [ExecChannel.close, ExecChannel.input]))
        }
        var reader = ExecOutput()
        for try await message in inbound {
          if let result = try reader.read(message.readableBytesView) { return result }
        }
        throw TransportFailure.unreachable("the connection ended before the command did")
      }
    }
  }
}

/// Numbers of `v5.channel.k8s.io`.
private enum ExecChannel {
  static let input: UInt8 = 0
  static let output: UInt8 = 1
  static let errors: UInt8 = 2
  static let status: UInt8 = 3
  static let close: UInt8 = 255
}

/// Collects what a command prints until the server says how it ended.
struct ExecOutput {
  private var output: [UInt8] = []
  private var errors: [UInt8] = []

  mutating func read(_ message: some Collection<UInt8>) throws -> PodCommandResult? {
    guard let channel = message.first else { return nil }
    let rest = message.dropFirst()
    guard output.count + errors.count + rest.count <= PodConnector.outputLimit else {
      throw TransportFailure.tooLarge
    }
    switch channel {
    case ExecChannel.output: output += rest
    case ExecChannel.errors: errors += rest
    case ExecChannel.status: return try end(Array(rest))
    default: break
    }
    return nil
  }

  private func end(_ bytes: [UInt8]) throws -> PodCommandResult {
    let status = (try? JSON(parsing: bytes)) ?? .null
    let text = String(decoding: errors, as: UTF8.self)
    if status["status"] == "Success" {
      return PodCommandResult(exitCode: 0, output: output, errors: text)
    }
    let causes = status.at("details", "causes")?.array ?? []
    let code = causes.first { $0["reason"] == "ExitCode" }?["message"]?.string.flatMap { Int($0) }
    guard let code else { throw APIFailure(code: 500, status: status) }
    return PodCommandResult(exitCode: code, output: output, errors: text)
  }
}
