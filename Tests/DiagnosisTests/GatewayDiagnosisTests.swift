import Base
import Diagnosis
import Testing
import Tunnel

@Suite struct GatewayDiagnosisTests {
  @Test(arguments: [
    ("the certificate of b was refused: expired", true),
    ("TLS failed: sslv3 alert bad certificate; no answer from relays", true),
    ("no answer from certificates.example.org:7900", false),
  ])
  func onlyARefusalIsAboutCertificates(error: String, isFound: Bool) {
    var tunnel = TunnelStatus(
      LinkID(slice: "blue", cluster: "b", replica: "0"), state: .unreachable)
    tunnel.lastError = error
    #expect(
      GatewayDiagnosis(tunnels: [tunnel]).findings(now: 0).map(\.code)
        == (isFound ? ["CertificateInvalid"] : []))
  }
}
