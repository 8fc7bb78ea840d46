internal import Controller
internal import Logging
internal import POSIX
internal import PeerIO
internal import TunnelIO

extension PeerHost {
  private static let addressInterval: Duration = .seconds(1)

  /// Makes the published addresses follow the host, and the tunnels follow the names of gateways, until the task is
  /// cancelled.
  func followAddresses() async {
    // The `AddressFollower` publishes the addresses of a Service.
    let hasService =
      configuration.platform == .kubernetes && configuration.kubernetes.advertiseService != nil
    var addresses = PacedValue(configuration.gossipAddresses)
    while (try? await Task.sleep(for: Self.addressInterval)) != nil {
      guard let joined = current else { continue }
      if !hasService {
        _ = addresses.follow(configuration.gossipAddresses, now: SystemClock.instant)
        joined.engine.advertise(ifNew: addresses.value, logger: logger)
      }
      guard let platform = joined.platform else { continue }
      platform.followAddresses()
      platform.passes.names.refresh(tunnels: platform.gatewayStatuses.flatMap(\.tunnels))
    }
  }
}

extension PeerEngine {
  /// Publishes and logs the addresses, unless the peer has them already.
  func advertise(ifNew addresses: [String], logger: Logger) {
    guard addresses != advertised else { return }
    advertise(addresses)
    guard !addresses.isEmpty else {
      return logger.warning("this host has no address that other peers can reach")
    }
    logger.notice(
      "advertising new addresses", metadata: ["addresses": "\(addresses.joined(separator: ","))"])
  }
}
