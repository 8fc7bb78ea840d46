internal import Base
public import Kubernetes

/// The Pod that has opened a connection.
public struct CallingPod: Hashable, Sendable {
  public var key: ObjectKey
  /// Empty if the Pod is known by its name alone.
  public var serviceAccount = ""
  public var node = ""
}

extension NodePods {
  func caller(at address: IPAddress?, named name: String?, time: UInt64) -> CallingPod? {
    if let parts = name?.split(separator: "/").map(String.init), parts.count == 2 {
      let key = ObjectKey(namespace: parts[0], name: parts[1])
      let pod = self[key] ?? departedPod(key)
      return CallingPod(key: key, serviceAccount: pod?.account ?? "", node: pod?.node ?? "")
    }
    return address.flatMap { owner(of: $0, at: time) }.map {
      CallingPod(key: $0.key, serviceAccount: $0.pod.account, node: $0.pod.node)
    }
  }
}
