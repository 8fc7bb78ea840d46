internal import Admin
internal import Base
internal import Installer
internal import Kubernetes
internal import Operator

/// Tells the person at the terminal what was done, and when.
struct InstallProgress: Sendable {
  private let session: AdminSession
  private let start = ContinuousClock.now

  init(_ session: AdminSession) {
    self.session = session
  }

  /// `12.4 s` since the command began.
  var elapsed: String {
    let tenths = (ContinuousClock.now - start) / .milliseconds(100)
    return "\(Int(tenths) / 10).\(Int(tenths) % 10) s"
  }

  func step(_ text: TerminalText) {
    let time = String(repeating: " ", count: max(0, 7 - elapsed.count)) + elapsed
    session.note("\(session.errors(.faint, time))  \(text)")
  }

  /// Prints objects as YAML on standard output.
  func print(_ objects: [InstallObject], in context: String) {
    for object in objects {
      Terminal.write("\(lines: "---\n# \(context)\n" + object.object.json.yaml)", to: .output)
    }
  }

  /// Prints a whole plan on standard output.
  ///
  /// - Parameter more: actions that follow its steps.
  func show(_ plan: InstallPlan, in context: String, then more: [String] = []) {
    let actions = plan.actions + more
    session.print("\(context): \(actions.isEmpty ? "nothing to change" : "the plan is to")\n")
    for action in actions { session.print("  \(action)\n") }
    for effect in plan.effects { session.print("\(context): \(effect)\n") }
  }

  /// Says what a plan is about to do to Pods, edits and applications.
  func announce(_ plan: InstallPlan, in context: String) {
    if plan.actions.isEmpty { step("\(context): its objects need no change") }
    for effect in plan.effects { step("\(context): \(effect)") }
  }

  /// - Parameter dns: the adapter that the admin chose.
  func found(_ site: Site, dns: ClusterDNSPlanner.Adapter?) {
    let survey = site.survey
    func list(_ ranges: [some CustomStringConvertible]) -> String {
      ranges.isEmpty ? "unknown" : ranges.map(\.description).joined(separator: " ")
    }
    let platform = survey.platform == .plain ? "" : " on \(survey.platform)"
    let count = survey.facts.nodes.count
    step(
      """
      \(site.client.context): cluster \(site.cluster)\(platform), \(count) \(count == 1 ? "node" : "nodes"); Pods \
      \(list(survey.podRanges)), Services \(list(survey.serviceRanges)), nodes \(list(survey.nodeRanges)), DNS \
      \(dns?.rawValue ?? (survey.isOpenShift ? "OpenShift" : (survey.adapter ?? .none).rawValue))
      """)
  }
}
