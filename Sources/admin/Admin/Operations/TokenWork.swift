public import API
public import Base
internal import Identity
internal import Replication
internal import Slices
public import Wire

/// A token, as `-o json` shows it. Field names are stable.
public struct TokenReport: Codable, Hashable, Sendable {
  /// The token; left out if it was written to a file.
  public var token: String?
  public var cluster: String
  /// The ID of the token's grant; left out of a token without a secret, as is the expiry.
  public var grant: Digest?
  public var notAfter: APITime?
  public var seeds: [String]
  public var clusterSet: Digest
  /// Both tokens of `--peers 2`, unless they were written to a file. The first is `token`.
  public var tokens: [String]?
  /// The IDs of both grants of `--peers 2`, if the tokens have any.
  public var grants: [Digest]?
}

extension AdminSession {
  /// Makes a token with the peer if one can be reached, else with the context file.
  public func makeToken(_ request: TokenRequest) async throws -> MadeToken {
    try request.check()
    try preview(request)
    guard try reachablePeer() != nil else {
      noteRelease(for: request)
      return try makeTokenOffline(request)
    }
    do {
      return try await withPeer { client in
        let members = (try? await client.get("/v1/members", as: [APIMember].self)) ?? []
        let made = try await makeToken(request, with: client)
        if members.contains(where: { $0.version == "0.1.0" }) { noteRelease(for: request) }
        let present = members.filter { $0.cluster == request.cluster }.map(\.state.rawValue)
        if !present.isEmpty, !request.isForSecondPeer {
          note(
            "warning: \(request.cluster) already has a peer (\(present.joined(separator: ", "))), and "
              + "this token adds another one. A rebuilt cluster gets no tunnels that way: use "
              + "`starling replace \(request.cluster)`")
        }
        return made
      }
    } catch let error as AdminError where error.status == .unreachable {
      guard try genesis() != nil else { throw error }
      note("\(error.message); the token does not contain it")
      noteRelease(for: request)
      return try makeTokenOffline(request)
    }
  }

  func preview(_ request: TokenRequest) throws(AdminError) {
    let end = request.replacesPeers ? ["remove the peers of \(request.cluster)"] : []
    try preview(end + ["admit cluster \(request.cluster), and create its join token"]) {
      let register: Value = [
        "path": .string(SlicePath.cluster(request.cluster).text),
        "value": try request.admission(over: nil),
      ]
      return [
        [
          "grant": ["capabilities": [.string("enrol:\(request.cluster)")]],
          "writes": [JSON(register)],
        ]
      ]
    }
  }

  /// For a ClusterSet that has, or may have, peers of release 0.1.0.
  private func noteRelease(for request: TokenRequest) {
    guard !request.isForSecondPeer else { return }
    note("the peer needs release \(JoinWork.firstRelease) or later: 0.1.0 calls this token invalid")
  }

  /// Makes one token for each of a cluster's peers.
  public func makeTokens(_ request: TokenRequest, peers: Int) async throws -> [MadeToken] {
    var request = request
    var made: [MadeToken] = []
    for index in 0..<peers {
      request.isForSecondPeer = index > 0
      made.append(try await makeToken(request))
    }
    return made
  }

  /// Prints the tokens of one cluster or writes them to a file, one on each line.
  public func hand(
    out all: [MadeToken], to file: String?, _ format: OutputFormat
  ) throws(AdminError) {
    guard let made = all.first else { return }
    let texts = all.map(\.token.text)
    let text = texts.joined(separator: "\n")
    if let file { try TextFile.write(Array((text + "\n").utf8), to: file) }
    if all.count == 1 { noteUse(of: made) } else { noteUse(ofBoth: all) }
    guard format.isStructured else {
      if let file {
        let end = made.notAfter.map { ", valid until \($0)" } ?? ""
        let noun = all.count == 1 ? "token" : "tokens"
        note("\(noun) for \(made.token.cluster) written to \(file)\(end)")
      } else {
        print("\(lines: text)\n")
      }
      return
    }
    var report = TokenReport(
      token: file == nil ? texts[0] : nil, cluster: made.token.cluster,
      grant: made.notAfter.map { _ in made.token.grant }, notAfter: made.notAfter,
      seeds: made.token.seeds, clusterSet: made.token.genesis.id)
    if all.count > 1 {
      report.tokens = file == nil ? texts : nil
      report.grants = made.notAfter.map { _ in all.map(\.token.grant) }
    }
    print("\(lines: try format.text(report))")
  }

  private func noteUse(of made: MadeToken) {
    if !made.token.reservedKey.isEmpty {
      note(
        "this token is a secret. It becomes valid when `apply` or `token create` admits the first "
          + "peer; after `starling admit`, admit this one too: starling admit \(made.token.cluster)"
      )
    } else if made.notAfter == nil {
      note(
        "this token holds no secret: start the peer with it, then admit the peer: "
          + "starling admit \(made.token.cluster)")
    }
  }

  private func noteUse(ofBoth all: [MadeToken]) {
    note("in Kubernetes, give both lines to the first peer: it starts the second one")
    guard all[0].notAfter == nil else { return }
    let admit = "starling admit \(all[0].token.cluster) KEY"
    guard !all[1].token.reservedKey.isEmpty else {
      return note("these tokens hold no secret: admit each peer by its key: \(admit)")
    }
    note("the second token is a secret. Admit the first peer, which lets the second in: \(admit)")
  }

  /// Returns the enrolments under a token that is named by the first digits of its grant.
  ///
  /// - Throws: `AdminError` if the grant is not a join token, is void or has no enrolments.
  public func enrolments(under text: String, _ client: PeerClient) async throws -> Enrolments {
    let grants = try await client.get("/v1/grants", as: APIGrants.self).grants
    let found = try GrantLookup.find(text, in: grants).filter { $0.tokenCluster != nil }
    guard let grant = found.first, found.count == 1,
      let enrolments = Enrolments(under: grant.id, in: grants)
    else {
      throw AdminError.usage(
        "\(text) is not a join token", fix: "`starling get grants` shows enrol:<cluster>.")
    }
    guard grant.state != .void else {
      throw AdminError(.failed, "the token \(grant.id.short) is already void: \(grant.detail)")
    }
    guard !enrolments.enrolled.isEmpty else {
      throw AdminError(
        .failed, "no peer has enrolled with this token yet",
        fix: "To end it unused: starling revoke \(grant.id.short)")
    }
    return enrolments
  }

  /// Shows what enrolled, and seals the token by the one that is kept.
  public func seal(
    _ enrolments: Enrolments, keeping keep: String?, isConfirmed: Bool, _ client: PeerClient
  ) async throws {
    for grant in enrolments.enrolled {
      guard let key = grant.subject else { continue }
      note(
        "enrolled: \(grant.id.short)  key \(key.short)  "
          + "fingerprint \(key.fingerprint)  \(Age.text(grant.at, now: now)) ago")
    }
    let kept = try choose(from: enrolments, keeping: keep)
    try confirm(
      "Seal the token, keeping \(kept.short)?", isConfirmed: isConfirmed, isOptional: true)
    let report = try await seal(enrolments, keeping: kept, with: client)
    note("sealed: the token is void, the enrolment \(kept.short) is kept (\(report.id.short))")
  }

  private func choose(
    from enrolments: Enrolments, keeping keep: String?
  ) throws(AdminError) -> Digest {
    let candidates = enrolments.enrolled
    guard let keep else {
      if candidates.count == 1 { return candidates[0].id }
      throw AdminError(
        .failed, "\(candidates.count) peers enrolled with this token: it was copied",
        fix: "Compare fingerprints with `starling status` beside the right one, then: "
          + "starling token seal \(enrolments.token.id.short) --keep ID")
    }
    let wanted = keep.lowercased()
    let matches = candidates.filter {
      $0.id.hex.hasPrefix(wanted) || $0.subject?.hex.hasPrefix(wanted) ?? false
        || $0.subject.map { $0.fingerprint.hasPrefix(wanted) } ?? false
    }
    guard matches.count == 1, wanted.utf8.count >= 4 else {
      throw .usage("\(keep) does not name one of the enrolments above")
    }
    return matches[0].id
  }
}

/// `starling join`.
public enum JoinWork {
  /// The first release whose peers understand the tokens of this one.
  static let firstRelease = "0.2.0"

  /// Returns the checked tokens, one on each line.
  ///
  /// - Parameter argument: the tokens themselves, `@file`, or `-`.
  public static func token(_ argument: String) throws(AdminError) -> String {
    var text = argument
    if argument == "-" {
      text = try TextFile.read("-", limit: JoinToken.maximumBytes)
    } else if argument.hasPrefix("@") {
      text = try TextFile.read(String(argument.dropFirst()), limit: JoinToken.maximumBytes)
    }
    // A token has no quotes, so those come from where it was copied.
    text.removeAll { "\"'`\u{2018}\u{2019}\u{201c}\u{201d}".contains($0) }
    // Not split at line ends: a mail program may have wrapped a token.
    let parts = text.split(separator: JoinToken.prefix, omittingEmptySubsequences: false)
    var texts = parts.dropFirst().map { JoinToken.prefix + $0 }
    if texts.isEmpty || parts[0].utf8.contains(where: { $0 > 0x20 }) { texts = [text] }
    var tokens: [JoinToken] = []
    do throws(WireError) {
      for text in texts { tokens.append(try JoinToken(text, crypto: .sodium)) }
    } catch {
      throw .usage(
        parts.count > 1 && texts != [text] || text.hasPrefix(JoinToken.prefix)
          ? "this is not a join token: it is incomplete or damaged; copy the whole line"
          : "this is not a join token",
        fix: "A token begins with \(JoinToken.prefix) and is one line; from a file: @FILE.")
    }
    let first = tokens[0]
    guard tokens.allSatisfy({ $0.cluster == first.cluster && $0.genesis.id == first.genesis.id })
    else {
      throw .usage(
        "these tokens are for different clusters",
        fix: "Give the tokens of one cluster: starling token create --cluster NAME --peers 2")
    }
    return tokens.map(\.text).joined(separator: "\n")
  }

  /// Returns the first of the tokens that `token` has returned.
  public static func first(of text: String) throws -> JoinToken {
    try JoinToken(String(text.prefix { $0 != "\n" }), crypto: .sodium)
  }

  public static func text(_ answer: APIJoinAnswer, style: TextStyle) -> TerminalText {
    let phase =
      answer.phase == .joined
      ? style(.good, "joined")
      : style(.warning, answer.phase == .waiting ? "waiting for admission to" : "joining")
    return """
      \(answer.cluster): \(phase) \(answer.clusterSet.name) (\(answer.clusterSet.id.short))
      fingerprint \(answer.key.fingerprint)

      """
        + (answer.phase == .waiting
          ? "next: starling admit \(answer.cluster) \(answer.key.hex)\nRun that on the machine that has your admin key.\n"
          : "")
  }
}

extension AdminSession {
  /// Sends a join token to the peer and returns the peer's answer.
  ///
  /// - Parameter wait: until the peer is admitted; `nil`: not at all.
  public func join(
    _ token: String, _ client: PeerClient, wait: Duration?
  ) async throws -> APIJoinAnswer {
    let body = try OutputFormat.json.text(APIJoinRequest(token: token))
    var answer: APIJoinAnswer
    do {
      answer = try await client.post(
        "/v1/join", Array(body.utf8), mediaType: "application/json", as: APIJoinAnswer.self)
    } catch let error as AdminError where error.status != .unreachable {
      if let earlier = await earlierJoin(with: token, client) { return earlier }
      throw await releaseMismatch(of: token, client) ?? error
    }
    guard let wait else { return answer }
    let clock = ContinuousClock()
    let end = clock.now + wait
    // What an admin has to do first is not waited for.
    while answer.phase != .joined, answer.phase != .waiting {
      let status = try await client.get("/v1/status", as: APIStatus.self)
      answer.phase = status.phase
      guard status.phase != .unjoined else { throw AdminError(.failed, "\(status.detail)") }
      guard clock.now < end else {
        throw AdminError(
          .timedOut, "the peer has not joined yet: \(status.detail)",
          fix: "It keeps trying. Check `starling status` here, and that the peer reaches the seeds."
        )
      }
      try await Task.sleep(for: .milliseconds(100))
    }
    return answer
  }

  /// Returns the answer for a peer that has joined with this token already; `nil` for any other peer, and for several
  /// tokens, because a peer does not show whether it has taken the further ones.
  private func earlierJoin(with text: String, _ client: PeerClient) async -> APIJoinAnswer? {
    guard !text.utf8.contains(0x0a), let token = try? JoinToken(text, crypto: .sodium),
      let status = try? await client.get("/v1/status", as: APIStatus.self),
      let clusterSet = status.clusterSet, clusterSet.id == token.genesis.id,
      status.phase == .joined, status.cluster == token.cluster,
      let trust = try? await client.get("/v1/grants", as: APIGrants.self)
    else { return nil }
    guard await isAdmitted(status.key, with: token, trust.grants, client) else { return nil }
    return APIJoinAnswer(
      clusterSet: clusterSet, cluster: status.cluster, node: status.node, key: status.key,
      phase: status.phase)
  }

  /// Returns whether a peer's key has its grant from this token.
  private func isAdmitted(
    _ key: PublicKey, with token: JoinToken, _ grants: [APIGrant], _ client: PeerClient
  ) async -> Bool {
    for grant in grants where grant.subject == key && grant.state == .valid {
      guard grant.capabilities.contains(.own(token.cluster)), let under = grant.under else {
        continue
      }
      if token.kind != .invitation {
        if under == token.grant { return true }
      } else if token.reservedKey.isEmpty {
        // All invitations without a secret are alike: an admin admits the peer by its key.
        if !grants.contains(where: { $0.id == under && $0.tokenCluster != nil }) { return true }
      } else if let reserved = SigningKey(seed: token.reservedKey)?.publicKey {
        let above = try? await client.changeset(under).0
        if above?.grant?.joinKey == reserved { return true }
      }
    }
    return false
  }

  /// A peer of release 0.1.0 asks for a new token, which it would refuse too.
  private func releaseMismatch(of token: String, _ client: PeerClient) async -> AdminError? {
    guard let kind = try? JoinToken(token, crypto: .sodium).kind, kind != .bearer,
      let status = try? await client.get("/v1/status", as: APIStatus.self),
      status.phase == .unjoined,
      ClusterAbilities(version: status.version).support(of: .sponsoredTokens) == .absent
    else { return nil }
    return AdminError(
      .failed,
      "the peer at \(client.address) runs release \(status.version), and this token needs "
        + "\(JoinWork.firstRelease) or later",
      fix: "Upgrade starlingd there, and use the same token again.")
  }
}
