import Admin
import ArgumentParser

/// The flags with which a command shows its change instead of making it.
struct PreviewOptions: ParsableArguments {
  @Flag(help: "Print the plan, and change nothing.")
  var plan = false

  @Flag(name: .customLong("print"), help: "Print the YAML, and change nothing.")
  var isPrinted = false

  func validate() throws {
    guard !plan || !isPrinted else { throw ValidationError("Use --plan or --print, not both.") }
  }

  /// Returns the preview for a session.
  func kind(_ format: OutputFormat = .table) -> Preview? {
    plan ? .plan(format) : isPrinted ? .manifest : nil
  }
}

/// The same for commands that print their YAML themselves, also with `--dry-run`.
struct PrintOptions: ParsableArguments {
  @OptionGroup private var preview: PreviewOptions
  @Flag(help: .hidden) private var dryRun = false

  var plan: Bool { preview.plan }
  var isPrinted: Bool { preview.isPrinted || dryRun }

  func validate() throws {
    guard !plan || !dryRun else { throw ValidationError("Give --plan or --dry-run, not both.") }
  }

  func kind(_ format: OutputFormat = .table) -> Preview? { plan ? .plan(format) : nil }
}
