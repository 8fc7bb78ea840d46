public import Base

/// An endpoint of the services file that has a DNS name for its address, as a managed database has.
public struct EndpointName: Hashable, Sendable {
  public var name: String
  /// The addresses that the name may stand for. Without them, a name server could export any machine.
  public var within: [IPPrefix]
  /// Empty if the endpoint has none.
  public var hostname: String
  public var ready: Bool

  /// The limit of the names of one service.
  static let limit = 16

  /// Returns the name in lower case; `nil` if the text is not a name. Digits and dots alone are a mistyped address.
  static func valid(_ text: String) -> String? {
    let name = text.lowercased()
    let isName =
      NameRules.isDomain(name.hasSuffix(".") ? String(name.dropLast()) : name)
      && name.split(separator: ".").last?.first?.isLetter == true
    return isName ? name : nil
  }

  /// Returns the endpoints for the answer of a lookup. A hostname stands for one address of each family.
  public func endpoints(for addresses: [IPAddress]) -> [LocalService.Endpoint] {
    var families: Set<IPAddress.Family> = []
    return addresses.sorted().filter {
      within.hold($0) && (hostname.isEmpty || families.insert($0.family).inserted)
    }.map { address in
      var endpoint = LocalService.Endpoint(address: address, hostname: hostname, ready: ready)
      endpoint.isResolved = true
      return endpoint
    }
  }

  var entry: Value {
    var fields: [String: Value] = [
      "address": .string(name), "within": .list(within.map { .string("\($0)") }),
      "ready": .bool(ready),
    ]
    if !hostname.isEmpty { fields["hostname"] = .string(hostname) }
    return .map(fields: fields)
  }
}
