/// The reason why the runtime could not run `starling-cni`. A plugin that fails stops every new Pod of the node, so it
/// is then kept out of the list.
public enum PluginObstacle: Error, Hashable, Sendable, CustomStringConvertible {
  case noList(folder: String)
  case invalid(path: String)
  case singlePlugin(path: String)
  case symbolicLink(path: String)
  case version(String, path: String)
  /// The runtime finds this plugin of the list in another folder than the agent's.
  case otherFolder(plugin: String, folder: String)
  /// A file cannot be written, or the copy of the plugin does not run.
  case failed(String)
  case rewritten(path: String)

  /// Whether another program may be in the middle of writing the list.
  public var mayPass: Bool {
    switch self {
    case .noList, .invalid: true
    default: false
    }
  }

  public var description: String {
    "overlay pod needs the plugin \(PluginChain.plugin), but \(cause). \(cure), or use overlay service"
  }

  private var cause: String {
    switch self {
    case .noList(let folder): "\(folder) has no CNI configuration"
    case .invalid(let path): "\(path) is not a valid CNI configuration list"
    case .singlePlugin(let path): "\(path) configures a single plugin, which no other can follow"
    case .symbolicLink(let path): "\(path) is a symbolic link"
    case .version(let version, let path): "\(path) has the CNI version \"\(version)\""
    case .otherFolder(let plugin, let folder): "the cluster's plugin \(plugin) is not in \(folder)"
    case .failed(let reason): reason
    case .rewritten(let path): "another program keeps taking it out of \(path)"
    }
  }

  private var cure: String {
    switch self {
    case .noList: "Name the runtime's directory (--cni-conf; Helm: nodeAgent.cni.confFolder)"
    case .invalid: "Correct the file"
    case .singlePlugin: "Make it a .conflist"
    case .symbolicLink: "Put the file itself there"
    case .version: "Use one of \(CNIVersion.allCases.map(\.rawValue).joined(separator: ", "))"
    case .otherFolder: "Name the runtime's directory (--cni-bin; Helm: nodeAgent.cni.binFolder)"
    case .failed:
      "Give the runtime CNI directories that can be written and run (Helm: nodeAgent.cni)"
    case .rewritten: "Stop that (Cilium: cni.exclusive=false) and restart the agent"
    }
  }
}
