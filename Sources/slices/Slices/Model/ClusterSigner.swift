public import Base

/// The key with which a Kubernetes cluster signs its Slice objects. The key can do nothing until an admin grants it slices.
public enum ClusterSigner {
  /// Returns the path of the register in which a cluster publishes the public key.
  public static func path(of cluster: String) -> String { "cluster/\(cluster)/signer" }

  public static func value(_ key: PublicKey) -> Value { ["key": .string(key.hex)] }

  /// Reads the register's value; `nil` if it has no key.
  public static func key(in value: Value?) -> PublicKey? {
    value?["key"]?.string.flatMap { PublicKey(hex: $0) }
  }
}
