import ArgumentParser
import Installer

/// Where `install` and `upgrade` get the images.
struct ImageOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Where nodes pull the images from: REGISTRY/starling and REGISTRY/starling-node.",
      valueName: "registry"))
  var registry: String?

  @Option(
    help: ArgumentHelp(
      "The images' tag. Default: this release; a later install keeps the installed tag.",
      valueName: "tag"))
  var tag: String?

  @Option(
    help: ArgumentHelp(
      "A directory of deploy/images or deploy/release. Its images are imported on every node, without a registry.",
      valueName: "directory"))
  var from: String?

  var source: ImageChoice { ImageChoice(registry: registry, tag: tag, folder: from) }

  func validate() throws {
    guard from == nil || registry == nil else {
      throw ValidationError("Give either --from or --registry.")
    }
    try Self.check(registry: registry, tag: tag)
  }

  static func check(registry: String?, tag: String?) throws {
    if let registry,
      registry.hasSuffix("/") || registry.contains("//") || registry.contains(where: \.isWhitespace)
    {
      throw ValidationError(
        "--registry takes HOST or HOST/PATH, without a scheme and without a slash at the end.")
    }
    if let tag, tag.isEmpty || tag.contains(where: { $0.isWhitespace || $0 == "/" }) {
      throw ValidationError("--tag takes the tag alone, such as v1.")
    }
  }
}
