import Admin
import ArgumentParser

struct Delete: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete",
    abstract: "Delete a slice, or remove a cluster.",
    discussion: """
      A slice that still has namespaces, or a cluster that is still a member of slices, is refused \
      without --force. Removing a cluster revokes its admission and the grants of its peers: the \
      peers lose all access and report the phase `removed`.

      Example:
        starling delete slice/blue
        starling delete cluster eu-1 --force
      """)

  @OptionGroup var object: ObjectArguments

  @Flag(help: "Delete even if it is in use.")
  var force = false

  @OptionGroup var change: ChangeOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let session = try common.session()
    let (kind, name) = try object.one()
    switch kind {
    case .slices:
      var request = change.request()
      request.needsConfirmation = true
      try await session.change(request) { snapshot throws(AdminError) in
        try ChangePlan(deleting: name, from: snapshot, force: force)
      }
    case .clusters:
      try await session.remove(cluster: name, force: force, change.request())
    default: throw AdminError.usage("only a slice or a cluster can be deleted")
    }
  }
}
