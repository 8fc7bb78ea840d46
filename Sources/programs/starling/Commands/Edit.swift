import Admin
import ArgumentParser

struct Edit: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "edit",
    abstract: "Edit a slice in your editor ($VISUAL, $EDITOR, or vi).",
    discussion: """
      If the text has errors, the command writes them into the file and opens the editor again. If \
      another admin changed the slice meanwhile, nothing is sent and your text is kept.

      Example:
        EDITOR=nano starling slice edit blue
      """, shouldDisplay: false)

  @Argument(help: "The word slice, or slice/NAME.", completion: .list(["slice"]))
  var kind: String

  @Argument(help: "Name of the slice.", completion: .names(.slices))
  var name: String?

  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let session = try common.session(preview.kind(change.format))
    let name = try ObjectArguments.one(kind, name, of: [.slices], verb: "edit").name
    try await Self.edit(name, change, session)
  }

  static func edit(_ name: String, _ change: ChangeOptions, _ session: AdminSession) async throws {
    let isChanged = try await session.edit(slice: name) { edited in
      var request = change.request(bases: [name: edited.base ?? ""])
      request.ifUnchanged = true
      try await session.change(request) { snapshot throws(AdminError) in
        try ChangePlan(applying: [edited], to: snapshot)
      }
    }
    if !isChanged { session.note("nothing was changed") }
  }
}
