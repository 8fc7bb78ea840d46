internal import Base
internal import Kubernetes
internal import Operator

/// Runs the standby's `ReserveKeeper`. It outlives the peers, and shares their trouble with the API server.
final class SimulatedStandby {
  private let server: SimulatedAPIServer
  private let site: Site
  private var keeper = ReserveKeeper()
  private var objects = ClusterObjects()
  private var changed = Changes<ObjectID>.all
  private lazy var worker = Worker(site) { [unowned self] in compare(then: $0) }

  private static let round: Duration = .milliseconds(100)

  init(server: SimulatedAPIServer, site: Site) {
    self.server = server
    self.site = site
  }

  func objectChanged(_ id: ObjectID) {
    guard id.type == .endpointSlices else { return }
    if let object = server[id] {
      objects.put(ReserveKeeper.watched.reduce(object), id.type)
    } else {
      objects.remove(id)
    }
    changed.formUnion(.only([id]))
    worker.request()
  }

  private func compare(then done: @escaping () -> Void) {
    let actions = keeper.actions(objects, changed: changed.drain(), now: site.now)
    if !actions.isEmpty || keeper.deadline != nil { worker.request() }
    site.after(Self.round) { [self] in
      for action in actions
      where (try? server.answer(action.request, for: action.id).get().isSuccess) == true {
        site.log("the standby switches \(action.id)")
      }
      done()
    }
  }
}
