import Base

@testable import Membership

/// One processor, on which the nodes that have input take turns. Work is counted in datagrams read or sent.
final class SharedProcessor {
  private static let turn = 8
  /// The datagrams that a socket holds.
  private static let socket = 200

  /// Work a second.
  var speed: Int
  private(set) var work = 0
  private(set) var isIdle = true
  private let users: Set<Int>?
  private var order: [Int] = []
  private var inputs: [Int: [Membership.Input]] = [:]

  /// - Parameter users: `nil` for all nodes.
  init(speed: Int, users: Set<Int>? = nil) { (self.speed, self.users) = (speed, users) }

  func runs(_ node: Int) -> Bool { users?.contains(node) ?? true }

  /// Whether a node has more than a second's input to read. It then misses probes on streams too.
  func isBehind(_ node: Int) -> Bool { inputs[node]?.count ?? 0 > speed }

  func add(_ input: Membership.Input, for node: Int) {
    isIdle = false
    if inputs[node] == nil { order.append(node) }
    let waiting = inputs[node] ?? []
    if case .messages = input, waiting.count >= Self.socket { return }
    if case .tick = input, waiting.contains(where: { if case .tick = $0 { true } else { false } }) {
      return
    }
    inputs[node, default: []].append(input)
  }

  /// A stream often needs a TLS handshake first.
  func charge(_ effect: Membership.Effect) {
    switch effect {
    case .send: work += 1
    case .sendStream: work += 10
    case .streamProbe: work += 50
    default: break
    }
  }

  /// Returns the length of the next node's turn; `nil` if no node has input.
  func runTurn(_ handle: (Int, Membership.Input) -> Void) -> Duration? {
    isIdle = order.isEmpty
    guard !isIdle else { return nil }
    let (node, before) = (order.removeFirst(), work)
    var rest = (inputs.removeValue(forKey: node) ?? [])[...]
    while work - before < Self.turn, let input = rest.popFirst() {
      work += 1
      handle(node, input)
    }
    if !rest.isEmpty {
      inputs[node] = Array(rest)
      order.append(node)
    }
    return .seconds(work - before) / speed
  }
}
