public import Base
public import Slices

/// One port of an endpoint, as kube-proxy has it.
public struct TransportEndpoint: Hashable, Sendable {
  public var endpoint: IPEndpoint
  public var transport: TransportProtocol

  public init(_ endpoint: IPEndpoint, _ transport: TransportProtocol) {
    self.endpoint = endpoint
    self.transport = transport
  }
}
