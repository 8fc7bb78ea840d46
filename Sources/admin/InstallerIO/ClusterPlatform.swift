internal import Base
internal import Host
internal import Installer
internal import Kubernetes
internal import Operator

/// Asks a cluster how it differs from plain Kubernetes.
extension ClusterClient {
  /// Adds the facts on DNS, storage drivers, load balancers and the Pods' network. The CRDs have to be known.
  func addPlatform(to facts: inout ClusterFacts) async throws {
    func type(_ group: String, _ plural: String, _ kind: String) -> ResourceType {
      ResourceType(group: group, plural: plural, kind: kind, isNamespaced: false)
    }
    async let deployments = list(.deployments, namespace: ClusterDNSPlanner.namespace)
    async let daemonSets = list(.daemonSets, namespace: ClusterDNSPlanner.namespace)
    async let drivers = list(type("storage.k8s.io", "csidrivers", "CSIDriver"))
    async let plugins = list(type("storage.k8s.io", "csinodes", "CSINode"), most: 500)
    facts.systemWorkloads = try await deployments + daemonSets
    let onNodes = try await plugins.flatMap { $0.spec["drivers"]?.array ?? [] }
    facts.storageDrivers = Set(
      try await drivers.map(\.name) + onNodes.compactMap { $0["name"]?.string })
    let network = ClusterSurvey.networkOperator
    for definition in facts.customResources {
      switch definition.name {
      case "ipaddresspools.metallb.io", "ciliumloadbalancerippools.cilium.io":
        guard let pools = Ownership.resourceType(definedBy: definition) else { continue }
        facts.addressPools += try await list(pools)
      case "\(network.type)": facts.networkOperator = try await get(network.type, network.key)
      default: break
      }
    }
  }

  /// Returns the survey with the results of creating the objects of `release` as server-side dry runs.
  ///
  /// - Parameter loads: whether images are imported on the nodes.
  func trying(
    _ release: Release, _ survey: ClusterSurvey, loads: Bool = false
  ) async throws -> ClusterSurvey {
    var facts = survey.facts
    guard facts.missingRights.isEmpty else { return survey }
    let hasHome = facts.namespace?.isTerminating == false
    for namespace in hasHome ? [ClusterSurvey.namespace] : AdmissionTrial.standIns {
      let trials = AdmissionTrial.all(of: release, in: namespace, survey, loads: loads)
      facts.admission = AdmissionFacts()
      facts.admission.namespace = namespace
      for (trial, result) in zip(trials, try await trials.concurrentMap { try await run($0) }) {
        facts.admission.record(trial, result)
      }
      // The standby has no privileges, so its refusal may be a rule about the namespace.
      if facts.admission.refusals[.names] == nil { break }
    }
    return ClusterSurvey(facts)
  }

  private func run(_ trial: AdmissionTrial) async throws -> Result<KubernetesObject, APIFailure> {
    let (type, object) = (trial.item.type, trial.item.object)
    let request = APIRequest(
      .post, path: APIPath.collection(type, namespace: object.namespace),
      query: [("dryRun", "All")], body: object.json)
    let response = try await send(request, "try the \(type.kind) \(object.name) as a dry run")
    if response.isSuccess, let json = try? JSON(parsing: response.body),
      let stored = KubernetesObject(json)
    {
      return .success(stored)
    }
    guard let next = trial.retry(after: response.failure) else { return .failure(response.failure) }
    return try await run(next)
  }
}
