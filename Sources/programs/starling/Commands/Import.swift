import Admin
import ArgumentParser

struct Import: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import",
    abstract: "Convert another system's configuration into manifests.",
    shouldDisplay: false, subcommands: [KubeSlice.self, Submariner.self, Cilium.self])

  struct Input: ParsableArguments {
    @OptionGroup var manifest: ManifestOption
    @Flag(help: "Fail (status 1) if an object cannot be converted.") var strict = false
  }

  struct Submariner: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "submariner",
      abstract: "Convert the clusters of a Submariner broker into a slice.",
      discussion: """
        ServiceExports stay as they are. Differences go to standard error. Nothing is sent.

        Example:
          kubectl get clusters.submariner.io,serviceexports -A -o yaml \\
            > submariner.yaml
          starling slice import submariner -f submariner.yaml --cidr 10.11.0.0/16
        """)

    @OptionGroup var input: Input
    @Option(help: "Name of the slice.") var slice = "submariner"
    @Option(help: "A private CIDR that no cluster uses.") var cidr: String
    @OptionGroup var common: CommonOptions

    func run() async throws {
      try common.session().convert(
        .submariner(slice: slice, cidr: cidr), input.manifest.files, exports: false,
        isStrict: input.strict)
    }
  }

  struct Cilium: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "cilium",
      abstract: "Convert Cilium's global Services into ServiceExports.",
      discussion: """
        Run it for each cluster. Differences go to standard error. Nothing is sent.

        Example:
          kubectl get services -A -o yaml > services.yaml
          starling slice import cilium -f services.yaml |
            kubectl apply --server-side -f -
        """)

    @OptionGroup var input: Input
    @OptionGroup var common: CommonOptions

    func run() async throws {
      try common.session().convert(
        .cilium, input.manifest.files, exports: true, isStrict: input.strict)
    }
  }

  struct KubeSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "kubeslice",
      abstract: "Convert KubeSlice's SliceConfigs, QoS profiles and exports into manifests.",
      discussion: """
        Writes manifests to standard output, and to standard error each difference and each field \
        without a counterpart. Nothing is sent. With --exports it writes the ServiceExports for \
        the clusters instead, for `kubectl apply --server-side` in each of them.

        Example:
          kubectl get sliceconfigs,sliceqosconfigs -A -o yaml > kubeslice.yaml
          starling slice import kubeslice -f kubeslice.yaml | starling apply -f -
        """)

    @OptionGroup var input: Input

    @Flag(help: "Write the ServiceExports instead of the slices.")
    var exports = false

    @Option(
      help: ArgumentHelp(
        "With --exports: only the ServiceExports of this cluster.", valueName: "cluster"))
    var cluster: String?

    @OptionGroup var common: CommonOptions

    func run() async throws {
      try common.session().convert(
        .kubeSlice, input.manifest.files, exports: exports, cluster: cluster, isStrict: input.strict
      )
    }
  }
}
