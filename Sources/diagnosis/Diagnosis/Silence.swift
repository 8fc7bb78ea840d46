/// The asking peer's evidence about a peer that did not answer.
public struct Silence: Sendable {
  /// The outcome of a TCP connection to the peer's gossip port, from the most telling to the least.
  public enum Contact: Comparable, Sendable {
    case accepted, refused, noAnswer, notTried
  }

  public var addresses: [String] = []
  public var contact = Contact.notTried
  /// Whether the peer announced that it stops.
  public var hasLeft = false
  /// How far its clock was ahead when it was last measured, in seconds; `nil` if it was within the tolerance.
  public var clockOffset: Int?

  public init() {}
}

/// The likely reason why a peer does not answer. It selects the cure.
enum SilenceCause: String {
  /// Gossip still hears it.
  case heardByOthers

  // A host.
  case stopped, notAnswering, noAnswer, wrongClock
  /// Its tunnels answer, so the host runs.
  case gatewayAnswers
  /// A connection to its published address proves nothing.
  case behindNAT, wrongAddress
  /// No other cluster answers the asked peer.
  case askerCutOff

  /// A Pod that no sibling has reported on, so its name and namespace are not known.
  case kubernetes

  // A Pod as its sibling sees it.
  case nodeDown, podNotReady, podMissing

  func cure(_ facts: Facts, in cluster: String) -> (advice: String, command: Template) {
    switch self {
    case .heardByOthers:
      (
        "The peer runs. Allow TCP and UDP between it and the asked peer, and check the load of both.",
        ""
      )
    case .stopped:
      (
        "Start the peer. If the host has left with `starling down`, remove it with `starling delete cluster \(cluster) --force`.",
        "systemctl start starlingd"
      )
    case .notAnswering:
      (
        "Check the peer's load and clock, and that the address still belongs to it.",
        "journalctl -u starlingd -n 50 --no-pager"
      )
    case .noAnswer:
      (
        "Check that the host and the peer run, and allow TCP and UDP to the address. If the address has changed, set `advertise`.",
        "systemctl status starlingd --no-pager"
      )
    case .wrongClock: ("Set the clock.", "timedatectl set-ntp true")
    case .gatewayAnswers:
      (
        "The host runs, because its tunnels answer. If the peer runs too, allow TCP and UDP to the address.",
        "systemctl status starlingd --no-pager"
      )
    case .behindNAT:
      (
        "The peer is behind NAT, so it has to connect first. Check that it runs, and that it may open TCP and UDP "
          + "to the addresses of other peers.",
        "journalctl -u starlingd -n 50 --no-pager"
      )
    case .wrongAddress:
      (
        "Other peers do not reach the published address. Correct `advertise`, or remove it so that the peer publishes "
          + "the host's addresses. Check also that the peer runs.",
        "systemctl status starlingd --no-pager"
      )
    case .askerCutOff:
      (
        "Check the network and the firewall of the asked peer first, or ask a peer of another cluster.",
        ""
      )
    case .kubernetes:
      (
        "This command looks into the cluster. If it finds nothing wrong, allow TCP and UDP to the address.",
        "starling repair --cluster \(cluster)"
      )
    case .nodeDown:
      (
        "The leader starts the Pod on another node. If that takes more than two minutes, delete the Pod, "
          + "and \(facts.claim) if the volume is bound to the node.",
        "kubectl -n \(facts.namespace) delete pod \(facts.pod) --force"
      )
    case .podNotReady:
      (
        "The Pod returns by itself after a restart, or about 90 s after the loss of its node. Otherwise its events say why.",
        "kubectl -n \(facts.namespace) describe pod \(facts.pod)"
      )
    case .podMissing:
      (
        "Run two Pods. If one peer is what you want, take the other's key from `starling members -o json`, "
          + "and run `starling revoke KEY --keep all`.",
        "kubectl -n \(facts.namespace) scale statefulset starling --replicas=2"
      )
    }
  }
}
