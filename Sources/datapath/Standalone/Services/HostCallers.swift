public import Base
public import Slices

/// Finds the namespace of a caller on a host.
public struct HostCallers: Sendable {
  private var addresses: [IPAddress: String] = [:]
  private let ranges: [String: [IPPrefix]]

  public init(_ services: LocalServices, slices: [HostSlice]) {
    ranges = services.rangesByNamespace()
    for (namespace, owned) in services.addressesByNamespace() {
      for address in owned { addresses[address] = namespace }
    }
    for part in slices.flatMap(\.families) { addresses[part.gatewayAddress] = part.hostNamespace }
  }

  public func namespace(of address: IPAddress) -> String? {
    addresses[address] ?? ranges.first { $0.value.hold(address) }?.key
  }
}
