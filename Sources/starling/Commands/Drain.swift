import Admin
import ArgumentParser

struct Drain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Stop sending new connections to a cluster.",
    discussion: """
      Every cluster stops resolving and load-balancing to its exports. Established connections \
      finish. Services that no other cluster exports stop answering; the command lists them first.

      Example, before an upgrade of eu-1:
        starling drain eu-1 --wait
      """)

  @Argument(help: "Name of the cluster.", completion: .names(.clusters)) var cluster: String
  @OptionGroup var change: ChangeOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    try await common.session().drain(cluster: cluster, true, change.request())
  }
}

struct Undrain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Send connections to a drained cluster again.",
    discussion: """
      Example:
        starling undrain eu-1 --wait
      """)

  @Argument(help: "Name of the cluster.", completion: .names(.clusters)) var cluster: String
  @OptionGroup var change: ChangeOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    try await common.session().drain(cluster: cluster, false, change.request())
  }
}
