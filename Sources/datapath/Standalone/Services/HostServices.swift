public import Base
public import Slices

/// Joins all that decides a host's services and workloads.
public struct HostServices: Equatable, Sendable {
  /// The content of the services file. It comes before `commanded`.
  public var file = LocalServices()
  /// The services and the namespace that commands have set.
  public var commanded = LocalServices()
  /// The addresses of endpoints' names.
  public var answers: [String: [IPAddress]] = [:]
  /// The host's addresses, without those of slices.
  public var own: Set<IPAddress> = []

  public init() {}

  private var services: [LocalService] {
    guard !commanded.services.isEmpty else { return file.services }
    let listed = Set(file.services.map(\.service))
    return file.services + commanded.services.filter { !listed.contains($0.service) }
  }

  /// The names to look up.
  public var names: Set<String> { Set(services.flatMap(\.names).map(\.name)) }

  /// The services with the addresses of their names, and the workloads with the host's own programs.
  public var inEffect: LocalServices {
    var out = LocalServices(services: services, workloads: file.workloads)
    for (index, service) in out.services.enumerated() where !service.names.isEmpty {
      var seen = Set(service.endpoints.map(\.address))
      out.services[index].endpoints += service.names.flatMap {
        $0.endpoints(for: answers[$0.name] ?? [])
      }.filter { seen.insert($0.address).inserted }
    }
    out.hostNamespace = file.hostNamespace ?? commanded.hostNamespace
    if let namespace = out.hostNamespace {
      let endpoints = services.flatMap(\.endpoints).map(\.address).filter { !$0.isLoopback }
      let free = own.subtracting(file.workloads.flatMap(\.addresses)).subtracting(endpoints)
      out.workloads.append(LocalWorkload(namespace: namespace, addresses: free.sorted()))
    }
    return out
  }

  /// Returns a sentence for each name that gives its service no endpoint.
  ///
  /// - Parameter errors: those of the last lookups, keyed by name.
  public func emptyNames(errors: [String: String]) -> [(service: LocalService, detail: String)] {
    services.flatMap { service in
      service.names.compactMap { entry -> (service: LocalService, detail: String)? in
        let found = answers[entry.name] ?? []
        guard entry.endpoints(for: found).isEmpty else { return nil }
        guard let first = found.first else {
          return errors[entry.name].map { (service, "\(entry.name) has no address: \($0)") }
        }
        let within = entry.within.map(\.description).joined(separator: ", ")
        return (service, "\(entry.name) resolves to \(first), which is not within \(within)")
      }
    }
  }
}
