import Admin
import ArgumentParser

struct Rollback: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rollback",
    abstract: "Undo the last change of a slice, also its deletion.",
    discussion: """
      Shows the plan and signs the previous version as a new change, so a second rollback takes \
      back the first. Members get their former blocks. Clusters that were removed from the \
      ClusterSet stay out, and drains stay as they are.

      Example:
        starling slice rollback blue --wait

      Example, to correct the previous version or keep it in Git:
        starling slice rollback blue --print > blue.yaml
      """, shouldDisplay: false)

  @Argument(
    help: ArgumentHelp("Name of the slice; also slice/NAME or slice NAME.", valueName: "slice"),
    completion: .names(.slices))
  var first: String

  @Argument(
    help: ArgumentHelp("The name, after the word slice.", valueName: "name"),
    completion: .names(.slices))
  var second: String?

  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let (name, session) = (
      try slice(), try common.session(preview.plan ? .plan(change.format) : nil)
    )
    if preview.isPrinted {
      let text = try await session.previousVersion(ofSlice: name)
      session.print("\(lines: text)")
    } else {
      try await session.rollBack(slice: name, change.request())
    }
  }

  private func slice() throws -> String {
    guard second != nil || first.contains("/") else { return first }
    return try ObjectArguments.one(first, second, of: [.slices], verb: "rollback").name
  }
}
