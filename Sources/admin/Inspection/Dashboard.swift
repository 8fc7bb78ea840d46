package import Admin
internal import Base
internal import HTTPTypes
internal import Hummingbird
internal import Logging
internal import NIOCore

extension AdminSession {
  /// `starling dashboard`: serves the page on loopback until the process is stopped.
  ///
  /// Other users of this machine and other pages in the browser can reach loopback, so all paths begin with a secret. The
  /// browser chooses only among the known services, and never gets the key.
  package func dashboard(port: UInt16) async throws {
    _ = try await withPeer { try await $0.bytes("/v1/overview") }
    let model = DashboardModel(self)
    let secret = (0..<16).map { _ in UInt8.random(in: 0...255) }.hex
    let router = Router()
    let files = [
      ("", "text/html", PackageResources.index_html),
      ("page.css", "text/css", PackageResources.page_css),
      ("page.js", "text/javascript", PackageResources.page_js),
      ("calls.js", "text/javascript", PackageResources.calls_js),
    ]
    for (name, type, bytes) in files {
      router.get(RouterPath("\(secret)/\(name)")) { _, _ in Self.response(type, bytes) }
    }
    router.get(RouterPath("\(secret)/data")) { request, _ in
      let known = request.uri.queryParameters.get("since").flatMap { Int($0) } ?? 0
      return Self.response("application/json", await model.changes(since: known))
    }
    router.get(RouterPath("\(secret)/explain")) { request, _ in
      let service = request.uri.queryParameters.get("service") ?? ""
      guard let answer = await model.explanation(of: service) else {
        return Response(status: .notFound)
      }
      return Self.response("application/json", answer)
    }
    router.post(RouterPath("\(secret)/doctor")) { _, _ in
      await model.requestDoctor()
      return Response(status: .noContent)
    }
    let polling = Task { await model.run() }
    defer { polling.cancel() }
    try await Application(
      router: router, configuration: .init(address: .hostname("127.0.0.1", port: Int(port))),
      onServerRunning: { channel in
        self.note("Open this address in a browser on this machine. Ctrl-C stops the server.")
        self.print("http://127.0.0.1:\(channel.localAddress?.port ?? 0)/\(secret)/\n")
      }, logger: Logger(label: "dashboard") { _ in SwiftLogNoOpLogHandler() }
    ).runService()
  }

  private static func response(_ type: String, _ bytes: [UInt8]) -> Response {
    let headers: HTTPFields = [
      .contentType: "\(type); charset=utf-8", .cacheControl: "no-store",
      .xContentTypeOptions: "nosniff",
      .contentSecurityPolicy: "default-src 'self'; img-src data:; frame-ancestors 'none'",
    ]
    return Response(
      status: .ok, headers: headers, body: .init(byteBuffer: ByteBuffer(bytes: bytes)))
  }
}
