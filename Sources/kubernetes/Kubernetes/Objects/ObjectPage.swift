public import Base

/// An object as it arrives in a list or a watch.
public enum ReceivedObject: Sendable {
  case readable(KubernetesObject)
  /// The API server accepts objects that are nested more deeply, or are larger, than the parser allows.
  case unreadable(ObjectKey, version: String, reason: String)

  /// Returns `nil` if the text does not even have a name.
  public init?(_ span: JSONSpan) {
    do throws(JSONError) {
      guard let object = KubernetesObject(try span.parse()) else { return nil }
      self = .readable(object)
    } catch {
      let metadata = span.members(["metadata"])["metadata"]
      let found = metadata?.members(["name", "namespace", "resourceVersion"]) ?? [:]
      guard let name = found["name"]?.string else { return nil }
      self = .unreadable(
        ObjectKey(namespace: found["namespace"]?.string ?? "", name: name),
        version: found["resourceVersion"]?.string ?? "", reason: "\(error)")
    }
  }

  public var key: ObjectKey {
    switch self {
    case .readable(let object): object.key
    case .unreadable(let key, _, _): key
    }
  }

  public var object: KubernetesObject? {
    if case .readable(let object) = self { object } else { nil }
  }
}

/// One page of a list. Each object is parsed separately, so that no object can make the others unreadable.
public struct ObjectPage: Sendable {
  public let version: String
  /// The token for the next page; empty on the last page.
  public let token: String
  private let spans: [JSONSpan]

  /// Returns `nil` if the body is not a list.
  public init?(_ body: [UInt8]) {
    let members = JSONSpan(body[...]).members(["metadata", "items"])
    guard let items = members["items"],
      let spans = items.items ?? (items.bytes.elementsEqual("null".utf8) ? [] : nil)
    else { return nil }
    let metadata = members["metadata"]?.members(["resourceVersion", "continue"]) ?? [:]
    version = metadata["resourceVersion"]?.string ?? ""
    token = metadata["continue"]?.string ?? ""
    self.spans = spans
  }

  /// The objects, each parsed when it is accessed. An item without a name is `nil`.
  public var items: some Sequence<ReceivedObject?> { spans.lazy.map(ReceivedObject.init) }

  /// The readable objects.
  public var objects: [KubernetesObject] { items.compactMap { $0?.object } }
}

/// The number of objects to ask for in a page. It shrinks while pages are too large, and grows again after the large objects.
///
/// The size may change within a list, because a token has only a version and a key (`continueToken` in k8s.io/apiserver).
public struct PageSize: Sendable {
  public private(set) var count: Int
  private let most: Int

  public init(_ most: Int) { (count, self.most) = (most, most) }

  /// Returns false if pages cannot get smaller.
  public mutating func shrink() -> Bool { exchange(&count, with: (count + 3) / 4) != count }

  /// Records the size of a page that has arrived.
  public mutating func record(bytes: Int) {
    if bytes < JSONLimits.page.bytes / 16 { count = min(most, count * 2) }
  }
}
