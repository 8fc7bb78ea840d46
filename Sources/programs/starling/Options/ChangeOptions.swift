import Admin
import ArgumentParser
import Base

/// Flags of commands that sign a change and send it.
struct ChangeOptions: ParsableArguments {
  @Flag(
    help: "Wait until the change has taken effect in every cluster, and show how long that took.")
  var wait = false

  @Option(help: ArgumentHelp("Time limit of --wait.", valueName: "duration"))
  var waitTimeout: DurationArgument = .seconds(30)

  @Flag(
    help: ArgumentHelp(
      "Fail (status 5) if another admin changed the slice after the manifest was written by "
        + "`get -o yaml`, after --base, or after the plan was printed."))
  var ifUnchanged = false

  @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
  var yes = false

  @Option(
    name: [.customShort("m"), .long],
    help: ArgumentHelp("Reason, which `starling log` shows.", valueName: "text"))
  var message = ""

  @OptionGroup var under: UnderOption
  @OptionGroup var output: OutputOptions

  var format: OutputFormat { output.output }

  func request(bases: [String: String] = [:]) -> ChangeRequest {
    ChangeRequest(
      message: message, under: under.under?.digest, wait: wait ? waitTimeout.duration : nil,
      format: output.output, isConfirmed: yes, ifUnchanged: ifUnchanged, bases: bases)
  }
}

/// Flags of commands that sign a change as one of their steps, and wait for its effect themselves.
struct SigningOptions: ParsableArguments {
  @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
  var yes = false

  @Option(
    name: [.customShort("m"), .long],
    help: ArgumentHelp("Reason, which `starling log` shows.", valueName: "text"))
  var message = ""

  @OptionGroup var under: UnderOption

  var request: ChangeRequest {
    ChangeRequest(message: message, under: under.under?.digest, isConfirmed: yes)
  }
}

/// The flag of commands that remove something.
struct AbsenceOption: ParsableArguments {
  @Flag(help: "Succeed if it is gone already, so that a script can repeat the command.")
  var ignoreNotFound = false
}

struct UnderOption: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Sign under this grant (64 hexadecimal digits). "
        + "Default: the key's weakest sufficient grant.",
      valueName: "grant"))
  var under: DigestArgument?
}

struct DigestArgument: ExpressibleByArgument {
  var digest: Digest

  init?(argument: String) {
    guard let digest = Digest(hex: argument.lowercased()) else { return nil }
    self.digest = digest
  }
}

struct ManifestOption: ParsableArguments {
  @Option(
    name: [.customShort("f"), .customLong("file")],
    help: ArgumentHelp(
      "A manifest, or a directory of them; `-` is standard input. May be given several times.",
      valueName: "file"),
    completion: .file(extensions: ["yaml", "yml"]))
  var files: [String]

  func read() throws -> [ManifestFile] {
    try ManifestFile.read(files)
  }
}

/// `key=value` on the command line.
struct LabelArgument: ExpressibleByArgument {
  var name: String
  var value: String

  init?(argument: String) {
    guard let equals = argument.firstIndex(of: "="), equals > argument.startIndex else {
      return nil
    }
    name = String(argument[..<equals])
    value = String(argument[argument.index(after: equals)...])
  }
}

extension [LabelArgument] {
  /// The values by name. Of two values for one name the last counts, with a warning.
  func byName(_ session: AdminSession) -> [String: String] {
    var out: [String: String] = [:]
    for label in self {
      if let first = out.updateValue(label.value, forKey: label.name), first != label.value {
        session.note(
          "warning: the label \"\(label.name)\" is given twice; \"\(first)\" is not used")
      }
    }
    return out
  }
}
