public import Base
internal import Glibc
internal import Nodes
public import POSIX

/// Sends hand-built VXLAN packets over IPv4 from the calling thread's namespace.
public final class VXLANSocket {
  private let file: Descriptor

  public init() throws(SystemError) {
    let number = socket(AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard number >= 0 else { throw SystemError("a UDP socket", errno) }
    file = Descriptor(number)
  }

  /// A packet that the kernel refuses is lost, as any may be.
  public func send(_ payload: [UInt8], from source: IPAddress, to node: IPAddress) {
    var target = sockaddr_in()
    target.sin_family = sa_family_t(AF_INET)
    target.sin_port = UInt16(KernelPlan.vxlanPort).bigEndian
    withUnsafeMutableBytes(of: &target.sin_addr) { $0.copyBytes(from: node.bytes) }
    payload.withUnsafeBytes { bytes in
      withUnsafeBytes(of: target) {
        _ = DatagramSocket.send(bytes, on: file.number, from: source, to: $0)
      }
    }
  }
}
