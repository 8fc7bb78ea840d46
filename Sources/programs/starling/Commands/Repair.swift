import Admin
import ArgumentParser
import InstallerIO

struct Repair: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "repair",
    abstract: "Find and fix faults of a cluster's installation.",
    discussion: """
      Creates missing objects from the stored settings, restores rights and selectors, starts workloads that \
      were scaled to 0, and moves peers away from dead nodes. A cluster that has lost its namespace is admitted \
      again, which needs your key. The command shows its plan first, and asks if it runs in a terminal. The exit \
      status is 1 if a fault remains.

      Example:
        starling repair --context eu
        starling repair --cluster eu-1 --plan
      """)

  @Option(
    help: ArgumentHelp("The kubeconfig context of the cluster.", valueName: "name"),
    completion: .contexts)
  var context: String?

  @Option(
    help: ArgumentHelp(
      "The cluster's name in the ClusterSet. Without --context, the context that installed it is used.",
      valueName: "name"))
  var cluster: String?

  @Flag(
    help: "Also restore the fields that you have changed or removed. Those that you added stay.")
  var dropEdits = false

  @OptionGroup var preview: PreviewOptions

  @Flag(name: [.customShort("y"), .long], help: "Do not ask for confirmation.")
  var yes = false

  @OptionGroup var common: SessionOptions

  func validate() throws {
    guard context != nil || cluster != nil else {
      throw ValidationError("Name the cluster with --context or --cluster.")
    }
  }

  func run() async throws {
    if let cluster { try ArgumentRules.check(name: cluster, "the cluster's name") }
    var request = ClusterRepair.Request(context: context, cluster: cluster)
    (request.dropsEdits, request.isConfirmed) = (dropEdits, yes)
    try await ClusterRepair(try common.session(preview.kind()), request).run()
  }
}
