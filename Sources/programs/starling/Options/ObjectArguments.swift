import Admin
import ArgumentParser
import Foundation
import Slices

/// `slice blue` or `slice/blue`, as kubectl takes them.
struct ObjectArguments: ParsableArguments {
  @Argument(
    help: ArgumentHelp("The kind, or KIND/NAME.", valueName: "kind"),
    completion: .list(Listing.Kind.allCases.map(\.rawValue)))
  var first: String

  @Argument(
    help: ArgumentHelp(
      "The name. A service or spread is namespace/name, a tunnel is slice/cluster.",
      valueName: "name"),
    completion: .names(nil))
  var second: String?

  func read() throws -> (kind: Listing.Kind, name: String?) {
    try Self.read(first, second, of: Listing.Kind.allCases, verb: "get")
  }

  /// Reads a kind with its name.
  ///
  /// - Parameters:
  ///   - kinds: those that the command takes.
  ///   - verb: the command, for errors.
  static func one(_ first: String, _ second: String?, of kinds: [Listing.Kind], verb: String) throws
    -> (kind: Listing.Kind, name: String)
  {
    guard case (let kind, let name?) = try read(first, second, of: kinds, verb: verb) else {
      throw AdminError.usage("the name is missing", fix: "Use \(first) NAME.")
    }
    return (kind, name)
  }

  private static func read(
    _ first: String, _ second: String?, of kinds: [Listing.Kind], verb: String
  ) throws
    -> (kind: Listing.Kind, name: String?)
  {
    let parts = first.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(
      String.init)
    let (kind, names) = (Listing.Kind(loosely: parts[0]), kinds.map(\.rawValue))
    guard let kind, kinds.contains(kind) else {
      let near = NameRules.nearest(to: parts[0], among: names + names.map { String($0.dropLast()) })
      throw AdminError.usage(
        kind == nil
          ? "\"\(parts[0])\" is not a kind\(near.map { "; did you mean \($0)?" } ?? "")"
          : "`\(verb)` does not take \(parts[0])",
        fix: kind == .services && verb == "delete"
          ? "Use `starling unexport NAMESPACE/NAME`."
          : "Use `starling \(verb) KIND NAME`, with one of: \(names.joined(separator: ", ")).")
    }
    guard parts.count == 1 || second == nil else { throw AdminError.usage("name one object only") }
    return (kind, parts.dropFirst().first ?? second)
  }
}

extension CompletionKind {
  /// Names from the peer.
  ///
  /// - Parameter kind: `nil`: the one that the command line names.
  static func names(_ kind: Listing.Kind?) -> CompletionKind {
    .custom { words, _, _ in
      (kind ?? words.compactMap(Listing.Kind.init(loosely:)).first).map { list($0, words) } ?? []
    }
  }

  /// A shell expands what it gets, so names with its special characters are left out.
  static var contexts: CompletionKind {
    .custom { words, _, _ in
      let file = zip(words, words.dropFirst()).first { $0.0 == "--kubeconfig" }?.1
      return KubernetesPeer.contexts(kubeconfig: file, environment: Surroundings.environment)
        .filter { $0.allSatisfy { $0.isLetter || $0.isNumber || "-./_:@".contains($0) } }
    }
  }

  static var serviceNames: CompletionKind {
    .custom { words, _, _ in
      list(.services, words).map {
        $0.split(separator: "/").reversed().joined(separator: ".") + ".svc.clusterset.local"
      }
    }
  }

  /// Runs `starling get` with the line's options. It must not ask for a passphrase, and a shell expands what it returns.
  private static func list(_ kind: Listing.Kind, _ words: [String]) -> [String] {
    let flags = [
      "--peer", "--context", "--config", "--kubeconfig", "--key", "--ca", "--passphrase-file",
    ]
    let options = zip(words, words.dropFirst()).filter { flags.contains($0.0) }.flatMap {
      [$0, $1]
    }
    let (process, pipe) = (Process(), Pipe())
    process.executableURL = URL(filePath: "/proc/self/exe")
    process.arguments = ["get", kind.rawValue, "-o", "name", "--request-timeout", "2s"] + options
    process.environment = Surroundings.environment.merging(["STARLING_PASSPHRASE": "-"]) {
      given, _ in given
    }
    (process.standardOutput, process.standardError) = (pipe, FileHandle.nullDevice)
    guard (try? process.run()) != nil else { return [] }
    return String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self).split(
      separator: "\n"
    )
    .filter { $0.allSatisfy { $0.isLetter || $0.isNumber || "-./".contains($0) } }
    .map { String($0.drop { $0 != "/" }.dropFirst()) }
  }
}
