internal import Base
internal import Kubernetes

/// The way in which the routes of an ordinary name reach its clients. `rules` is the one table of what follows from that.
/// On `RemotePath.nodes`, each way whose chooser is the proxy also has diversions. With `proxyOnly` they miss the clients.
///
/// Every client of a Service gets what its EndpointSlices list, and only Pods of the slice reach other clusters. So borrowed
/// endpoints usually stay out of kube-proxy's choice while an own Pod serves, and diversions carry out the traffic policy.
enum Delivery: Equatable, Sendable {
  /// The usual way: node agents divert the connections of the slice's Pods before kube-proxy sees them.
  case diverted
  /// The same in a cluster with older manifests, which has no `ReserveKeeper`.
  case divertedByOlderAgents
  /// The same while all own Pods terminate, and another namespace of the slice has a mesh, which uses only ready endpoints.
  case leavingWithMesh
  /// Diversions do not reach the clients: the cluster has no agents, the network plugin or a mesh chooses first, or the
  /// namespace has no label.
  case proxyOnly
  /// The Service has outside clients, which cannot reach other clusters. Their load balancer may take a ready endpoint as a
  /// sign that this cluster serves. So it lists none of another cluster if diversions reach all of the slice's clients.
  case exposed(isDiverted: Bool)
  /// With `span=true` the user says that all clients can use borrowed endpoints.
  case spanning(isDiverted: Bool)
  /// The same, while kube-proxy needs no borrowed endpoint: each port has an own Pod, and agents divert.
  case spanningHidden
  /// Nodes let all clients of the Service pass to other clusters.
  case frontDoor
  /// The slice has no overlay, so all clients reach other clusters.
  case direct
  /// The Service is headless. `isSpanning` is true if all its clients can use borrowed endpoints.
  case dns(isSpanning: Bool)
  /// The Service has `internalTrafficPolicy: Local`, and borrows nothing.
  case nodeLocal

  /// One row of the table.
  struct Rules {
    enum Chooser { case proxy, dns, nobody }

    /// Who gets the selected endpoints of other clusters from the EndpointSlices, beside an own Pod.
    enum Readers {
      case nobody
      /// Meshes and ingress controllers. kube-proxy does not see the EndpointSlices.
      case meshes
      /// kube-proxy too. Nodes give callers outside of the slice the own Pods.
      case proxy
      /// All clients, and all of them reach other clusters.
      case allClients
    }

    /// How an endpoint is listed, by the state of the Service's own Pods.
    struct Listings {
      var ready: BorrowedListing
      var terminating: BorrowedListing
      var withoutPods: BorrowedListing

      init(
        _ ready: BorrowedListing, _ terminating: BorrowedListing,
        _ withoutPods: BorrowedListing = .ready
      ) {
        (self.ready, self.terminating, self.withoutPods) = (ready, terminating, withoutPods)
      }

      subscript(pods: Borrower.Pods.State) -> BorrowedListing {
        switch pods {
        case .ready: ready
        case .terminating: terminating
        case .none: withoutPods
        }
      }
    }

    var chooser: Chooser
    var readers: Readers
    var selected: Listings
    /// For the endpoints that would serve without the own Pods.
    var successor: Listings
    /// For successors that fail their probes or cannot be reached.
    var lastResort: Listings
    /// The own endpoints for which a `ReserveKeeper` turns borrowed ones off; `nil` if all clients can use both.
    var yieldsTo: ReserveKeeper.Precedence?
  }

  /// An endpoint that is listed as serving would share all clients with the last, terminating Pod, so it is withheld then. A
  /// Pod exits before its kubelet reports that. Without diversions, ready endpoints therefore lead the clients away from it.
  var rules: Rules {
    let (ready, withheld) = (Rules.Listings(.ready, .ready), Rules.Listings(.withheld, .withheld))
    let dormant = Rules.Listings(.dormant, .dormant)
    let reserve = Rules.Listings(.serving, .withheld)
    return switch self {
    case .diverted:
      Rules(
        chooser: .proxy, readers: .nobody, selected: dormant, successor: dormant,
        lastResort: dormant, yieldsTo: .serving)
    case .divertedByOlderAgents:
      Rules(
        chooser: .proxy, readers: .nobody, selected: reserve, successor: reserve,
        lastResort: withheld, yieldsTo: .serving)
    case .leavingWithMesh:
      Rules(
        chooser: .proxy, readers: .meshes, selected: .init(.dormant, .ready), successor: dormant,
        lastResort: dormant, yieldsTo: .serving)
    case .proxyOnly:
      Rules(
        chooser: .proxy, readers: .nobody, selected: .init(.serving, .ready), successor: reserve,
        lastResort: withheld, yieldsTo: .ready)
    case .exposed(let isDiverted):
      Rules(
        chooser: .proxy, readers: .nobody,
        selected: .init(.withheld, .withheld, isDiverted ? .withheld : .ready), successor: withheld,
        lastResort: withheld, yieldsTo: .serving)
    case .spanning(let isDiverted):
      Rules(
        chooser: .proxy, readers: .proxy, selected: ready, successor: reserve,
        lastResort: withheld, yieldsTo: isDiverted ? .serving : .ready)
    case .spanningHidden:
      Rules(
        chooser: .proxy, readers: .meshes, selected: ready, successor: reserve,
        lastResort: .init(.dormant, .withheld), yieldsTo: .serving)
    case .frontDoor, .direct:
      Rules(
        chooser: .proxy, readers: .allClients, selected: ready, successor: reserve,
        lastResort: withheld, yieldsTo: nil)
    case .dns(let isSpanning):
      Rules(
        chooser: .dns, readers: isSpanning ? .allClients : .nobody, selected: ready,
        successor: withheld, lastResort: withheld, yieldsTo: nil)
    case .nodeLocal:
      Rules(
        chooser: .nobody, readers: .nobody, selected: withheld, successor: withheld,
        lastResort: withheld, yieldsTo: nil)
    }
  }

  /// Classifies a Service.
  ///
  /// - Parameter pods: the state of its own Pods, for each port.
  init(
    _ service: K8s.Service, on platform: Borrower.Platform, hasDoor: Bool,
    pods: [Borrower.Pods.State]
  ) {
    let hasOwnPods = !pods.contains(.none)
    let asksToSpan =
      service.annotations[ObjectNames.span] == "true" && !service.isReachedFromOutside
    let isSpanning = platform.path == .direct ? !service.hasDirectBalancer : hasDoor || asksToSpan
    let isDiverted = platform.divertsClients
    // A program in kube-proxy's place obeys the same label, and needs the endpoints for lack of diversions.
    let mayHide = platform.agentsDivert && platform.allAgentsReadTables && platform.hasKubeProxy
    self =
      if service.isHeadless {
        .dns(isSpanning: isSpanning)
      } else if service.internalTrafficPolicy == "Local" {
        .nodeLocal
      } else if !isSpanning, service.isReachedFromOutside {
        .exposed(isDiverted: mayHide && !platform.isSliceMeshed && platform.allAgentsReport)
      } else if !isSpanning, isDiverted, mayHide, platform.isSliceMeshed, hasOwnPods,
        pods.contains(.terminating)
      {
        .leavingWithMesh
      } else if !isSpanning {
        !isDiverted ? .proxyOnly : platform.allAgentsReadTables ? .diverted : .divertedByOlderAgents
      } else if platform.path == .direct || hasDoor {
        hasDoor ? .frontDoor : .direct
      } else {
        mayHide && hasOwnPods ? .spanningHidden : .spanning(isDiverted: isDiverted)
      }
  }
}
