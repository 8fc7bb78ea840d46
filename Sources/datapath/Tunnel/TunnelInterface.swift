public import Base

/// An input to the core.
public enum TunnelInput: Sendable {
  /// The links that the converged state names now; those missing end at once.
  case configure([LinkConfig])
  /// A handshake datagram that `ReceiveTable.admit` let through.
  case datagram([UInt8], from: TunnelSource)
  /// The newest authentic packet of a session came from another address than its own, or to another one.
  case moved(SessionID, from: IPEndpoint, at: LocalEnd = LocalEnd())
  /// The first authentic packet of an epoch came (`heard` of `ReceiveTable.accept`).
  case heard(SessionID, epoch: UInt64)
  /// A session message that was opened.
  case message(SessionID, [UInt8])
  /// A key is worn (`wantsRekey` of `TransmitTable`).
  case worn(SessionID)
  /// A quiet session has sent data (`takeWoken` of `TransmitTable`).
  case woken(SessionID)
  /// The answer to `TunnelEffect.measure`.
  case traffic(SessionID, SessionTraffic)
  /// The largest datagram that this host's route to a session's target takes. It follows `open` and `retarget`.
  case route(SessionID, datagram: Int)
  /// Every session goes to its next epoch as soon as it may.
  case rekey
  /// A full handshake beside each live session of the slice: a new leaf is in place.
  case renew(slice: String)
  /// Something happened to a TLS stream.
  case stream(StreamChange)
  case tick
  /// Says goodbye on every session.
  case stop
}

/// The data that a session has sent since it was measured last, and when it last received some.
public struct SessionTraffic: Hashable, Sendable {
  public var sentBytes = 0
  /// Whether it has sent datagrams that not every path carries.
  public var isWide = false
  public var receivedAt: Instant?

  public init() {}

  /// Adds what another table has seen.
  public mutating func add(_ other: SessionTraffic) {
    sentBytes += other.sentBytes
    isWide = isWide || other.isWide
    if let time = other.receivedAt { receivedAt = max(time, receivedAt ?? time) }
  }
}

/// A change that the adapter reports about TLS streams over TCP that carry datagrams.
public enum StreamChange: Hashable, Sendable {
  /// Datagrams to this address travel in a stream from now on, and those of the stream come from there.
  /// With the link that it was dialled for; `nil`: the far side dialled it.
  case opened(at: IPEndpoint, LinkID?)
  /// A gateway has answered the link's call to this address.
  case answered(IPEndpoint, LinkID)
  case closed(at: IPEndpoint)
  /// No stream to this link's far side could be opened.
  case failed(LinkID)
}

/// An action that the core requests. Effects are carried out in order.
public enum TunnelEffect: Hashable, Sendable {
  /// Sends a handshake datagram: as it is, or in a relayed packet.
  case send([UInt8], to: TunnelTarget)
  /// Seals a session message on the control lane and sends it to the session's target.
  case sendMessage(SessionID, [UInt8])
  /// The same to an address that the session may move to.
  case challenge(SessionID, [UInt8], at: IPEndpoint, from: LocalEnd = LocalEnd())
  /// The same from the port of a lane, with the flag `PacketHeader.lanePort`.
  case probeLane(SessionID, [UInt8], lane: Int)
  /// The lanes that send from their own ports from now on, a bit for each.
  case lanes(SessionID, UInt16)
  /// Asks for `TunnelInput.traffic`, after the other effects.
  case measure(SessionID)
  /// Sends a datagram with this time to live, so that the NATs that it passes let answers from this address in.
  case openNAT(toward: IPEndpoint, hops: Int)
  /// Gives the spare port of this number a new UDP port, which the kernel chooses.
  case renewPort(Int)
  /// The session's packets go there from now on.
  case retarget(SessionID, TunnelTarget)
  /// The targets for addresses of relayed packets, sorted.
  case relays([RelayEntry])
  /// The session that carries a link's traffic, and that of others who are relayed.
  case active(link: Int, SessionID?)
  /// The tags that handshake datagrams may carry.
  case tags([LinkTag])
  /// A link's figures start from zero.
  case openLink(Int, LinkID)
  case open(SessionOpening)
  case close(SessionID)
  case setBlocks(SessionID, local: [IPPrefix], remote: [IPPrefix])
  /// Keys in the order of the lanes, the control lane last.
  case installReceive(SessionID, epoch: UInt64, [LaneKey])
  /// Sends with this epoch from now on.
  case installSend(SessionID, epoch: UInt64, [LaneKey])
  case removeReceive(SessionID, epoch: UInt64)
  /// No more data until the next epoch.
  case halt(SessionID)
  /// Inner packets that need a larger datagram go in parts from now on; `nil`: none does.
  case limit(SessionID, datagram: Int?)
  case routes(slice: String, [TransmitTable.Route])
  /// The MTU of the slice's device from now on.
  case mtu(slice: String, Int)
  /// Opens a stream to one of these addresses, the best first; `StreamChange` tells what came of it.
  case dial(LinkID, [IPEndpoint])
  /// Ends the stream that was dialled for the link, or the call that is under way.
  case hangUp(LinkID)
  /// An authentic packet came out of the stream that stands for this address: it may stay.
  case trust(IPEndpoint)
  case event(TunnelEvent)
}

public enum TunnelEvent: Hashable, Sendable {
  case reachability(slice: String, cluster: String, reachable: Bool)
  /// A session took over the link's traffic.
  case established(LinkID)
  case handshakeFailed(LinkID, reason: String)
  /// A handshake datagram was refused after it was let through: counted, nothing changed.
  case refusedDatagram(TunnelDrop)
  /// A session went to its next epoch.
  case rekeyed(LinkID, epoch: UInt64)
  /// A session follows the far side to another address.
  case roamed(LinkID, to: IPEndpoint)
  /// A link's packets travel in a TLS stream from now on, or in UDP again.
  case streaming(LinkID, Bool)
}
