public import Admin
public import ArgumentParser
import Foundation

enum Surroundings {
  static var environment: [String: String] { ProcessInfo.processInfo.environment }
}

/// Flags of every command that talks to a peer or signs.
///
/// It repeats `SessionOptions`, because a debug build checks a nested group four times as often (ArgumentParser,
/// `ArgumentSet.init`), which was most of a command's time.
struct CommonOptions: ParsableArguments, SessionFlags {
  @Option(help: .peer) var peer: String?
  @Option(help: .kubeconfig, completion: .file()) var kubeconfig: String?
  @Option(help: .key, completion: .file()) var key: String?
  @Option(help: .passphraseFile, completion: .file()) var passphraseFile: String?
  @Option(help: .ca, completion: .file()) var ca: String?
  @Option(help: .config, completion: .file()) var config: String?
  @Option(help: .requestTimeout) var requestTimeout: DurationArgument = Self.defaultTimeout
  @Flag(help: .noColor) var noColor = false

  @Option(
    help: ArgumentHelp(
      "Talk to the peer of this kubeconfig context's cluster, through its API server.",
      valueName: "name"), completion: .contexts)
  var context: String?

  func validate() throws {
    guard peer == nil || context == nil else {
      throw ValidationError("--peer and --context name two peers.")
    }
  }

  func session(_ preview: Preview? = nil) throws -> AdminSession {
    try session(of: context, preview)
  }
}

/// Those that do not say by themselves which cluster is meant.
struct SessionOptions: ParsableArguments, SessionFlags {
  @Option(help: .peer) var peer: String?
  @Option(help: .kubeconfig, completion: .file()) var kubeconfig: String?
  @Option(help: .key, completion: .file()) var key: String?
  @Option(help: .passphraseFile, completion: .file()) var passphraseFile: String?
  @Option(help: .ca, completion: .file()) var ca: String?
  @Option(help: .config, completion: .file()) var config: String?
  @Option(help: .requestTimeout) var requestTimeout: DurationArgument = Self.defaultTimeout
  @Flag(help: .noColor) var noColor = false

  func session(_ preview: Preview? = nil) throws -> AdminSession { try session(of: nil, preview) }
}

extension ArgumentHelp {
  fileprivate static var peer: Self {
    Self(
      "The peer to talk to: unix:///path/api.sock, https://host:7443 or kubernetes:CONTEXT.",
      valueName: "address")
  }
  fileprivate static var kubeconfig: Self {
    Self("The kubeconfig; else KUBECONFIG, or ~/.kube/config.", valueName: "file")
  }
  fileprivate static var key: Self {
    Self(
      "Your key file, or the .pub file or SHA256: fingerprint of an Ed25519 key in ssh-agent. It "
        + "signs changes, and requests over the network.", valueName: "file")
  }
  fileprivate static var passphraseFile: Self {
    Self("File whose first line is the key's passphrase.", valueName: "file")
  }
  fileprivate static var ca: Self {
    Self(
      "CA certificates (PEM) for https://: the clusters' own, as `starling trust context pin` writes "
        + "them. No other CA is trusted, and the host name is not compared.", valueName: "file")
  }
  fileprivate static var config: Self {
    Self("The context file; see `starling trust context`.", valueName: "file")
  }
  fileprivate static var requestTimeout: Self {
    Self("Time limit for an answer of the peer.", valueName: "duration")
  }
  fileprivate static var noColor: Self {
    "Disable colours. Default: colours if the output is a terminal."
  }
}

protocol SessionFlags {
  var peer: String? { get }
  var kubeconfig: String? { get }
  var key: String? { get }
  var passphraseFile: String? { get }
  var ca: String? { get }
  var config: String? { get }
  var requestTimeout: DurationArgument { get }
  var noColor: Bool { get }
}

extension SessionFlags {
  fileprivate static var defaultTimeout: DurationArgument { .seconds(10) }

  /// - Parameter cluster: a context of the kubeconfig; `nil`: none is meant.
  func session(of cluster: String?, _ preview: Preview? = nil) throws -> AdminSession {
    var options = AdminSession.Options(
      config: config, peer: peer, cluster: cluster, kubeconfig: kubeconfig, key: key, ca: ca,
      passphraseFile: passphraseFile, timeout: requestTimeout.duration, isColourWanted: !noColor)
    options.preview = preview
    return try AdminSession(options, environment: Surroundings.environment)
  }
}

struct OutputOptions: ParsableArguments {
  @Option(name: [.customShort("o"), .long], help: "Output format.")
  var output: OutputFormat = .table
}

extension OutputFormat: ExpressibleByArgument {
  public static var allValueStrings: [String] {
    ["table", "wide", "json", "yaml", "name", "jsonpath=TEMPLATE"]
  }
  public static var defaultCompletionKind: CompletionKind { .list(allValueStrings.dropLast()) }
}

struct WatchOption: ParsableArguments {
  @Flag(name: .shortAndLong, help: "Print again after each change, until Ctrl-C.")
  var watch = false
}
