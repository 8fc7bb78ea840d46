public import Base

/// `GET /v1/host`, on the Unix socket of a host's peer.
public struct APIHost: Codable, Hashable, Sendable {
  /// The services and the namespace that commands have set, as a services file.
  public var commanded: Value
  /// The addresses of the name server, `ip:port`.
  public var nameServers: [String]
  /// The zones of the ClusterSet; empty before the peer has joined one.
  public var zones: [String]

  public init(commanded: Value, nameServers: [String], zones: [String]) {
    self.commanded = commanded
    self.nameServers = nameServers
    self.zones = zones
  }
}

/// The body of `POST /v1/host`. It has one of its fields.
public struct APIHostChange: Codable, Hashable, Sendable {
  /// An entry of `services` in the services file, to add or replace.
  public var export: Value?
  /// The service to remove, `namespace/name`.
  public var unexport: String?
  /// The namespace of the host's own programs; empty removes it.
  public var hostNamespace: String?

  public init(export: Value? = nil, unexport: String? = nil, hostNamespace: String? = nil) {
    self.export = export
    self.unexport = unexport
    self.hostNamespace = hostNamespace
  }
}
