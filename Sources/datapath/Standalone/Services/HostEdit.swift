public import Base
public import Slices

/// A change of a host's services by a command.
public enum HostEdit: Sendable {
  /// Adds or replaces a service. The value is an entry of `services` in the services file.
  case export(Value)
  case unexport(ServiceName)
  /// Sets the namespace of the host's own programs; `nil` removes it.
  case namespace(String?)
  /// Removes what the services file sets too, so that it does not come back when it leaves the file.
  case yield

  public enum Refusal: Error, Hashable, Sendable {
    case invalid(String)
    /// The services file decides this.
    case inFile(String)
    case notFound(ServiceName)
  }

  /// Returns the commanded services after this change.
  public func applied(to commanded: LocalServices, file: LocalServices) throws(Refusal)
    -> LocalServices
  {
    var out = commanded
    func isInFile(_ name: ServiceName) -> Bool { file.services.contains { $0.service == name } }
    switch self {
    case .export(let entry):
      for service in try Self.read(["services": [entry]]).services {
        guard !isInFile(service.service) else { throw .inFile("the service \(service.service)") }
        out.services.removeAll { $0.service == service.service }
        out.services.append(service)
      }
      out.services.sort { $0.service < $1.service }
    case .unexport(let name):
      guard !isInFile(name) else { throw .inFile("the service \(name)") }
      out.services.removeAll { $0.service == name }
      guard out != commanded else { throw .notFound(name) }
    case .namespace(let name):
      guard file.hostNamespace == nil || file.hostNamespace == name else {
        throw .inFile("hostNamespace")
      }
      if file.hostNamespace == nil { out.hostNamespace = name }
    case .yield:
      let listed = Set(file.services.map(\.service))
      out.services.removeAll { listed.contains($0.service) }
      if file.hostNamespace != nil { out.hostNamespace = nil }
    }
    // The next start has to read it.
    return try Self.read(out.document)
  }

  private static func read(_ document: Value) throws(Refusal) -> LocalServices {
    do {
      return try LocalServices(document)
    } catch {
      throw .invalid(error.description)
    }
  }
}
