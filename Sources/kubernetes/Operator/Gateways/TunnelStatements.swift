internal import Base
public import Kubernetes

/// Statements for people about a gateway's tunnels, as Events on its SliceGateway.
public enum TunnelStatements {
  /// Returns the statements that follow from a gateway's last report on one slice, about the SliceGateway `object`.
  public static func of(
    _ report: SliceGatewayReport, on object: KubernetesObject
  ) -> Set<EventRecorder.Statement> {
    func statement(_ reason: EventReason, isWarning: Bool, _ note: String)
      -> EventRecorder.Statement
    {
      EventRecorder.Statement(
        object, .sliceGateways, isWarning: isWarning, reason: reason, note: note)
    }
    // The state of the tunnels is not known.
    if report.isSilent {
      return [statement(.gatewaySilent, isWarning: true, "the gateway's process does not report")]
    }
    var out: Set<EventRecorder.Statement> = []
    if !report.failure.isEmpty {
      out.insert(statement(.sliceNotServed, isWarning: true, report.failure))
    }
    for (remote, tunnels) in Dictionary(grouping: report.tunnels, by: \.remote) {
      if tunnels.contains(where: { $0.state == .established }) {
        out.insert(
          statement(.tunnelEstablished, isWarning: false, "cluster \(remote) is reachable"))
      } else if tunnels.contains(where: { $0.state == .unreachable }) {
        out.insert(
          statement(.tunnelUnreachable, isWarning: true, "no tunnel to cluster \(remote) answers"))
      }
    }
    // The expiry changes with the certificate, so each new certificate causes an Event.
    if let expiry = report.tunnels.compactMap({ $0.figures[.localCertificateExpiry] }).min() {
      let time = CivilDate.rfc3339(UInt64(max(0, expiry)) &* 1000)
      out.insert(
        statement(
          .certificateInUse, isWarning: false, "a new certificate is in use, valid until \(time)"))
    }
    return out
  }
}
