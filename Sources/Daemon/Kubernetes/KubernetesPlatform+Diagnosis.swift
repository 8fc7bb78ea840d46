internal import Base
internal import Diagnosis
internal import DiagnosisIO
internal import Kubernetes
internal import KubernetesIO
internal import POSIX
internal import Peer
internal import PeerIO
internal import Replication
internal import Slices
internal import Synchronization

extension KubernetesPlatform {
  var nameServers: [IPEndpoint] { configuration.kubernetes.dnsListen }
  var failedSlices: [String: String] { state.withLock { $0.failing.reported } }
  var hostSlices: [NodeSlice]? { nil }
  var serviceBytes: [ServiceBytes] { state.withLock { $0.tunnels.services } }

  func access() async -> (counts: AccessCounts, callers: Callers) {
    let (watch, planner) = state.withLock { ($0.watch, $0.planner) }
    let reports = await watch?.objects?.all(.nodeNetworks).compactMap { $0.status["access"] }
    return (AccessCounts(summing: reports ?? []), await planner?.callers ?? [:])
  }

  /// Lets the ClusterProfiles of other clusters show that this peer has lost its API server, for two checks in a row.
  func publishHealth() async {
    let isLost = await state.withLock({ $0.watch })?.isConnected == false
    let wasLost = state.withLock { exchange(&$0.isAPIServerLost, with: isLost) }
    let path = PeerPicture.outagePath(engine.nodeID, of: cluster)
    guard let isPublished = try? await engine.read({ $0.state.value(path) != nil }),
      isPublished ? !isLost : isLost && wasLost
    else { return }
    engine.publish([LocalRegister(scope: .clusterset, path: path, value: isLost ? true : nil)])
  }

  func findings(isThorough: Bool) async -> [Finding] {
    let (watch, writer) = state.withLock { ($0.watch, $0.writer) }
    let cluster = await watch?.objects.map {
      ClusterDiagnosis($0, namespace: namespace, advertised: configuration.advertise)
    }
    async let dns = clusterDNS()
    async let rights = isThorough ? missingRights() : []
    async let proxies = kubeProxies(isThorough ? cluster?.nodes ?? [] : [])
    let agents = isThorough ? await agentPods() : []
    var out = cluster?.findings(now: SystemClock.now.wallMilliseconds, agents: agents) ?? []
    if !isThorough, await watch?.isConnected == false {
      out.append(Finding(.apiServerUnreachable, "apiserver", "no watch is open"))
    }
    for (id, reason) in await writer?.refusals ?? [:] {
      let slice = view?.slices.values.first {
        $0.member(self.cluster)?.includes(namespace: id.key.namespace) == true
      }
      out.append(Finding(.objectRefused, "\(id)", reason, slice: slice?.name))
    }
    return await out + dns + rights + proxies
  }

  /// The watch keeps too little of a Pod to say whether it is ready. Empty if the API server does not answer in time.
  private func agentPods() async -> [JSON] {
    let request = APIRequest.list(
      .pods, namespace: namespace, labelSelector: ClusterDiagnosis.agentLabel)
    guard let answer = try? await transport.send(request, timeout: .seconds(2)) else { return [] }
    return (try? JSON(parsing: answer.body, limits: .page))?["items"]?.array ?? []
  }

  /// A peer in a Pod has the same resolver as other Pods.
  private func clusterDNS() async -> [Finding] {
    guard configuration.kubernetes.kubeconfig == nil, !nameServers.isEmpty else { return [] }
    let result = await Prober().zone(at: Prober.systemServers)
    return result.outcome == .passed
      ? [] : [Finding(.clusterDNSNotForwarding, "zone/clusterset.local", result.detail)]
  }

  /// An open watch outlives the loss of its right, so the peer asks.
  private func missingRights() async -> [Finding] {
    let answers = await ClusterDiagnosis.needs.concurrentMap { [transport] type, verb in
      let answer = try? await transport.send(
        .accessReview(verb, type.plural, in: type.group), timeout: .seconds(2))
      return answer.map {
        (try? JSON(parsing: $0.body))?.at("status", "allowed") == false ? ["\(verb) \(type)"] : []
      }
    }.compactMap { $0 }
    guard !answers.isEmpty else {
      return [Finding(.apiServerUnreachable, "apiserver", "it does not answer")]
    }
    let missing = answers.joined().joined(separator: ", ")
    return missing.isEmpty
      ? [] : [Finding(.rightsMissing, "serviceaccount/starling", "it may not \(missing)")]
  }

  /// Some CNIs replace kube-proxy, so a port that is closed on all nodes says nothing.
  private func kubeProxies(_ nodes: [(name: String, address: IPAddress)]) async -> [Finding] {
    let answers = await nodes.shuffled().prefix(256).concurrentMap { node in
      (name: node.name, problem: await Prober().connect(IPEndpoint(node.address, port: 10256)))
    }
    guard answers.contains(where: { $0.problem == nil }) else { return [] }
    return answers.filter { $0.problem == .refused }.map {
      Finding(.kubeProxyDown, "node/\($0.name)", "port 10256 is closed")
    }
  }
}
