import Admin
import ArgumentParser
import Slices

/// Turns the habits of kubectl's users into this program's command lines, and finds the command that a typing error means.
enum Habits {
  /// Other ways to begin a command.
  private static let synonyms: [[String]: [String]] = [
    ["create", "slice"]: ["slice", "create"], ["create", "token"]: ["token", "create"],
    ["slice", "list"]: ["get", "slices"], ["slice", "get"]: ["get", "slices"],
    ["slice", "delete"]: ["delete", "slice"],
    ["slice", "describe"]: ["describe", "slice"], ["token", "list"]: ["get", "tokens"],
    ["cluster", "list"]: ["get", "clusters"], ["cluster", "delete"]: ["delete", "cluster"],
  ]

  /// Words whose meaning another command has, although they are not spelled alike.
  private static let relatives = [
    "logs": "log", "expose": "export", "share": "export", "scale": "spread",
    "create": "slice create",
    "list": "get", "ls": "get", "show": "describe", "remove": "delete", "rm": "delete",
    "cordon": "drain",
    "uncordon": "undrain", "start": "up", "stop": "down", "leave": "down", "peers": "get members",
    "events": "log", "config": "trust context", "undo": "slice rollback",
    "bootstrap": "cluster bootstrap",
  ]

  /// The options that kubectl also takes before its command. Each has a value.
  private static let leading = [
    "--context", "--kubeconfig", "--namespace", "-n", "--request-timeout", "--peer", "--config",
    "--key",
  ]

  static func rewritten(_ arguments: [String]) -> [String] {
    var (words, moved) = (arguments, [String]())
    while let first = words.first, leading.contains(String(first.prefix { $0 != "=" })) {
      let count = first.contains("=") ? 1 : 2
      guard words.count > count else { return arguments }
      moved += words.prefix(count)
      words.removeFirst(count)
    }
    if let synonym = synonyms[Array(words.prefix(2))] {
      words.replaceSubrange(0..<2, with: synonym)
    }
    words = withoutKind(words)
    let end = words.firstIndex(of: "--") ?? words.endIndex
    return words[..<end].flatMap(spelled) + moved + words[end...]
  }

  /// Drops the kind in `label cluster eu-1 a=b` and `export service web -n shop`. A cluster or a service can have such a
  /// name too, so another name has to follow.
  private static func withoutKind(_ words: [String]) -> [String] {
    let (cluster, service) = (["cluster"], ["service", "svc"])
    let kinds = [
      "label": cluster, "drain": cluster, "undrain": cluster, "export": service,
      "unexport": service,
      "spread": ["deployment", "deploy"],
    ]
    guard words.count > 2, kinds[words[0]]?.contains(words[1]) == true, !words[2].hasPrefix("-"),
      !words[2].contains("=")
    else { return words }
    return [words[0]] + words.dropFirst(2)
  }

  private static func spelled(_ word: String) -> [String] {
    if ["--dry-run=client", "--dry-run=server"].contains(word) { return ["--dry-run"] }
    if word == "--filename" { return ["--file"] }
    return ["-ojson", "-oyaml", "-owide", "-oname"].contains(word)
      ? ["-o", String(word.dropFirst(2))] : [word]
  }

  /// Returns the error for a word that is in the place of a command and is not one.
  static func unknownCommand(in arguments: [String]) -> AdminError? {
    var (command, path): (any ParsableCommand.Type, [String]) = (Starling.self, [])
    for word in arguments.prefix(while: { !$0.hasPrefix("-") && $0 != "help" }) {
      let all = command.configuration.subcommands
      guard !all.isEmpty else { return nil }
      if let next = all.first(where: { $0.configuration.commandName == word }) {
        (command, path) = (next, path + [word])
        continue
      }
      let names = all.filter { $0.configuration.shouldDisplay }.compactMap {
        $0.configuration.commandName
      }
      let places = path.isEmpty ? Help.places : [:]
      let listed = Listing.Kind(loosely: word).map { "get \($0.rawValue)" }
      let spelled = NameRules.nearest(to: word, among: names + places.keys.sorted())
      let near =
        (path.isEmpty ? relatives[word] ?? listed : nil) ?? spelled.map { places[$0] ?? $0 }
        ?? names.first { word.count > 2 && $0.hasPrefix(word) }
      let parent = (["starling"] + path).joined(separator: " ")
      return .usage(
        "\"\(word)\" is not a command of `\(parent)`\(near.map { "; did you mean `\(parent) \($0)`?" } ?? "")",
        fix: "See `\(parent) --help`.")
    }
    return nil
  }
}
