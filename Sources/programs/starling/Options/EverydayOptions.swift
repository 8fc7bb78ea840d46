import Admin
import ArgumentParser
import Base
import Slices

/// Flags of commands that also change objects in several Kubernetes clusters.
struct ContextOptions: ParsableArguments {
  @Option(
    name: .customLong("context"),
    help: ArgumentHelp(
      "A kubeconfig context whose cluster the command changes, with your rights there. May be given several times.",
      valueName: "name"), completion: .contexts)
  var contexts: [String] = []

  @OptionGroup var own: SessionOptions

  func validate() throws {
    guard own.peer == nil || contexts.isEmpty else {
      throw ValidationError("--peer and --context name two peers.")
    }
  }

  func session(_ preview: Preview? = nil) throws -> AdminSession {
    try own.session(of: contexts.first, preview)
  }

  /// Returns the contexts that were given, or else that of the peer which commands ask; none for a host.
  func contexts(of session: AdminSession) throws -> [String] {
    guard contexts.isEmpty, case .kubernetes(let context) = try session.peerAddress() else {
      return contexts
    }
    return [context]
  }
}

/// A service or a Deployment, as `shop/web` or as kubectl takes it.
struct NamespacedArguments: ParsableArguments {
  @Argument(
    help: ArgumentHelp(
      "The namespace and the name, or the name with --namespace.", valueName: "namespace/name"),
    completion: .names(.services))
  var name: String

  @Option(name: .shortAndLong, help: ArgumentHelp("The namespace.", valueName: "name"))
  var namespace: String?

  func read() throws -> ServiceName { try TypedName.required(name, in: namespace) }
}

extension IPPrefix {
  init(typed text: String) throws {
    guard let prefix = IPPrefix(text) else {
      throw ValidationError("Use a prefix without host bits, such as 10.20.0.0/16.")
    }
    self = prefix
  }
}

extension TimeSpan {
  init(typed text: String) throws {
    guard let span = TimeSpan(text) else { throw ValidationError("Use \(TimeSpan.rule).") }
    self = span
  }
}
