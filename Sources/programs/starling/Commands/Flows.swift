import Admin
import ArgumentParser
import Inspection
import Slices

struct Flows: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "flows",
    abstract: "Follow the connections between clusters.",
    discussion: """
      It begins with the latest that the peers remember, and runs until Ctrl-C. Alike connections share a line. \
      With -o json, each line is one object. The asked peer's cluster has to be a member of the slice.

      Example:
        starling flows
        starling flows --service shop/db --failed
        starling flows --once -o json
      """)

  @Option(
    help: ArgumentHelp("One slice. Default: all of the asked cluster.", valueName: "name"),
    completion: .names(.slices), transform: TypedName.slice)
  var slice: String?

  @Option(
    help: ArgumentHelp("Only callers in this cluster.", valueName: "name"),
    transform: TypedName.cluster)
  var cluster: String?

  @Option(
    name: .shortAndLong, help: ArgumentHelp("Only callers in this namespace.", valueName: "name"))
  var namespace: String?

  @Option(help: ArgumentHelp("Only calls to this service.", valueName: "namespace/name"))
  var service: String?

  @Flag(help: "Only connections that were refused or got no answer.") var failed = false
  @Flag(help: "Print the latest, and end.") var once = false

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    for (name, what) in [
      (slice, "the slice's name"), (cluster, "the cluster's name"), (namespace, "the namespace"),
    ] {
      if let name { try ArgumentRules.check(name: name, what) }
    }
    let name = service.flatMap { TypedName.namespaced($0) }
    guard name != nil || service == nil else {
      throw AdminError.usage("--service needs NAMESPACE/NAME")
    }
    var listing = FlowListing(
      try common.session(), format: output.output, cluster: cluster, namespace: namespace,
      service: name?.description, showsOnlyFailures: failed)
    try await listing.run(slice: slice, follows: !once)
  }
}
