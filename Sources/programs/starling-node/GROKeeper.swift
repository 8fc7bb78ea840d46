import Glibc
import NodeHost
import Nodes
internal import POSIX

/// Turns `rx-udp-gro-forwarding` on for the `GRODevices` if the admin allows it, and off again where it has done so.
struct GROKeeper {
  /// The devices on which the setting is off, although it would work.
  private(set) var wasted: [String] = []
  private let isAllowed: Bool
  /// The file with the devices that an agent has changed, one on each line.
  private let path: String
  private var kept: [String]?

  init(_ options: NodeOptions) {
    isAllowed = options.allowsGROForwarding
    path = "\(options.stateFolder)/gro-devices"
  }

  /// - Parameter verifies: true to look at the same devices again.
  mutating func keep(_ devices: [String], verifies: Bool = false) throws {
    guard kept != devices || (verifies && !devices.isEmpty) else { return }
    kept = nil
    let feature = DeviceFeature.udpGROForwarding
    wasted = devices.filter { device in
      (try? DeviceFeature.gro.state(of: device).isOn) == true
        && (try? feature.state(of: device) == (isOn: false, canChange: true)) == true
    }
    let wanted = isAllowed ? devices : []
    let changed = Files.exists(path) ? try read() : []
    for device in changed.subtracting(wanted) where if_nametoindex(device) != 0 {
      try feature.set(false, on: device)
    }
    // The record comes first, so that no change is left without one.
    let record = changed.union(wasted).intersection(wanted)
    if record != changed { try write(record) }
    if isAllowed {
      for device in wasted { try feature.set(true, on: device) }
      wasted = []
    }
    kept = devices
  }

  private func read() throws -> Set<String> {
    let text = String(decoding: try Files.read(path).bytes, as: UTF8.self)
    return Set(text.split(separator: "\n").map(String.init))
  }

  private func write(_ devices: Set<String>) throws {
    guard !devices.isEmpty else { return try Files.remove(path) }
    try Files.makeDirectory(Files.directory(of: path))
    let text = devices.sorted().map { "\($0)\n" }.joined()
    try Files.replace(path, with: Array(text.utf8), isOnlyWriter: true)
  }
}
