import Admin
import ArgumentParser
import Base
import Everyday
import Slices

struct Slice: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "slice",
    abstract: "Create and change slices.",
    subcommands: [
      CreateSlice.self, JoinSlice.self, LeaveSlice.self, GrowSlice.self, EditSlice.self,
      Shown<Rollback>.self, Shown<Import>.self,
    ])

  struct CreateSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "create", abstract: "Create a slice.",
      discussion: """
        Without options, the slice has all clusters with all their namespaces, and a CIDR that none of them uses. \
        Like the slice of `install`, it has cluster.local names, lets traffic follow replicas, and allows front doors.

        A Kubernetes cluster that you name with --context becomes a member, and the slice's namespaces get its label there.

        Example:
          starling slice create blue --wait

        Example, in Kubernetes:
          starling slice create blue --namespace pay --context eu --context us
        """)

    @Argument(help: "Name of the slice.", transform: TypedName.slice) var slice: String

    @Option(
      help: ArgumentHelp(
        "A member. May be given several times. Default: all clusters.", valueName: "name"),
      completion: .names(.clusters), transform: TypedName.cluster)
    var cluster: [String] = []

    @Option(
      name: .shortAndLong,
      help: ArgumentHelp(
        "A namespace of each member. May be given several times. Default: all.", valueName: "name"))
    var namespace: [String] = []

    @Option(
      help: ArgumentHelp(
        "The slice's CIDR. Default: a free one in 10.0.0.0/8.", valueName: "prefix"),
      transform: IPPrefix.init(typed:))
    var cidr: IPPrefix?

    @OptionGroup var printing: PrintOptions
    @OptionGroup var change: ChangeOptions
    @OptionGroup var clusters: ContextOptions

    func run() async throws {
      try ArgumentRules.check(name: slice, "the slice's name")
      var creation = SliceCreation(slice, try clusters.session(printing.kind(change.format)))
      (creation.clusters, creation.contexts) = (cluster, clusters.contexts)
      (creation.namespaces, creation.cidr) = (namespace, cidr)
      try await printing.isPrinted ? creation.print() : creation.run(change.request())
    }
  }

  struct JoinSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "join",
      abstract: "Add a cluster to a slice, or change its membership.",
      discussion: """
        Options that you leave out keep their value, or get their default.

        Example:
          starling slice join blue us-1 --namespace shop --namespace pay --wait
        """)

    @Argument(help: "Name of the slice.", completion: .names(.slices), transform: TypedName.slice)
    var slice: String
    @Argument(
      help: "Name of the cluster.", completion: .names(.clusters), transform: TypedName.cluster)
    var cluster: String

    @Option(
      name: .shortAndLong,
      help: ArgumentHelp(
        "A namespace of the cluster to include, or * for all. May be given several times.",
        valueName: "name"))
    var namespace: [String] = []

    @Option(help: ArgumentHelp("How other clusters reach the gateways.", valueName: "type"))
    var gateway: GatewayArgument?

    @Option(help: ArgumentHelp("Number of gateways.", valueName: "n"))
    var replicas: Int?

    @Option(
      help: ArgumentHelp(
        "Index of the cluster's address block. Default: a free one.", valueName: "n"))
    var block: Int?

    @OptionGroup var change: ChangeOptions
    @OptionGroup var preview: PreviewOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
      let membership = SliceMembership(
        cluster: cluster, namespaces: namespace.isEmpty ? nil : namespace,
        gateway: gateway?.exposure, replicas: replicas, block: block)
      let session = try common.session(preview.kind(change.format))
      var hasNamespaces = true
      try await session.change(change.request()) { snapshot throws(AdminError) in
        let members = try SliceWork.manifest(slice, snapshot).members
        hasNamespaces = !namespace.isEmpty || members.contains { $0.cluster == cluster }
        return try SliceWork.join(slice, membership, snapshot)
      }
      guard !hasNamespaces else { return }
      session.note(
        "warning: \(cluster) has no namespace in slice \(slice), so it cannot export. To give it all: starling slice join \(slice) \(cluster) --namespace '*'"
      )
    }
  }

  struct LeaveSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "leave", abstract: "Remove a cluster and its exports from a slice.",
      discussion: """
        Example:
          starling slice leave blue us-1 --wait
        """)

    @Argument(help: "Name of the slice.", completion: .names(.slices), transform: TypedName.slice)
    var slice: String
    @Argument(
      help: "Name of the cluster.", completion: .names(.clusters), transform: TypedName.cluster)
    var cluster: String
    @OptionGroup var absence: AbsenceOption
    @OptionGroup var change: ChangeOptions
    @OptionGroup var preview: PreviewOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
      try await common.session(preview.kind(change.format)).change(change.request()) {
        snapshot throws(AdminError) in
        try SliceWork.leave(slice, cluster, snapshot, ignoresAbsent: absence.ignoreNotFound)
      }
    }
  }

  struct GrowSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "grow", abstract: "Give a cluster a further block of a slice's addresses.",
      discussion: """
        Addresses and connections stay. All members need a release that knows further blocks.

        Example:
          starling slice grow blue us-1 --wait
        """)

    @Argument(help: "Name of the slice.", completion: .names(.slices), transform: TypedName.slice)
    var slice: String
    @Argument(
      help: "Name of the cluster.", completion: .names(.clusters), transform: TypedName.cluster)
    var cluster: String
    @OptionGroup var change: ChangeOptions
    @OptionGroup var preview: PreviewOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
      try await common.session(preview.kind(change.format)).change(change.request()) {
        snapshot throws(AdminError) in
        try SliceWork.grow(slice, cluster, snapshot)
      }
    }
  }

  struct EditSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "edit", abstract: Edit.configuration.abstract,
      discussion: Edit.configuration.discussion)

    @Argument(help: "Name of the slice.", completion: .names(.slices), transform: TypedName.slice)
    var slice: String
    @OptionGroup var change: ChangeOptions
    @OptionGroup var preview: PreviewOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
      try await Edit.edit(slice, change, try common.session(preview.kind(change.format)))
    }
  }
}

struct GatewayArgument: ExpressibleByArgument {
  var exposure: MemberGateway.Exposure

  init?(argument: String) {
    guard let exposure = MemberGateway.Exposure(rawValue: argument) else { return nil }
    self.exposure = exposure
  }

  static var allValueStrings: [String] { MemberGateway.Exposure.allCases.map(\.rawValue) }
}
