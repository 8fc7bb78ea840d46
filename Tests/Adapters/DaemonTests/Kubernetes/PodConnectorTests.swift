import API
import Base
import Foundation
import Kubernetes
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import Admin
@testable import Fixtures
@testable import Identity
@testable import KubernetesIO

/// The way to a peer through an API server, which carries bytes alone.
@Suite(.adapter) struct PodConnectorTests {
  private let pod = ObjectKey(namespace: "starling-system", name: "starling-0")

  /// A PEM file's text of a certificate.
  private func pem(_ der: [UInt8]) -> String {
    "-----BEGIN CERTIFICATE-----\n\(Data(der).base64EncodedString())\n-----END CERTIFICATE-----\n"
  }

  @Test func thePeersOwnCertificateIsCheckedThroughAPortForward() async throws {
    try await APIServerFixture.with { fixture in
      let signer = fixture.peer.reader.signer

      try await FakePods(forwardedPort: fixture.networkPort).with { access in
        try await PortForward.with(PodConnector(access), to: [pod], port: 7443) { socket in
          func status(_ authorities: String) async throws -> APIStatus {
            try await PeerClient.with(
              .kubernetes(context: "eu"), through: socket, authorities: authorities, signer: signer
            ) { client in
              // Two at a time need two connections.
              async let other = client.get("/v1/status", as: APIStatus.self)
              let first = try await client.get("/v1/status", as: APIStatus.self)
              _ = try await other
              return first
            }
          }
          #expect(try await status(pem(fixture.authority.certificate)).phase == .joined)
          let stranger = try ClusterCA(cluster: "eu-1", clusterSet: fixture.peer.id)
          await #expect(throws: AdminError.self) { try await status(pem(stranger.certificate)) }
        }
      }
    }
  }

  @Test func aRefusalSaysWhy() async throws {
    try await FakePods().with { access in
      var access = access
      access.credentials = .token("another")
      do {
        _ = try await PortForward.with(PodConnector(access), to: [pod], port: 7443) { _ in
          Issue.record("it was let in")
        }
      } catch let failure as APIFailure {
        #expect(failure.isForbidden && failure.message == "not you")
      }
    }
  }

  @Test func aServerWithAnotherCertificateIsNotTrusted() async throws {
    let other = try FakeCertificates()
    try await FakePods().with { access in
      var access = access
      access.certificateAuthority = .bytes(Array(other.authorityPEM.utf8))
      await #expect(throws: TransportFailure.self) {
        try await PodConnector(access).run(["true"], in: pod, container: "peer")
      }
    }
  }

  /// A listener with a full queue ignores SYNs (listen(2)). Only a client that still waits learns that it has closed.
  @Test func aCommandWaitsForABusyServer() async throws {
    let group = MultiThreadedEventLoopGroup.singleton
    let busy = try await ServerBootstrap(group: group).serverChannelOption(.backlog, value: 0)
      .serverChannelOption(.autoRead, value: false).bind(host: "127.0.0.1", port: 0).get()
    let port = try #require(busy.localAddress?.port)
    let queued = try await ClientBootstrap(group: group).connect(host: "127.0.0.1", port: port)
      .get()
    defer { queued.close(promise: nil) }
    try await FakePods().with { access in
      var access = access
      access.server = "https://127.0.0.1:\(port)"
      busy.eventLoop.scheduleTask(in: APITransport.connectTimeout + .seconds(1)) {
        busy.close(promise: nil)
      }
      let failure = await #expect(throws: TransportFailure.self) {
        try await PodConnector(access).run(["true"], in: pod, container: "peer")
      }
      #expect(String(describing: failure).contains("refused"))
    }
  }

  @Test func aCommandReadsItsInputToTheEnd() async throws {
    let large = [UInt8](repeating: 65, count: 100_000)
    let pods = try FakePods { words, input in
      words == ["starling", "push", "-"] ? (input == large ? 0 : 2, "\(input.count)") : (7, "?")
    }
    try await pods.with { access in
      let connector = PodConnector(access)
      let done = try await connector.run(
        ["starling", "push", "-"], in: pod, container: "peer", input: large)
      #expect(done.exitCode == 0 && String(decoding: done.output, as: UTF8.self) == "100000")
      // Sometimes the whole answer and the close arrive in one read.
      for _ in 0..<20 {
        let failed = try await connector.run(["other"], in: pod, container: "peer")
        #expect(failed.exitCode == 7)
      }
    }
  }
}
