internal import Base
internal import Replication
internal import Slices

/// The writes of exports that the peer was asked for and that the registers lack, as while a quota refuses them.
///
/// The peer repeats a write until it passes. So one that is no longer wanted has to be taken back.
struct OpenWrites: Sendable {
  private var values: [RegisterName: Value?] = [:]

  /// Returns the writes, and for each other open write of the compared services one of the register's present value.
  mutating func completing(
    _ writes: [RegisterWrite], of compared: Changes<ServiceName>, _ view: ClustersetView,
    _ source: some RegisterSource
  ) -> [RegisterWrite] {
    let written = Set(writes.map { RegisterName(scope: $0.scope, path: $0.path) })
    var out = writes
    for (name, value) in values.sorted(by: { $0.key < $1.key }) {
      let present = source.value(name.path, in: name.scope)
      guard present != value, let (slice, service) = Self.export(name.path),
        view.slices[slice] != nil
      else {
        values[name] = nil
        continue
      }
      guard compared.contains(service), !written.contains(name) else { continue }
      values[name] = nil
      out.append(RegisterWrite(scope: name.scope, path: name.path, value: present))
    }
    for write in writes {
      values.updateValue(write.value, forKey: RegisterName(scope: write.scope, path: write.path))
    }
    return out
  }

  private static func export(_ path: String) -> (slice: String, service: ServiceName)? {
    switch SlicePath(path) {
    case .export(let slice, _, let service), .exportShard(let slice, _, let service, _):
      (slice, service)
    default: nil
    }
  }
}
