public import Base

/// The objects that a watch follows, and the watch's limits.
public struct WatchConfiguration: Hashable, Sendable {
  public var type: ResourceType
  /// The namespace to watch; empty for all namespaces.
  public var namespace = ""
  public var labelSelector = ""
  public var fieldSelector = ""
  /// The server may not serve this type (its CRD is not installed): then there are none of it.
  public var isOptional = false
  /// The peer may not be allowed to read it (an older role): then it does without.
  public var mayBeForbidden = false
  /// Whether passes wait for the first list. If not, the type is absent from the objects until then.
  public var isAwaited = true
  /// True if readers act on the store's `failure`. Its start and its end then count as changes, of no object.
  public var announcesFailures = false
  /// Paths of members that are read here; all else is dropped, and changes of it are not
  /// changes. Empty: objects are kept whole.
  public var keeps: [[String]] = []
  /// EndpointSlices without this label are kept as `K8s.EndpointSlice.condensed`, unless `keeps` is empty.
  public var condensesEndpointsWithout: String?
  /// True if Pods keep their first volume with a PersistentVolumeClaim, beside `keeps`.
  public var keepsClaim = false
  /// The peers' namespace. Objects of other namespaces lose the label `ObjectNames.importNamespace`, with which a team could
  /// add them to another namespace's service.
  public var home = ""
  /// Objects a page.
  public var pageSize = 500
  /// How long the server is asked to keep a watch open; drawn from the range, so that the watches of
  /// many types do not end together.
  public var watchSeconds = 240...360
  /// Deadline for a page of a list.
  public var listTimeout: Duration = .seconds(60)
  /// Deadline for the head of a watch's response.
  public var openTimeout: Duration = .seconds(30)
  /// A watch without a byte for so long is taken for dead. Servers send a bookmark a minute; where one
  /// does not, a new watch from the same version costs two small requests.
  public var idleTimeout: Duration = .seconds(100)
  /// How long to wait before asking again for a type that is not served.
  public var unservedRetry: Duration = .seconds(10)
  public var limits = ObjectStore.Limits.standard

  public init(_ type: ResourceType) {
    self.type = type
  }

  /// Returns what the watch keeps of an object.
  public func reduce(_ object: KubernetesObject) -> KubernetesObject {
    var object = object
    if object.metadata.at("labels", ObjectNames.importNamespace) != nil, object.namespace != home {
      object.json["metadata"]?["labels"]?[ObjectNames.importNamespace] = nil
    }
    guard !keeps.isEmpty else { return object }
    var kept = object.keeping(keeps)
    if keepsClaim, let claim = K8s.Pod(object).claimNames.first {
      kept.json["spec"]?["volumes"] = [["persistentVolumeClaim": ["claimName": .string(claim)]]]
    }
    guard let label = condensesEndpointsWithout, object.labels[label] == nil else { return kept }
    return K8s.EndpointSlice(kept).condensed
  }
}

/// The reason why a watch does not follow its objects.
public struct WatchFailure: Hashable, Sendable {
  /// The time of the first failure since the watch last made progress.
  public var since: Instant
  public var reason: String

  /// A restart of an API server takes less time.
  public static let patience: Duration = .seconds(15)

  public init(since: Instant, reason: String) { (self.since, self.reason) = (since, reason) }
}

/// A response that has arrived whole.
public struct APIResponse: Hashable, Sendable {
  public var status: Int
  /// The header as it came.
  public var retryAfter: String?
  public var body: [UInt8]

  public init(status: Int, retryAfter: String? = nil, body: [UInt8] = []) {
    self.status = status
    self.retryAfter = retryAfter
    self.body = body
  }

  public var isSuccess: Bool { (200...299).contains(status) }
  public var failure: APIFailure {
    APIFailure(code: status, body: body, retryAfter: retryAfter)
  }
}

/// The reason why a response did not arrive or broke off.
public enum TransportFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// No connection, or it broke.
  case unreachable(String)
  /// The server's certificate, or ours, was not accepted. Never a reason to go on without checks.
  case untrusted(String)
  /// No credentials are available now.
  case noCredentials(String)
  case timedOut
  /// The body is larger than the limit.
  case tooLarge

  public var description: String {
    switch self {
    case .unreachable(let why): "not reachable: \(why)"
    case .untrusted(let why): "not trusted: \(why)"
    case .noCredentials(let why): "no credentials: \(why)"
    case .timedOut: "timed out"
    case .tooLarge: "the answer is too large"
    }
  }
}

extension WatchMachine {
  /// Names one request; answers to an older one are ignored.
  public typealias Call = UInt64

  public enum Input: Sendable {
    case start
    case stop
    /// To a list, or the refusal of a watch.
    case answered(Call, APIResponse)
    /// The head of a watch's response: 200.
    case opened(Call)
    /// Bytes of a watch's response, in any pieces.
    case received(Call, [UInt8])
    /// The request failed, or (`nil`) the server closed the watch in order.
    case ended(Call, TransportFailure?)
    /// At or after `nextDeadline`.
    case tick
    /// Gives up objects of a namespace, to stay within a `WatchBudget`.
    case shed(WatchBudget.Excess)
  }

  public enum Effect: Hashable, Sendable {
    /// `isStream`: a watch, whose body is passed on as it comes.
    case send(Call, APIRequest, isStream: Bool)
    case cancel(Call)
    /// These came, changed or went, ascending, each once: `store` has what they are now.
    case changed([ObjectKey])
    /// The store holds a full list for the first time, or for the first time since the type was not served or did not fit.
    case synced
    case event(WatchEvent)
  }
}

/// An event of a watch, for logs and counters; nothing depends on it.
public enum WatchEvent: Hashable, Sendable {
  /// A list is complete; the number of its objects.
  case listed(Int)
  case watching
  /// The server's memory does not reach back to the known version: all is listed again.
  case gone
  /// The server's versions are lower than the known one, as after a restore of etcd: all is listed again.
  case wentBack
  case refused(APIFailure)
  case failed(TransportFailure)
  /// No byte for longer than the limit.
  case silent
  /// A line that is not an event; the reason.
  case malformed(String)
  /// The type is not served.
  case notServed
  /// Objects of a namespace did not fit.
  case overflowed(String)
  /// An object is set aside, for this reason.
  case unreadable(ObjectKey, String)
}
