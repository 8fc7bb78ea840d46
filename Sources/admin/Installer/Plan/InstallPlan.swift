internal import Base
internal import Kubernetes

/// The steps that bring one cluster from its present objects to the wanted ones, and what they will do to it.
///
/// A plan depends only on the cluster's facts and on the command, so a run that was cut off goes on with a new one.
public struct InstallPlan: Sendable {
  public internal(set) var steps: [InstallStep] = []
  /// The reasons why no step may be taken.
  public internal(set) var problems: [InstallProblem] = []
  /// The Pods that are replaced, such as `the node agents`.
  public internal(set) var restarts: [String] = []
  public internal(set) var outages: [Outage] = []
  public internal(set) var keptEdits: [Edit] = []
  public internal(set) var lostEdits: [Edit] = []
  public internal(set) var notes: [String] = []
  /// The settings that the cluster has afterwards.
  public internal(set) var settings = InstallSettings()
  /// The objects that it has afterwards.
  public internal(set) var objects: [InstallObject] = []
  /// The release to restore if a step fails; `nil` if the plan keeps the release, or restores one itself.
  public internal(set) var fallback: Revision?
  /// Whether lost tunnels end the run.
  public internal(set) var watchesTunnels = false
  /// Whether the Pods that ran before have other images than the wanted ones, or may have.
  public internal(set) var replacesRelease = false
  /// The objects of `steps` that the cluster lacks.
  var missing: Set<ObjectID> = []

  init() {}

  /// Plans `starling install`, but for the admission of its peers. It starts peers and a standby that were scaled to 0.
  ///
  /// - Parameter force: replaces edits that cannot stay, and ignores nodes that are down and lost tunnels.
  public init(
    installing release: Release, _ choices: InstallChoices, in survey: ClusterSurvey,
    force: Bool = false
  ) {
    let settings = survey.settings(choices, of: release)
    var unflagged = survey.settings(choices.withoutFlags, of: release)
    unflagged.images = survey.installed.images ?? settings.images
    let changes = ObjectChanges(
      survey.facts, to: release, settings, unflagged: unflagged,
      isOtherRelease: survey.facts.statefulSet != nil && !survey.runs(release),
      policy: choices.images == ImageChoice() ? .keep : .dropImages)
    self = StepPlanner(survey, release, changes, .install, force: force)
      .plan(loading: [.start, .forecast].contains(choices.stage) ? choices.images.folder : nil)
    problems += Exposure(survey.facts, choices.exposure).problems
    problems += survey.storageChangeProblems(choices.storageClass)
  }

  /// Plans `starling upgrade`.
  public init(
    upgradingTo release: Release, _ images: ImageChoice, in survey: ClusterSurvey,
    force: Bool = false
  ) {
    let installed = survey.installed.images
    let settings = survey.settings(
      of: release, images: images.names(of: release, installed: installed, keepsTag: false))
    var unflagged = settings
    unflagged.images = installed
    let changes = ObjectChanges(
      survey.facts, to: release, settings, unflagged: unflagged,
      isOtherRelease: settings.images != installed || !survey.runs(release), policy: .dropImages)
    self = StepPlanner(survey, release, changes, .upgrade, force: force).plan(
      loading: images.folder)
  }

  /// Plans the way back to a saved release, with the present settings and edits.
  ///
  /// - Parameter current: the release of this program.
  public init(
    restoring saved: Revision, from current: Release, in survey: ClusterSurvey, force: Bool = false
  ) {
    let release = Release(saved, beside: current)
    var settings = survey.settings(of: release, images: nil)
    settings.images = release.images
    var unflagged = settings
    unflagged.images = survey.installed.images
    let changes = ObjectChanges(
      survey.facts, to: release, settings, unflagged: unflagged, isOtherRelease: true,
      policy: .dropImages)
    self = StepPlanner(survey, release, changes, .rollback, force: force).plan()
  }

  /// Plans `starling uninstall`, but for the end of the cluster's membership.
  ///
  /// - Parameter cluster: its name in the ClusterSet.
  public init(removing cluster: String?, in survey: ClusterSurvey) {
    steps = InstallStep.Removal.allCases.map(InstallStep.remove)
    outages = Outage.ofRemoval(survey.facts, cluster: cluster)
  }

  /// The steps in words, one line for each thing that a person would notice.
  public var actions: [String] {
    steps.flatMap { step -> [String] in
      switch step {
      case .apply(let items):
        items.map { item in
          item.id.key == Revision.secret
            ? "save the present release for a rollback"
            : item.id == InstallSettings.binding && !missing.contains(item.id)
              ? "store the settings"
              : "\(missing.contains(item.id) ? "create" : "change") the \(item.type.kind) \(item.id.key.name)"
        }
      case .patch(let id, _): ["mark \(id.title)"]
      case .delete(let id): ["delete the \(id.type.kind) \(id.key.name)"]
      case .loadImages(let folder): ["import the images of \(folder) on the nodes"]
      case .start(let id): ["scale the \(id.type.kind) \(id.key.name) to 1"]
      case .release(let pod): ["delete the Pod \(pod.name) by force"]
      case .startStandby: ["start a DNS server for the time of the restart"]
      case .stopStandby: ["stop the DNS server of the restart"]
      case .retryCreations: []
      case .replaceStuckPeers: ["replace peers that are outdated and not ready"]
      case .awaitRollout(let id): ["wait for \(id.title)"]
      case .awaitGateways: ["wait for the gateways"]
      case .awaitNodeCopies: ["wait until the NodeNetworks have all that older agents need"]
      case .dropReverseZones: ["take the reverse zones out of kube-dns"]
      case .remove(let part): [part.rawValue]
      }
    }
  }

  /// The plan's effects on running Pods, on edits and on applications.
  public var effects: [String] {
    let restart = restarts.isEmpty ? [] : ["restarts \(restarts.joined(separator: ", "))"]
    return notes + restart + keptEdits.map { "keeps your edit of \($0)" }
      + lostEdits.map { "replaces your edit of \($0)" } + outages.map(\.description)
  }
}
