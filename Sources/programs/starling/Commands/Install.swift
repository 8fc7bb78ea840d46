import Admin
import ArgumentParser
import Installer
import InstallerIO
import Slices

struct Install: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "install",
    abstract: "Install Starling in Kubernetes clusters, and connect them.",
    discussion: """
      Checks all clusters, applies Starling's objects, and detects addresses and DNS. It creates a ClusterSet, \
      or joins the one in your context file, and sends a test request between all clusters where the slice allows it. \
      A cluster gets two peers if two of its nodes can run one. After a failure, or after a cluster has grown, run the same command \
      again. It keeps the choices of an earlier install that no flag changes, and your edits of its objects. It \
      upgrades a cluster that runs an earlier release.

      A cluster is known by the UID of its namespace kube-system. A name that another cluster has is refused: \
      give another with --cluster, or free it with `starling cluster replace`.

      Example:
        starling install --context eu --context us
        starling install --context third                 # later: a third cluster
        starling install --context eu --plan             # print what would change
        starling install --context eu --print            # print the objects
        starling install --print                         # those of every cluster

      The images come from a registry, or from the directory that `deploy/release` made:
        starling install --context eu --context us --registry registry.example.org
        starling install --context eu --context us --from release-files
      """)

  @Option(
    help: ArgumentHelp("A kubeconfig context, once for each cluster.", valueName: "name"),
    completion: .contexts)
  var context: [String] = []

  @Option(
    help: ArgumentHelp(
      "The cluster's name in the ClusterSet, in the order of the contexts. Default: the one that it has, else from the context's name.",
      valueName: "name"))
  var cluster: [String] = []

  @Option(help: ArgumentHelp("Name of a new ClusterSet, a DNS label.", valueName: "name"))
  var name = "fleet"

  @OptionGroup var images: ImageOptions

  @Option(
    help: ArgumentHelp(
      "Storage class of the peers' volumes. Default: the cluster's default, else no volumes.",
      valueName: "name"))
  var storageClass: String?

  @Flag(help: "Give the peers of a new install an emptyDir in place of a volume.")
  var noVolume = false

  @Option(
    help: ArgumentHelp(
      "Address at which other clusters reach the peer; needs a single --context. May be given several times. Default: its load balancer, "
        + "else a NodePort.", valueName: "host:port"))
  var address: [String] = []

  @Option(
    help: ArgumentHelp(
      "How the cluster's DNS forwards slice names: coredns, coredns-custom, kube-dns or none. Default: detected.",
      valueName: "adapter"))
  var dns: String?

  @OptionGroup var platform: PlatformOptions

  @Option(help: ArgumentHelp("The slice that the clusters join.", valueName: "name"))
  var slice = "default"

  @OptionGroup var printing: PrintOptions

  @Flag(help: "Go on although an edit is lost, a node is down or tunnels are lost.")
  var force = false

  @Flag(help: "Skip the test requests between the clusters.")
  var noCheck = false

  @Flag(help: "Leave new keys unencrypted. For tests.")
  var noPassphrase = false

  @OptionGroup var common: SessionOptions

  func validate() throws {
    guard !context.isEmpty || printing.isPrinted else {
      throw ValidationError(
        "Name a cluster with --context; `kubectl config get-contexts` shows them.")
    }
    guard address.isEmpty || context.count == 1 else {
      throw ValidationError("--address is for one --context.")
    }
    guard !noVolume || storageClass == nil else {
      throw ValidationError("Give --storage-class or --no-volume, not both.")
    }
  }

  func run() async throws {
    try ArgumentRules.check(name: slice, "the slice's name")
    for entry in address { try ArgumentRules.check(address: entry, "the address") }
    if let storageClass, !storageClass.isEmpty, !NameRules.isDomain(storageClass) {
      throw ValidationError("--storage-class takes lower-case letters, digits, dashes and dots.")
    }
    var request = InstallRequest(contexts: context, clusters: cluster)
    request.choices.images = images.source
    (request.choices.storageClass, request.choices.wantsVolumes) = (storageClass, !noVolume)
    (request.choices.addresses, request.choices.dns) = (address, try platform.adapter(dns))
    request.choices.exposure = try platform.exposure()
    request.choices.platform = try platform.choices()
    (request.clusterSet, request.slice, request.force) = (name, slice, force)
    request.mode = printing.isPrinted ? .showObjects : printing.plan ? .showPlan : .install
    (request.isEncrypted, request.isChecked) = (!noPassphrase, !noCheck)
    request.arguments = Array(CommandLine.arguments.drop { $0 != "install" }.dropFirst())
    var installation = Installation(try common.session(), request)
    try await installation.run()
  }
}

struct Uninstall: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "uninstall",
    abstract: "Remove Starling from a Kubernetes cluster.",
    discussion: """
      Removes the cluster from its slices and the ClusterSet, and restores its DNS, nodes and namespaces. If \
      another cluster has the same name, it revokes only this cluster's peers. It keeps your keys and the \
      objects of others, and with them the namespace or the CRDs of the MCS API that they need. It refuses \
      an installation that Helm made.

      Example:
        starling uninstall --context us --plan
        starling uninstall --context us
      """)

  @Option(
    help: ArgumentHelp("The kubeconfig context of the cluster.", valueName: "name"),
    completion: .contexts)
  var context: String

  @Option(
    help: ArgumentHelp(
      "The cluster's name in the ClusterSet, if its peer is already gone.", valueName: "name"))
  var cluster: String?

  @Flag(help: "Continue if no other cluster is reachable. The cluster then stays admitted.")
  var force = false

  @OptionGroup var preview: PreviewOptions

  @Flag(name: [.customShort("y"), .long], help: "Do not ask for confirmation.")
  var yes = false

  @OptionGroup var common: SessionOptions

  func run() async throws {
    try await Removal(
      try common.session(preview.kind()), context: context, cluster: cluster, force: force,
      isConfirmed: yes
    ).run()
  }
}
