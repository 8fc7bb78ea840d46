internal import Base

/// The field `check` of a service in the services file: a request that each endpoint has to answer with 200 to 399.
public struct HTTPCheck: Hashable, Sendable {
  public var path: String
  /// A TCP port of the service.
  public var port: UInt16

  /// The most endpoints that a host checks in this way. Others get the usual probe.
  public static let limit = 256

  init?(_ parent: FieldReader, ports: [ServicePort]) {
    var reader = parent
    let rule = "a path such as /healthz, of at most 256 characters that a URL allows"
    let path = reader.parsed("http", allowed: rule) { Self.isPath($0) ? $0 : nil }
    if reader.isAbsent("http") { reader.missing("http", allowed: rule) }
    let numbers = ports.filter { $0.transport == .tcp }.map(\.port)
    let port = reader.integer("port", in: 1...65_535).map { UInt16($0) } ?? numbers.first
    reader.refuseUnknownFields()
    guard let port, numbers.contains(port) else {
      reader.report(
        "port", "is not a TCP port of the service",
        allowed: numbers.isEmpty ? "none" : numbers.map(String.init).joined(separator: ", "))
      return nil
    }
    guard let path else { return nil }
    self.path = path
    self.port = port
  }

  /// Other clusters see this in place of the path.
  public var digest: String { String(StableHash.of("\(port)\(path)"), radix: 36) }

  var entry: Value { ["http": .string(path), "port": .integer(Int64(port))] }

  /// The characters of a path and a query in RFC 3986 sections 3.3 and 3.4.
  private static func isPath(_ text: String) -> Bool {
    text.first == "/" && text.utf8.count <= 256
      && text.allSatisfy {
        $0.isASCII && ($0.isLetter || $0.isNumber || "-._~%!$&'()*+,;=:@/?".contains($0))
      }
  }
}
