import Admin
import ArgumentParser
import Wire

struct Token: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "token",
    abstract: "Create join tokens, and seal them.", shouldDisplay: false,
    subcommands: [Create.self, Seal.self])

  struct Create: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "create",
      abstract: "Create a join token, which admits one peer of a cluster.",
      discussion: """
        The command prints the token on standard output. It is a secret until a peer has joined \
        with it or it expires: the first peer that has it is admitted, and a second one is \
        refused. One admitted peer, the token's sponsor, decides this, so its cluster has to be \
        reachable during the join. The next change that an admin signs seals the token.

        The first token of a ClusterSet holds no secret: `starling cluster admit` admits its peer. So does \
        the next `token create` or `apply` that reaches this peer on its Unix socket, while the token \
        is valid. Tokens with --seed that you create before then become valid with it.

        Example:
          starling trust token create --cluster eu-1 --label tier=edge \\
            --location 50.11,8.68 > eu-1.token

        Example, for the two peers of a Kubernetes cluster:
          starling trust token create --cluster eu-1 --peers 2 --out eu-1.token

        Example, wait for the peer, compare its fingerprint with the one that `starling cluster join` \
        shows there, and seal the token:
          starling trust token create --cluster eu-1 --wait --out eu-1.token
        """)

    @Option(help: "The cluster's name, a DNS label.")
    var cluster: String

    @Option(
      help: ArgumentHelp(
        "Label of the cluster. May be given several times.", valueName: "name=value"))
    var label: [LabelArgument] = []

    @Option(
      help: ArgumentHelp("Location of the cluster, in degrees.", valueName: "latitude,longitude"))
    var location: LocationArgument?

    @Option(
      help: ArgumentHelp(
        "Number of the cluster's peers, 1 or 2. Each gets a token, one on each line.",
        valueName: "count"))
    var peers = 1

    @OptionGroup var token: TokenOptions

    @Flag(help: "Create a token without a secret. The peer then waits for `starling admit`.")
    var noSecret = false

    @Flag(help: "Wait until a peer enrols, show its fingerprint, and seal the token.")
    var wait = false

    @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
    var yes = false

    @OptionGroup var preview: PreviewOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
      guard (1...2).contains(peers) else { throw ValidationError("--peers takes 1 or 2.") }
    }

    func run() async throws {
      let session = try common.session(preview.kind(token.output))
      var request = token.request(for: cluster)
      request.labels = label.byName(session)
      request.location = location.map { ($0.latitude, $0.longitude) }
      request.hasSecret = !noSecret
      if let out = token.out { try TextFile.checkCanCreate(out) }
      let tokens = try await session.makeTokens(request, peers: peers)
      try session.hand(out: tokens, to: token.out, token.output)
      for made in tokens {
        guard wait, let end = made.notAfter else { return }
        try await session.withPeer { client in
          session.note("waiting for the peer of \(cluster), until \(end) ...")
          let enrolments = try await session.waitForEnrolment(
            under: made.token.grant, with: client, limit: token.ttl.duration)
          try await session.seal(enrolments, keeping: nil, isConfirmed: yes, client)
        }
      }
    }
  }

  struct Seal: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "seal",
      abstract: "Revoke a join token, and keep the peer that joined with it.",
      discussion: """
        `starling status` lists the tokens that are not sealed. Several peers under one token mean \
        that it was copied, or that its sponsor admitted more than one: compare their fingerprints \
        with the one that `starling status` shows beside the right peer, and keep that.

        Example, all tokens that were used or have expired, as after the upgrade from release 0.1.0:
          starling trust token seal --all

        Example, one of several peers:
          starling trust token seal 3f2a91c0 --keep 77b0de12
        """)

    @Argument(
      help: ArgumentHelp(
        "The token, as `starling status` shows it.", valueName: "grant"), transform: TypedName.grant
    )
    var grant: String?

    @Flag(help: "Seal all used and all expired tokens.")
    var all = false

    @Option(
      help: ArgumentHelp(
        "The enrolment, or the key, to keep. Required if several peers joined.", valueName: "id"))
    var keep: String?

    @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
    var yes = false

    @OptionGroup var preview: PreviewOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
      guard (grant == nil) == all else { throw ValidationError("Name one token, or use --all.") }
      guard !all || keep == nil else {
        throw ValidationError("--keep works with a single token only.")
      }
    }

    func run() async throws {
      let session = try common.session(preview.kind())
      try await session.withPeer { client in
        guard let grant else {
          return try await session.sealAllTokens(isConfirmed: yes, client)
        }
        let enrolments = try await session.enrolments(under: grant, client)
        try await session.seal(enrolments, keeping: keep, isConfirmed: yes, client)
      }
    }
  }
}

/// Of commands that make a join token.
struct TokenOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Gossip address of a peer to ask. May be given several times. Default: the sponsor's.",
      valueName: "host:port"))
  var seed: [String] = []

  @Option(
    help: ArgumentHelp(
      "The cluster whose peer admits the new one. Default: that of the peer that answers here.",
      valueName: "cluster"))
  var sponsor: String?

  @Option(help: ArgumentHelp("Lifetime of the token.", valueName: "duration"))
  var ttl: DurationArgument = .seconds(3600)

  @Option(
    help: ArgumentHelp("Write the token to this file (mode 0600).", valueName: "file"),
    completion: .file())
  var out: String?

  @Option(
    name: [.customShort("o"), .customLong("output")],
    help: "Output format; `table` prints the token alone.")
  var output: OutputFormat = .table

  func request(for cluster: String) -> TokenRequest {
    TokenRequest(
      cluster: cluster, seeds: seed, lifetimeMilliseconds: ttl.milliseconds, sponsor: sponsor)
  }
}

struct LocationArgument: ExpressibleByArgument {
  var latitude: String
  var longitude: String

  init?(argument: String) {
    let parts = argument.split(separator: ",", omittingEmptySubsequences: false).map { String($0) }
    guard parts.count == 2, !parts[0].isEmpty, !parts[1].isEmpty else { return nil }
    latitude = parts[0]
    longitude = parts[1].hasPrefix(" ") ? String(parts[1].dropFirst()) : parts[1]
  }
}
