public import API
internal import Base
internal import POSIX
internal import PeerIO
internal import Replication
internal import Slices
internal import Standalone

extension PeerHost {
  public func host() async throws -> APIHost {
    guard configuration.platform == .standalone else {
      throw APIProblem.conflict(
        "This peer does not manage its host: its platform is \(configuration.platform).",
        fix: configuration.platform == .kubernetes
          ? "Name the cluster with --context."
          : "Set the option `platform` to standalone, and restart starlingd.")
    }
    return APIHost(
      commanded: commanded.services.document,
      nameServers: configuration.standalone.dnsListen.map(\.description),
      zones: current?.identity.genesis.zones ?? [])
  }

  public func change(host request: APIHostChange) async throws -> APIHost {
    _ = try await host()
    do {
      try commanded.apply(
        try HostEdit(request), file: current?.platform?.fileServices ?? LocalServices())
    } catch let refusal as HostEdit.Refusal {
      let path = configuration.standalone.services ?? "the services file"
      throw switch refusal {
      case .invalid(let reason): APIProblem.badRequest(reason)
      case .inFile(let what): APIProblem.conflict("\(path) has \(what).", fix: "Change it there.")
      case .notFound(let name):
        APIProblem.notFound("This host does not export \(name).", fix: "See `starling get host`.")
      }
    } catch let error as SystemError {
      throw APIProblem.unavailable("The change cannot be saved: \(error)")
    }
    return try await host()
  }
}

extension HostEdit {
  fileprivate init(_ request: APIHostChange) throws(APIProblem) {
    let parts = request.unexport?.split(separator: "/").map(String.init)
    switch (request.export, parts, request.hostNamespace) {
    case (let entry?, nil, nil): self = .export(entry)
    case (nil, let parts?, nil) where parts.count == 2:
      self = .unexport(ServiceName(namespace: parts[0], name: parts[1]))
    case (nil, nil, let name?): self = .namespace(name.isEmpty ? nil : name)
    default:
      throw .badRequest("Give one of export, unexport (namespace/name) and hostNamespace.")
    }
  }
}
