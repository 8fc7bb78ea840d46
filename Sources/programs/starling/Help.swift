import Admin
import ArgumentParser

/// The top-level help, with one line for each command, and the help topics.
enum Help {
  /// The argument of `starling help TOPIC`.
  enum Topic: String, CaseIterable {
    case changes, environment
    case exitStatus = "exit-status"
    case aliases

    var text: String {
      switch self {
      case .changes:
        """
        The command signs each change of a slice with your key and sends it to any
        one peer. From there it spreads to all clusters.

        Commands that change a host, a cluster or the signed state take --plan, which
        prints the steps, and --print, which prints the YAML. Both change nothing.

        Without a terminal, `drain`, `trust cosign` and a change that can end traffic
        need --yes. With STARLING_UNATTENDED=1 they do not, as in release 0.1.0.
        `cluster admit`, `delete` and `down` always need it there.
        """
      case .environment:
        """
        The peer and the key come from --context or --peer, and --key, else
        STARLING_PEER and STARLING_KEY, else the context file (--config,
        STARLING_CONFIG, ~/.config/starling/config.yaml; see `starling trust context`),
        else the socket of a local starlingd.

        A passphrase comes from --passphrase-file, STARLING_PASSPHRASE_FILE,
        STARLING_PASSPHRASE or the terminal. NO_COLOR turns colours off.
        """
      case .exitStatus:
        "Exit status:\n"
          + ExitStatus.allCases.map { "  \($0.rawValue)  \($0.summary)" }.joined(separator: "\n")
      case .aliases:
        "These commands also work under the name on the left:\n"
          + places.sorted { $0.key < $1.key }.map { "  \(pad($0.key, 12))starling \($0.value)" }
          .joined(separator: "\n")
      }
    }
  }

  /// By the name of a hidden command, the visible command line that does its work.
  static var places: [String: String] {
    var out = [
      "setup": "up", "plan": "apply --plan", "members": "get members", "conflicts": "get conflicts",
    ]
    let all = Starling.configuration.subcommands.map { $0.configuration }
    let hidden = Set(all.filter { !$0.shouldDisplay }.compactMap(\.commandName))
    // `slice join` is not the command `join`, and `cluster` follows `slice`.
    for group in all where group.shouldDisplay {
      for name in group.subcommands.compactMap({ $0.configuration.commandName })
      where hidden.contains(name) {
        out[name] = "\(group.commandName ?? "") \(name)"
      }
    }
    return out
  }

  static var overview: String {
    let lines = Starling.configuration.groupedSubcommands.flatMap { group in
      ["\(group.name.uppercased()) SUBCOMMANDS:"]
        + group.subcommands.map { $0.configuration }.map {
          "  \(pad($0.commandName ?? "", 12))\($0.abstract)"
        }
    }
    return """
      \(Starling.configuration.abstract)

      \(lines.joined(separator: "\n"))
      OPTIONS:
        -h, --help  Show the help of a command.
        --version   Show the version.

      Example: share a server between two hosts, as root.
        eu-1# starling up && starling export shop/web --port 8080
        eu-1# starling invite us-1
        us-1# starling up INVITATION && curl http://web.shop.svc.slice.local:8080/

      More help: starling help \(Topic.allCases.map(\.rawValue).joined(separator: "|"))
      """
  }

  /// Returns the topic that a command line asks for.
  static func topic(in arguments: [String]) -> Topic? {
    arguments.count == 2 && arguments[0] == "help" ? Topic(rawValue: arguments[1]) : nil
  }

  private static func pad(_ text: String, _ width: Int) -> String {
    text + String(repeating: " ", count: max(1, width - text.count))
  }
}
