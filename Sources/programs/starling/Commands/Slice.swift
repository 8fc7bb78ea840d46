import Admin
import ArgumentParser
import Slices

struct Slice: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "slice",
    abstract: "Add a cluster to a slice, remove it, or give it more addresses.",
    subcommands: [JoinSlice.self, LeaveSlice.self, GrowSlice.self])

  struct JoinSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "join",
      abstract: "Add a cluster to a slice, or change its membership.",
      discussion: """
        Options that you leave out keep their value, or get their default.

        Example:
          starling slice join blue us-1 --namespace shop --namespace pay --wait
        """)

    @Argument(help: "Name of the slice.", completion: .names(.slices)) var slice: String
    @Argument(help: "Name of the cluster.", completion: .names(.clusters)) var cluster: String

    @Option(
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
    @OptionGroup var common: CommonOptions

    func run() async throws {
      let membership = SliceMembership(
        cluster: cluster, namespaces: namespace.isEmpty ? nil : namespace,
        gateway: gateway?.exposure, replicas: replicas, block: block)
      try await common.session().change(change.request()) { snapshot throws(AdminError) in
        try SliceWork.join(slice, membership, snapshot)
      }
    }
  }

  struct LeaveSlice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "leave", abstract: "Remove a cluster and its exports from a slice.",
      discussion: """
        Example:
          starling slice leave blue us-1 --wait
        """)

    @Argument(help: "Name of the slice.", completion: .names(.slices)) var slice: String
    @Argument(help: "Name of the cluster.", completion: .names(.clusters)) var cluster: String
    @OptionGroup var change: ChangeOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
      try await common.session().change(change.request()) { snapshot throws(AdminError) in
        try SliceWork.leave(slice, cluster, snapshot)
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

    @Argument(help: "Name of the slice.", completion: .names(.slices)) var slice: String
    @Argument(help: "Name of the cluster.", completion: .names(.clusters)) var cluster: String
    @OptionGroup var change: ChangeOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
      try await common.session().change(change.request()) { snapshot throws(AdminError) in
        try SliceWork.grow(slice, cluster, snapshot)
      }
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
