import Admin
import ArgumentParser

struct Label: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "label",
    abstract: "Set labels of a cluster.",
    discussion: """
      Traffic policies read the labels `zone` and `region`. An empty value removes a label.

      Example:
        starling cluster label eu-1 region=eu-central zone=eu-central-a
      """, shouldDisplay: false)

  @Argument(
    help: "Name of the cluster.", completion: .names(.clusters), transform: TypedName.cluster)
  var cluster: String
  @Argument(help: ArgumentHelp("The labels to set.", valueName: "name=value")) var labels:
    [LabelArgument]
  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let session = try common.session(preview.kind(change.format))
    try await session.label(cluster: cluster, labels.byName(session), change.request())
  }
}
