import Admin
import ArgumentParser
import Everyday
import Slices

struct Switch: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "switch",
    abstract: "Make another cluster the primary of a service.",
    discussion: """
      The old primary closes the Service to the slice, resets its connections and confirms. Only then does the new \
      one open it. If the old primary cannot confirm, the command stops. Run it again to resume.

      `starling export --primary` gives a service its first primary.

      Example, with the promotion of a database in between:
        starling switch shop/db --to us --pause
        starling switch shop/db --to us
      """)

  @OptionGroup var service: NamespacedArguments

  @Option(
    help: ArgumentHelp("The new primary.", valueName: "cluster"), completion: .names(.clusters),
    transform: TypedName.cluster)
  var to: String

  @Flag(help: "Stop when the old primary has closed. No cluster serves until the next switch.")
  var pause = false

  @Flag(help: "Go on if the old primary does not confirm. Its clients may still write there.")
  var force = false

  @Option(help: ArgumentHelp("Time limit of each confirmation.", valueName: "duration"))
  var timeout: DurationArgument = .seconds(60)

  @Option(
    help: ArgumentHelp("The slice. Default: that of the service.", valueName: "name"),
    completion: .names(.slices), transform: TypedName.slice)
  var slice: String?

  @OptionGroup var signing: SigningOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    var change = PrimarySwitch(try service.read(), to: to, try common.session(preview.kind()))
    (change.slice, change.timeout) = (slice, timeout.duration)
    (change.pauses, change.isForced) = (pause, force)
    try await change.run(signing.request)
  }
}
