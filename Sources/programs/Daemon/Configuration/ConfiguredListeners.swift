public import API
public import Identity

extension APIListeners {
  /// All listeners that the configuration asks for.
  ///
  /// - Parameter issueLeaf: a fresh leaf of the cluster's CA for the API over TCP; asked for at the
  ///   first connection and then as leaves grow old.
  public func all(
    _ configuration: DaemonConfiguration,
    issueLeaf: @escaping @Sendable () throws -> LeafIdentity
  ) -> [HTTPListener] {
    var listeners = [
      unix(configuration.api.unixSocket, maximumConnections: configuration.api.maximumConnections)
    ]
    if let endpoint = configuration.api.listen {
      listeners.append(
        network(
          endpoint, maximumConnections: configuration.api.maximumConnections,
          pushesPerMinute: configuration.api.pushesPerMinute,
          trustsLoopback: configuration.api.trustsLoopback, issueLeaf: issueLeaf))
    }
    if let endpoint = configuration.metricsListen { listeners.append(metrics(endpoint)) }
    return listeners
  }
}
