public import API
public import Base
internal import FoundationEssentials
internal import Identity
public import Replication
public import Slices

/// The converged registers as one peer answered them, with what a new write has to know.
public struct RegisterSnapshot: Sendable {
  /// The registers that plans read.
  public private(set) var table = RegisterTable()
  private var contexts: [RegisterName: VersionVector] = [:]
  /// The keys of `contexts` that a slice's base covers, by slice.
  private var sliceRegisters: [String: Set<RegisterName>] = [:]
  /// The greatest HLC reading that was seen: a new changeset's is greater.
  public private(set) var latest: HybridTime = .zero
  public private(set) var clusterSet: Digest?

  /// Creates an empty snapshot, for the first signature of a ClusterSet.
  public init() {}

  public init(_ answer: APIRegisters) {
    clusterSet = answer.clusterSet
    latest = answer.hlc
    for register in answer.registers {
      let name = RegisterName(scope: register.scope, path: register.path)
      setContext(register.context, of: name)
      for value in register.values { latest = max(latest, value.hlc) }
      if let first = register.values.first, let value = first.value {
        table[register.path, register.scope] = Register(
          value: value, time: first.hlc, changeset: first.changeset)
      }
    }
  }

  /// All dots seen of a register: the context of a write that follows them.
  public func context(of path: String, in scope: Scope = .clusterset) -> VersionVector {
    contexts[RegisterName(scope: scope, path: path)] ?? VersionVector()
  }

  /// Returns the paths of the slices' registers that end in `suffix`, with those of deleted registers.
  package func slicePaths(endingIn suffix: String) -> Set<String> {
    var paths: Set<String> = []
    for names in sliceRegisters.values {
      for name in names where name.path.hasSuffix(suffix) { paths.insert(name.path) }
    }
    return paths
  }

  /// Returns the snapshot as it will be once a cluster is admitted. It is for plans that are only checked or shown.
  package func admitting(_ request: TokenRequest) throws(AdminError) -> RegisterSnapshot {
    let path = SlicePath.cluster(request.cluster).text
    var next = self
    next.table.apply([
      RegisterWrite(path: path, value: try request.admission(over: table.value(path)))
    ])
    return next
  }

  /// Returns the snapshot as it will be once a cluster has joined with this release. It is for the same plans.
  package func joining(_ cluster: String) -> RegisterSnapshot {
    let peer = ClusterInfo.Peer(
      key: PublicKey(words: (0, 0, 0, 0)), addresses: [], abilities: .current)
    let info = ClusterInfo(certificateAuthority: [], peers: [peer])
    var next = self
    next.table.apply([RegisterWrite(path: SlicePath.clusterInfo(cluster).text, value: info.value)])
    return next
  }

  /// Adds a changeset that was signed here and has not reached the peer yet, so that the next one
  /// follows it instead of making its dots again.
  public mutating func include(_ changeset: Changeset) {
    latest = max(latest, changeset.time)
    for write in changeset.writes {
      let name = RegisterName(scope: changeset.scope, path: write.path)
      var context = contexts[name] ?? VersionVector()
      guard !context.covers(changeset.author, write.counter) else { continue }
      context.merge(write.context)
      context.include(changeset.author, write.counter)
      setContext(context, of: name)
      table[write.path, changeset.scope] = write.value.map {
        Register(value: $0, time: changeset.time, changeset: changeset.id)
      }
    }
  }

  private mutating func setContext(_ context: VersionVector, of name: RegisterName) {
    contexts[name] = context
    guard name.scope == .clusterset, name.path.hasPrefix("slice/") else { return }
    let slice = String(name.path.dropFirst("slice/".count).prefix { $0 != "/" })
    sliceRegisters[slice, default: []].insert(name)
  }

  /// Names the state of a slice's registers: another one as soon as any of them is written to.
  public func base(ofSlice slice: String) -> Digest {
    var writer = ByteWriter()
    for name in (sliceRegisters[slice] ?? []).sorted() {
      writer.text(name.path)
      let entries = contexts[name]?.entries ?? []
      writer.u32(UInt32(truncatingIfNeeded: entries.count))
      for entry in entries {
        writer.bytes32(entry.author)
        writer.u64(entry.counter)
      }
    }
    return Sodium.sha256(writer.bytes)
  }
}
