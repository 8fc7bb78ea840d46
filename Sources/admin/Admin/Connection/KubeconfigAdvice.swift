internal import Base
internal import Host
package import Kubernetes
internal import POSIX

/// The cures for a kubeconfig that cannot be used, and for an API server that cannot be reached with it.
package enum KubeconfigAdvice {
  /// Returns the error for a failure of `AccessLoader`.
  ///
  /// - Parameter files: paths, separated by colons.
  static func unusable(_ error: any Error, files: String, context: String) -> AdminError {
    let field: String
    switch error {
    case let error as LocatedError: field = error.field
    case AccessError.invalid(let path, _), AccessError.refused(let path, _): field = path
    default: field = ""
    }
    if field == "HTTPS_PROXY" {
      return .usage("\(error)", fix: "Correct the variable, or name the API server in NO_PROXY.")
    }
    let isMissing = !files.split(separator: ":").contains { Files.exists(String($0)) }
    return .usage(
      error is LocatedError ? "\(error)" : "\(files): \(error)",
      fix: isMissing
        ? "Name your kubeconfig with --kubeconfig or KUBECONFIG."
        : cure(of: field, kubectl(context)))
  }

  private static func cure(of field: String, _ kubectl: String) -> TerminalText {
    if field == "current-context" || (field.hasPrefix("contexts[") && field.hasSuffix("]")) {
      return "`kubectl config get-contexts` shows the contexts; --kubeconfig names another file."
    }
    if field.hasPrefix("contexts["), field.hasSuffix(".cluster") || field.hasSuffix(".user") {
      return "Correct the name, or add the file that defines it to KUBECONFIG."
    }
    if field.hasSuffix("].insecure-skip-tls-verify") {
      let cluster = field.dropFirst("clusters[".count).dropLast("].insecure-skip-tls-verify".count)
      // Every namespace has this ConfigMap, and Pods know the API server by this name.
      return """
        On a network that you trust, save the cluster's CA and use it:
          \(kubectl) get configmap kube-root-ca.crt -o 'jsonpath={.data.ca\\.crt}' > cluster-ca.crt
          kubectl config set-cluster \(cluster) --certificate-authority=cluster-ca.crt --embed-certs \
        --tls-server-name=kubernetes.default.svc
        """
    }
    if field.hasSuffix(".id-token") {
      return "`\(kubectl) get namespaces` fetches a token and saves it. Then run the command again."
    }
    if [".auth-provider.name", ".username", ".password"].contains(where: field.hasSuffix) {
      return "Fetch a new kubeconfig with your provider's tool, which names a credential plugin."
    }
    return "Correct the kubeconfig; --kubeconfig names another file."
  }

  /// Returns the error for a request that got no answer.
  ///
  /// - Parameter subject: the beginning of the message, such as the context and the action.
  package static func failed(
    _ subject: TerminalText, _ failure: TransportFailure, context: String
  ) -> AdminError {
    let check = "\(kubectl(context)) get nodes"
    switch failure {
    case .noCredentials(let reason):
      return AdminError(
        .unreachable, "\(subject): no credentials for the API server: \(reason)",
        fix:
          "Log in with your provider's tool, or correct the user in the kubeconfig, until `\(check)` works."
      )
    case .untrusted:
      return AdminError(
        .unreachable, "\(subject): the API server is \(failure)",
        fix:
          "Check the cluster's certificate-authority and tls-server-name in the kubeconfig with `\(check)`. "
          + "Without a CA there, the system's CAs apply.")
    case .timedOut, .tooLarge, .unreachable:
      let state =
        failure == .timedOut
        ? "timed out" : failure == .tooLarge ? "sent too much" : "is \(failure)"
      return AdminError(
        .unreachable, "\(subject): the API server \(state)",
        fix: "Check the connection with `\(check)`. Then run the same command again.")
    }
  }

  /// Returns the cure for the status 401.
  package static func unauthorized(context: String) -> TerminalText {
    "The API server does not accept the credentials. Log in again, until `\(kubectl(context)) get nodes` works."
  }

  static func kubectl(_ context: String) -> String {
    context.isEmpty ? "kubectl" : "kubectl --context \(context.shellWord)"
  }
}
