internal import Base
internal import Kubernetes
internal import Slices

/// The condition and the Event of each slice in which this cluster runs low on addresses.
///
/// Their texts leave out the number in use, which changes with every Pod.
struct AddressWarnings: Hashable, Sendable {
  static let name = "AddressesLow"

  /// Keyed by slice.
  private(set) var conditions: [String: Condition] = [:]

  init(_ all: [AddressUse], cluster: String) {
    for (slice, low) in Dictionary(grouping: all.filter(\.isLow), by: \.slice) {
      let sentences = low.map { use in
        let state =
          use.isExhausted
          ? "this cluster needs more than its \(use.limit) \(use.unit), so \(use.effect)"
          : "this cluster uses 80 % or more of its \(use.limit) \(use.unit)"
        return "\(state); \(use.cure(in: cluster))"
      }
      conditions[slice] = Condition(
        Self.name, true,
        reason: (low.contains(where: \.isExhausted) ? SliceReason.exhausted : .nearlyExhausted)
          .rawValue,
        message: sentences.joined(separator: ". Also, "))
    }
  }

  func statements(_ objects: ClusterObjects) -> Set<EventRecorder.Statement> {
    Set(
      conditions.compactMap { slice, condition in
        objects[ObjectID(.slices, ObjectKey(name: slice))].map {
          .init($0, .slices, isWarning: true, reason: .addressesLow, note: condition.message)
        }
      })
  }
}
