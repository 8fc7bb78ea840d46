package import Base
package import Glibc
internal import NIOCore

/// Tries a port before a server needs it.
package enum PortCheck {
  /// Returns the `errno` of binding a socket as the peer's servers do; `nil` if that works.
  package static func error(binding endpoint: IPEndpoint, _ kind: __socket_type) -> Int32? {
    let family = endpoint.address.family == .v4 ? AF_INET : AF_INET6
    let number = socket(family, Int32(kind.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard number >= 0 else { return errno }
    defer { close(number) }
    var isOn: Int32 = kind == SOCK_STREAM ? 1 : 0
    setsockopt(number, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
    guard let address = try? endpoint.socketAddress() else { return EINVAL }
    return address.withSockAddr { bind(number, $0, socklen_t($1)) == 0 ? nil : errno }
  }
}
