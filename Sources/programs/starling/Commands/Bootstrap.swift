import Admin
import ArgumentParser
import Base
import Everyday
import Operator

struct Bootstrap: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "bootstrap",
    abstract: "Write Helm values and manifests with which clusters connect themselves.",
    discussion: """
      For clusters that you deploy from Git. The command needs no access to any cluster. It creates a ClusterSet, and \
      writes values.yaml, namespace.yaml and secret.yaml for each cluster. Applied in any order, they form the \
      ClusterSet with the slice `default`. Keep secret.yaml out of Git.

      At least one cluster needs a DNS name or a reserved address that leads to its Service `starling`. A further \
      cluster gets the images and the DNS adapter of the first one, unless you name others.

      Example:
        starling cluster bootstrap --out fleet \\
          --cluster eu=peers.eu.example.org --cluster us

      Example, a further cluster:
        starling cluster bootstrap --out fleet --cluster ap
      """)

  @Option(
    help: ArgumentHelp(
      "A cluster, with the address at which the others reach it. May be given several times.",
      valueName: "name[=host[:port]]"))
  var cluster: [String]

  @Option(
    help: ArgumentHelp(
      "The directory for the files; the same in each run.", valueName: "directory"),
    completion: .directory)
  var out: String

  @Option(
    help: ArgumentHelp(
      "The slice's CIDR, which no cluster may use. Default: one in 10.0.0.0/8.", valueName: "cidr"),
    transform: IPPrefix.init(typed:))
  var cidr: IPPrefix?

  @Option(help: ArgumentHelp("Name of a new ClusterSet, a DNS label.", valueName: "name"))
  var name = "fleet"

  @Option(
    help: ArgumentHelp(
      "Where nodes pull the images from: REGISTRY/starling and REGISTRY/starling-node.",
      valueName: "registry"))
  var registry: String?

  @Option(help: ArgumentHelp("The images' tag. Default: that of the chart.", valueName: "tag"))
  var tag: String?

  @Option(
    help: ArgumentHelp(
      "How the clusters' DNS forwards slice names: coredns, coredns-custom, kube-dns or none. Default: coredns.",
      valueName: "adapter"))
  var dns: String?

  @Option(help: ArgumentHelp("Number of peers in each cluster, 1 or 2.", valueName: "count"))
  var peers = 2

  @Option(
    help: ArgumentHelp(
      "The time in which the clusters have to join, at most 720h.", valueName: "duration"))
  var ttl: DurationArgument = .seconds(720 * 3600)

  @Flag(help: "Write new Secrets for these clusters, in place of expired or lost ones.")
  var renew = false

  @Flag(help: "Leave new keys unencrypted. For tests.")
  var noPassphrase = false

  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func validate() throws {
    try ImageOptions.check(registry: registry, tag: tag)
    guard (1...2).contains(peers) else { throw ValidationError("--peers takes 1 or 2.") }
    guard ClusterDNSPlanner.Adapter(rawValue: dns ?? "none") != nil else {
      throw ValidationError("--dns takes coredns, coredns-custom, kube-dns or none.")
    }
  }

  func run() async throws {
    var bootstrap = try GitBootstrap(
      try cluster.map { try GitBootstrap.Cluster($0) }, in: out, try common.session(preview.kind()))
    (bootstrap.clusterSet, bootstrap.cidr, bootstrap.peers) = (name, cidr, peers)
    (bootstrap.registry, bootstrap.tag, bootstrap.dnsAdapter) = (registry, tag, dns)
    (bootstrap.lifetimeMilliseconds, bootstrap.isEncrypted) = (ttl.milliseconds, !noPassphrase)
    bootstrap.renews = renew
    try await bootstrap.run()
  }
}
