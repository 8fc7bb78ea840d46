public import Base

extension Changes<ObjectID> {
  /// Returns the keys of the changed objects of one type, or `everything` if all may have changed.
  public func keys(of type: ResourceType, or everything: @autoclosure () -> [ObjectKey])
    -> [ObjectKey]
  {
    guard case .only(let ids) = self else { return everything() }
    return ids.filter { $0.type == type }.map(\.key)
  }
}
