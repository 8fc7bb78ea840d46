internal import CNode
public import POSIX

/// A setting of a network device in the calling thread's namespace, as `ethtool -k` lists it.
public enum DeviceFeature: String, Sendable {
  case checksums = "tx-checksum-ip-generic"
  case gro = "rx-gro"
  /// From Linux 5.12 on.
  case udpGROForwarding = "rx-udp-gro-forwarding"

  /// Returns the state. A feature that the kernel lacks is off, and cannot change.
  public func state(of device: String) throws(SystemError) -> (isOn: Bool, canChange: Bool) {
    let bits = try request(device, -1)
    return (bits & 1 != 0, bits & 2 != 0)
  }

  public func set(_ isOn: Bool, on device: String) throws(SystemError) {
    _ = try request(device, isOn ? 1 : 0)
  }

  private func request(_ device: String, _ wanted: Int32) throws(SystemError) -> Int32 {
    let result = starling_node_feature(device, rawValue, wanted)
    guard result >= 0 else { throw SystemError("\(rawValue) of \(device)", -result) }
    return result
  }
}
