internal import Base
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Nodes
internal import POSIX

/// Says in the status of a node's NodeNetwork how the node's agent fares, when that is another than it
/// says already.
struct NodeReporter: Sendable {
  let node: String
  /// Of the agent.
  let document: String
  let transport: APITransport
  let watch: ClusterWatch
  let logger: Logger
  /// Returns the number of the cluster's nodes.
  let nodeCount: @Sendable () -> Int

  static let manager = "starling-node"
  /// Between two polls; a state is reported after two polls show it.
  static let interval: Duration = .seconds(2)
  /// After a report, taken or not. Random up to this before the first: agents of all nodes may start at
  /// once.
  static let pause: Duration = .seconds(10)

  func run() async {
    let start = SystemClock.now.instant
    let silent = start + Duration.seconds(NodeStatus.silenceSeconds)
    var next = start + Duration.nanoseconds(Int64.random(in: 0...Self.pause.nanoseconds))
    var nextCounts = start
    var last: [Condition]?
    var complaint = ""
    while !Task.isCancelled {
      try? await Task.sleep(for: Self.interval)
      let now = SystemClock.now
      let status = NodeStatus.read(forDocument: document)
      // The agent may be about to start as well.
      guard status != nil || now.instant >= silent else { continue }
      let current = NodeStatus.conditions(status)
      guard exchange(&last, with: current) == current, let current, now.instant >= next,
        let objects = await watch.objects,
        let observed = objects[ObjectID(.nodeNetworks, ObjectKey(name: node))]
      else { continue }
      let before = observed.status["conditions"]
      let conditions = current.json(over: before, generation: nil, now: now.wallMilliseconds)
      let hasCounted = status?.access != observed.status["access"] && now.instant >= nextCounts
      let gro = status?.groJSON
      guard conditions != before || hasCounted || gro != observed.status[GRODevices.statusField]
      else { continue }
      // Counters change all the time: all nodes together write them twice a second at most.
      nextCounts = now.instant + .milliseconds(500 * nodeCount())
      next = now.instant + Self.pause
      let fields = [
        "conditions": conditions, "access": status?.access, GRODevices.statusField: gro,
      ]
      let problem = await write(.object(fields)) ?? ""
      if !problem.isEmpty, problem != complaint {
        logger.warning(
          "cannot report node status", metadata: ["node": "\(node)", "error": "\(problem)"])
      }
      complaint = problem
    }
  }

  private func write(_ status: JSON) async -> String? {
    let object = KubernetesObject(
      .nodeNetworks, ObjectKey(name: node), ["status": status])
    do throws(TransportFailure) {
      let answer = try await transport.send(
        .apply(object, .nodeNetworks, subresource: "status", manager: Self.manager),
        timeout: .seconds(5))
      return answer.isSuccess || answer.failure.isNotFound ? nil : "\(answer.failure)"
    } catch {
      return "\(error)"
    }
  }
}

extension NodeStatus {
  /// `nil` if the agent says nothing, or nothing any more.
  static func read(forDocument document: String) -> Self? {
    let path = path(forDocument: document)
    guard let stamp = FileStamp(path), abs(Int(stamp.age)) < silenceSeconds,
      let content = try? Files.read(path, limit: limit),
      let json = try? JSON(parsing: content.bytes)
    else { return nil }
    return Self(json)
  }
}
