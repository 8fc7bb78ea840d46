internal import API

extension PeerHost {
  /// Why the copy of the state in the cluster's Secret is not current; `nil` if it is, or if this peer keeps none.
  var stateCopyProblem: APIWarning? { current?.stateVault?.problem }

  func startStateVault(_ joined: Joined) -> StateVault? {
    guard let home = joined.platform?.home else { return nil }
    let vault = StateVault(
      configuration, home.transport, namespace: home.namespace, logger: logger)
    vault?.start(joined.engine)
    return vault
  }
}
