/// What an exporter's probes say of a ready endpoint, the best first. An endpoint serves only while no better one does.
public enum EndpointHealth: String, CaseIterable, Comparable, Hashable, Sendable {
  /// No probe speaks against it.
  case answering
  /// It answers again, and has not done so for long enough.
  case recovering
  case failing

  private var rank: Int { self == .answering ? 0 : self == .recovering ? 1 : 2 }

  public static func < (a: Self, b: Self) -> Bool { a.rank < b.rank }
}

extension ServiceExport {
  /// Returns the export for the clients of one port, whom the silence of other ports does not concern. A port without
  /// probes counts as silent if none answers.
  public func forClients(of port: ServicePort) -> ServiceExport {
    var out = self
    if port.transport == .tcp {
      out.silentPorts.removeAll { $0 != port.port }
    } else if !answeredPorts.isEmpty {
      out.silentPorts = []
    }
    return out
  }
}
