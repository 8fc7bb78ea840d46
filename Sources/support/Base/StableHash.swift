/// A hash that is the same in every process, release and machine, unlike `Hasher`. Not for security.
public enum StableHash {
  /// FNV-1a (Fowler, Noll, Vo) over the bytes, then the finalizer of SplitMix64.
  public static func of(_ text: String) -> UInt64 { fold(text.utf8) }
  /// The same for the UTF-8 of a text.
  public static func of(bytes: [UInt8]) -> UInt64 { fold(bytes) }

  private static func fold(_ bytes: some Sequence<UInt8>) -> UInt64 {
    var hash: UInt64 = 0xcbf2_9ce4_8422_2325
    for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
    return mix(hash)
  }

  public static func mix(_ value: UInt64) -> UInt64 {
    var z = value
    z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
    z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
    return z ^ (z >> 31)
  }
}
