internal import Base
internal import Glibc
internal import Identity
internal import POSIX

/// A client of ssh-agent. Each call blocks, on a connection of its own.
///
/// The protocol is RFC 9987; numbers, limits and behaviour here follow OpenSSH's authfd.h and ssh-agent.c.
struct SSHAgent: Sendable {
  private enum Message: UInt8 {
    case requestIdentities = 11
    case identities = 12
    case signRequest = 13
    case signResponse = 14
  }

  /// `agent_failed` in authfd.c.
  private static let failures: Set<UInt8> = [5, 28, 30, 102]
  /// `MAX_AGENT_REPLY_LEN` in authfd.c.
  private static let maximumBytes = 256 << 10

  private let path: String
  private let timeout: Duration

  /// - Parameter timeout: for the list of keys. A signature may take five times as long, because a person may have
  ///   to confirm it.
  init(environment: [String: String], timeout: Duration) throws(AdminError) {
    guard let path = environment["SSH_AUTH_SOCK"], !path.isEmpty else {
      throw AdminError(
        .failed, "the key is an SSH key, but SSH_AUTH_SOCK is not set",
        fix: "Start an agent and load the key: eval $(ssh-agent); ssh-add")
    }
    (self.path, self.timeout) = (path, timeout)
  }

  /// Finds a loaded key.
  func signer(for fingerprint: String) throws(AdminError) -> SSHAgentSigner {
    let keys = try keys()
    guard let key = keys.first(where: { $0.fingerprint == fingerprint }) else {
      // A locked agent answers with an empty list (`process_message`).
      throw keys.isEmpty
        ? AdminError(
          .failed, "ssh-agent is locked or has no keys; \(fingerprint) is needed",
          fix: "Unlock it with `ssh-add -X`, or load the key with `ssh-add`.")
        : AdminError(
          .failed, "the key \(fingerprint) is not loaded in ssh-agent",
          fix: "Load it with `ssh-add FILE`; `ssh-add -l` lists the loaded keys.")
    }
    return SSHAgentSigner(agent: self, key: key, publicKey: try key.publicKey(from: fingerprint))
  }

  private func keys() throws(AdminError) -> [SSHPublicKey] {
    guard var answer = try ask(.requestIdentities, [], for: .identities, within: timeout) else {
      throw problem("refused to list its keys")
    }
    guard let count = answer.number() else { throw malformed }
    var keys: [SSHPublicKey] = []
    for _ in 0..<count {
      // The second string is a comment.
      guard let blob = answer.string(), answer.string() != nil else { throw malformed }
      keys.append(SSHPublicKey(blob: blob))
    }
    return keys
  }

  fileprivate func sign(_ message: [UInt8], with key: SSHPublicKey) throws(AdminError) -> Signature
  {
    let request = SSHWire.string(key.blob) + SSHWire.string(message) + SSHWire.number(0)
    guard var answer = try ask(.signRequest, request, for: .signResponse, within: timeout * 5)
    else {
      // The agent gives no reason; these are those of `process_sign_request2`, and the limits of cards are from
      // OpenSC/OpenSC#2300 and Nitrokey/opcard-rs#173.
      throw AdminError(
        .failed, "ssh-agent refused to sign with \(key.fingerprint)",
        fix: "Confirm the request if the key was loaded with `ssh-add -c`. "
          + "A key that was loaded with `ssh-add -h` signs only SSH logins. "
          + "A smart card may sign no more than 256 or 1,024 bytes, and this request has \(message.count)."
      )
    }
    var content = SSHWire(answer.string() ?? [])
    guard content.string() == Array(SSHPublicKey.ed25519.utf8),
      let signature = content.string().flatMap({ Signature($0) })
    else { throw malformed }
    return signature
  }

  // MARK: - The socket

  /// Returns the answer after its type; `nil` if the agent refuses.
  private func ask(
    _ type: Message, _ body: [UInt8], for expected: Message, within limit: Duration
  ) throws(AdminError) -> SSHWire? {
    let deadline = ContinuousClock.now + limit
    let socket = try connect()
    var unsent = SSHWire.string([type.rawValue] + body)[...]
    while !unsent.isEmpty {
      let count = try transfer(socket.number, POLLOUT, deadline) {
        unsent.withUnsafeBytes {
          send(socket.number, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
        }
      }
      unsent = unsent.dropFirst(count)
    }
    var head = SSHWire(try receive(4, socket.number, deadline))
    guard let length = head.number(), length > 0 else { throw malformed }
    guard length <= Self.maximumBytes else {
      throw problem("announced an answer of \(length) bytes; the limit is \(Self.maximumBytes)")
    }
    let answer = try receive(length, socket.number, deadline)
    if Self.failures.contains(answer[0]) { return nil }
    guard answer[0] == expected.rawValue else { throw malformed }
    return SSHWire(Array(answer.dropFirst()))
  }

  private func connect() throws(AdminError) -> Descriptor {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    guard path.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else {
      throw unreachable(SystemError(code: ENAMETOOLONG))
    }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
    let file = socket(
      AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
    guard file >= 0 else { throw unreachable(.last) }
    let socket = Descriptor(file)
    let status = withUnsafePointer(to: address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        Glibc.connect(file, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
    guard status == 0 else { throw unreachable(.last) }
    return socket
  }

  private func receive(
    _ count: Int, _ socket: Int32, _ deadline: ContinuousClock.Instant
  ) throws(AdminError) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    var filled = 0
    while filled < count {
      let start = filled
      filled += try transfer(socket, POLLIN, deadline) {
        bytes[start...].withUnsafeMutableBytes { recv(socket, $0.baseAddress, $0.count, 0) }
      }
    }
    return bytes
  }

  /// Waits until `call` has moved some bytes, and returns their number.
  private func transfer(
    _ socket: Int32, _ event: Int32, _ deadline: ContinuousClock.Instant, _ call: () -> Int
  ) throws(AdminError) -> Int {
    while true {
      let count = call()
      if count > 0 { return count }
      guard count < 0, errno == EAGAIN || errno == EINTR else {
        throw problem("closed the connection")
      }
      let left = deadline - ContinuousClock.now
      guard left > .zero else {
        throw AdminError(
          .failed, "ssh-agent at \(path) did not answer in time",
          fix: "Check whether it waits for a confirmation. --request-timeout gives it more time.")
      }
      var wanted = pollfd(fd: socket, events: Int16(event), revents: 0)
      poll(&wanted, 1, Int32(clamping: left.nanoseconds / 1_000_000 + 1))
    }
  }

  private var malformed: AdminError { problem("sent a malformed answer") }

  private func unreachable(_ error: SystemError) -> AdminError {
    problem("cannot be reached: \(error.reason)")
  }

  fileprivate func problem(_ what: String) -> AdminError {
    AdminError(
      .failed, "ssh-agent at \(path) \(what)", fix: "Check SSH_AUTH_SOCK with `ssh-add -l`.")
  }
}

/// An Ed25519 key in ssh-agent.
///
/// The agent signs the bytes as they are, so their beginning has to keep the protocols apart. Ours begin with
/// `starling/` or `"@method"`. A login begins with the length of a session ID (`parse_userauth_request` in
/// ssh-agent.c), and either text read as a length exceeds 500 MB. Git's signatures begin with `SSHSIG`
/// (PROTOCOL.sshsig).
struct SSHAgentSigner: AdminSigner {
  fileprivate let agent: SSHAgent
  fileprivate let key: SSHPublicKey
  let publicKey: PublicKey

  func signature(of message: [UInt8]) throws(AdminError) -> Signature {
    let signature = try agent.sign(message, with: key)
    guard Sodium.verify(signature, message, by: publicKey) else {
      throw agent.problem("returned an invalid signature for \(key.fingerprint)")
    }
    return signature
  }
}
