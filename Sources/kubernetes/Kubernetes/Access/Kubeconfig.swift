public import Base

/// `~/.kube/config` and the files of `KUBECONFIG`, merged as kubectl does: of two entries with one
/// name the first file's counts, `current-context` is that of the first file that sets one, and
/// relative paths are relative to the file that they stand in.
public struct Kubeconfig: Hashable, Sendable {
  private var clusters: [String: Entry] = [:]
  private var users: [String: Entry] = [:]
  private var contexts: [String: Entry] = [:]
  public private(set) var currentContext = ""

  private struct Entry: Hashable, Sendable {
    var value: Value
    /// Folder of its file, without a slash behind.
    var folder: String
    /// Its file has another entry of this name, with other content.
    var isAmbiguous = false

    func fields(at path: String) throws(AccessError) -> KubeconfigFields {
      guard !isAmbiguous else {
        throw .invalid(path, "is given twice; rename or remove one of the two")
      }
      return try KubeconfigFields(value, at: path)
    }
  }

  public static let entryLimit = 1000

  public init() {}

  public var contextNames: [String] { contexts.keys.sorted() }

  /// Adds a file behind those that were added before.
  ///
  /// - Parameter folder: the file's folder, absolute.
  public mutating func merge(_ document: Value, folder: String) throws(AccessError) {
    let document = try KubeconfigFields(document, at: "")
    if let version = try document.text("apiVersion"), version != "v1" {
      throw .invalid("apiVersion", "\(version.prefix(64)) is not supported; allowed: v1")
    }
    try Self.add(document, "clusters", "cluster", folder, to: &clusters)
    try Self.add(document, "users", "user", folder, to: &users)
    try Self.add(document, "contexts", "context", folder, to: &contexts)
    if currentContext.isEmpty { currentContext = try document.text("current-context") ?? "" }
  }

  private static func add(
    _ document: KubeconfigFields, _ list: String, _ member: String, _ folder: String,
    to entries: inout [String: Entry]
  ) throws(AccessError) {
    var own: [String: Entry] = [:]
    for (item, path) in try document.list(list, limit: entryLimit) {
      // Nothing can refer to an entry without a name.
      guard let name = try KubeconfigFields(item, at: path).text("name") else { continue }
      let value = item[member] ?? .null
      if let first = own[name] {
        if first.value != value { own[name]?.isAmbiguous = true }
      } else {
        own[name] = Entry(value: value, folder: folder)
      }
    }
    entries.merge(own) { first, _ in first }
  }

  /// Returns the access to the cluster of a context.
  ///
  /// - Parameter context: empty: the current one.
  /// - Throws: `AccessError` if the context, its cluster or its user is missing or unusable.
  public func access(context name: String = "") throws(AccessError) -> ClusterAccess {
    let name = name.isEmpty ? currentContext : name
    guard !name.isEmpty else { throw .invalid("current-context", "is not set") }
    guard let context = try contexts[name]?.fields(at: "contexts[\(name)]") else {
      throw .invalid("contexts[\(name)]", "context not found")
    }
    guard let clusterName = try context.text("cluster"), let cluster = clusters[clusterName]
    else { throw .invalid(context.path(of: "cluster"), "cluster not found") }
    let userName = try context.text("user") ?? ""
    guard userName.isEmpty || users[userName] != nil else {
      throw .invalid(context.path(of: "user"), "user not found")
    }
    var access = try Self.read(cluster, at: "clusters[\(clusterName)]")
    if let user = users[userName] {
      let path = "users[\(userName)]"
      access.credentials = try Self.credentials(user, at: path)
      access.impersonation = try Impersonation(user.fields(at: path))
    }
    if case .exec(var plugin) = access.credentials, plugin.provideClusterInfo {
      plugin.readSettings(ofCluster: cluster.value)
      access.credentials = .exec(plugin)
    }
    if let namespace = try context.text("namespace") { access.namespace = namespace }
    return access
  }

  private static func read(_ entry: Entry, at path: String) throws(AccessError) -> ClusterAccess {
    let fields = try entry.fields(at: path)
    guard var server = try fields.text("server") else {
      throw .invalid("\(path).server", "is missing")
    }
    guard server.lowercased().hasPrefix("https://") else {
      throw .refused(
        "\(path).server", "only https:// is supported, because requests contain credentials")
    }
    guard let first = server.dropFirst("https://".count).first, first != ":", first != "/",
      !server.contains(where: \.isWhitespace)
    else { throw .invalid("\(path).server", "expected https://HOST or https://HOST:PORT") }
    if try fields.isTrue("insecure-skip-tls-verify") {
      throw .refused(
        "\(path).insecure-skip-tls-verify",
        "the server's certificate is always checked; give certificate-authority-data")
    }
    while server.hasSuffix("/") { server.removeLast() }
    var access = ClusterAccess(
      server: server,
      certificateAuthority: try material(fields, "certificate-authority", in: entry.folder),
      serverName: try fields.text("tls-server-name"))
    if let url = try fields.text("proxy-url") {
      guard let proxy = APIProxy(url) else { throw .invalid("\(path).proxy-url", APIProxy.rule) }
      access.proxy = proxy
    }
    return access
  }

  private static func credentials(
    _ entry: Entry, at path: String
  ) throws(AccessError) -> ClusterAccess.Credentials {
    let value = entry.value
    let fields = try entry.fields(at: path)
    for name in ["username", "password"] where value[name]?.isSet == true {
      throw .refused("\(path).\(name)", "is not supported; use exec, token or a certificate")
    }
    let certificate = try material(fields, "client-certificate", in: entry.folder)
    let key = try material(fields, "client-key", in: entry.folder)
    if let certificate {
      guard let key else { throw .invalid("\(path).client-key-data", "is missing") }
      return .certificate(certificate: certificate, key: key)
    }
    // A file that can be renewed is better than a copy of its content.
    if let file = try fields.text("tokenFile") { return .tokenFile(absolute(file, entry.folder)) }
    if let token = try token(fields, "token") { return .token(token) }
    if let provider = value["auth-provider"], provider.isSet {
      return .token(try idToken(KubeconfigFields(provider, at: "\(path).auth-provider")))
    }
    if let exec = value["exec"], exec != .null {
      return .exec(try ExecPlugin(exec, folder: entry.folder, at: "\(path).exec"))
    }
    return .none
  }

  private static func token(
    _ fields: KubeconfigFields, _ name: String
  ) throws(AccessError) -> String? {
    guard let text = try fields.text(name) else { return nil }
    // A block of YAML ends with a line break.
    let lines = text.split(whereSeparator: \.isNewline)
    guard lines.count == 1, lines[0].utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f }) else {
      throw .invalid(fields.path(of: name), "expected one line of printable text")
    }
    return String(lines[0])
  }

  /// Returns the token that kubectl has saved. kubectl renews it, and has only this provider left
  /// (k8s.io/client-go, plugin/pkg/client/auth).
  private static func idToken(_ provider: KubeconfigFields) throws(AccessError) -> String {
    guard try provider.text("name") == "oidc" else {
      throw .refused(provider.path(of: "name"), "only oidc is supported")
    }
    let settings = try KubeconfigFields(
      provider.value["config"] ?? .null, at: provider.path(of: "config"))
    guard let token = try token(settings, "id-token") else {
      throw .invalid(settings.path(of: "id-token"), "is missing")
    }
    return token
  }

  /// Data in the document (`NAME-data`) goes before a file's path (`NAME`), as in kubectl.
  private static func material(
    _ fields: KubeconfigFields, _ name: String, in folder: String
  ) throws(AccessError) -> ClusterAccess.Material? {
    if let text = try fields.text("\(name)-data") {
      guard let bytes = Base64.decode(text), !bytes.isEmpty else {
        throw .invalid(fields.path(of: "\(name)-data"), "is not base64")
      }
      return .bytes(bytes)
    }
    guard let file = try fields.text(name) else { return nil }
    return .file(absolute(file, folder))
  }

  static func absolute(_ path: String, _ folder: String) -> String {
    path.hasPrefix("/") ? path : "\(folder)/\(path)"
  }
}

extension Value {
  fileprivate var isSet: Bool { self != .null && self != "" && self != .list([]) }
}
