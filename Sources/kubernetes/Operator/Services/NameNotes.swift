internal import Base
internal import Kubernetes
internal import Slices

/// Collects the Events about one ordinary name. They are on its Service, or on the ServiceImport if it has none.
struct NameNotes {
  private(set) var statements: Set<EventRecorder.Statement> = []
  private let input: OrdinaryNames.Input

  init(_ input: OrdinaryNames.Input) { self.input = input }

  // MARK: A stand-in or an alias

  mutating func holdsName() {
    guard let have = input.have else { return }
    let helm = "with Helm pass --take-ownership"
    let create =
      "To create or restore your own Service, or let an operator do so, wait a moment after you run: \(command(false))"
    if have.isStandIn {
      let variables =
        have.isHeadless
        ? ""
        : "New Pods get \(Shadows.portVariable(of: have.name))=tcp://... and other variables for it, "
          + "unless they set enableServiceLinks: false. "
      add(
        .standIn,
        "stands in for the Service of another cluster; kubectl apply replaces it, and \(helm). "
          + variables + create)
    } else if input.slice?.dns.ordinaryNames == false {
      add(
        .alias,
        "is an alias of dns.clusterLocal; to replace it apply a Service with an explicit "
          + "`type`, and \(helm) --force-conflicts; dns.ordinaryNames needs no `type`. " + create)
    }
  }

  mutating func isClaimed(_ claim: NameClaims.Claim) {
    let cure =
      claim.time.upperBound == .max
      ? "If it should lead to the other clusters, delete the ServiceExport or run: \(command(true))"
      : "If none comes, it soon leads to the other clusters. For no wait, run: \(command(true))"
    add(.nameKeptFree, "the name is kept free for your Service, because \(claim.reason). \(cure)")
  }

  mutating func isImpossible() {
    withheld("it is reserved, or no Service can have it", cure: "Export it under another name")
  }

  mutating func lacksQuota() {
    withheld(
      "the rest of the namespace's quota of Services is kept for your own",
      cure:
        "Raise the ResourceQuota by two for each such name, or spend two free places on this one with `\(command(true))`"
    )
  }

  mutating func lacksAddress(source: String) {
    withheld(
      "stand-ins for \(source) use up its share of this cluster's addresses",
      cure: "Create a Service with the annotation \(ObjectNames.span)=true")
  }

  mutating func hides(_ other: String) {
    let cure = "Accept that with `\(command(true))`"
    guard input.have != nil else { return withheld("it could hide \(other)", cure: cure) }
    warn(.hidesName, "it can hide \(other). \(cure), or remove it with `\(command(false))`")
  }

  private mutating func withheld(_ reason: String, cure: String) {
    warn(
      .noStandIn,
      "the name \(input.name.name) does not lead to the other clusters, because \(reason). \(cure). "
        + "If clients call \(standardName), run `\(command(false))`")
  }

  // MARK: Borrowed endpoints

  mutating func doesNotSpan(_ note: String) { warn(.notSpanning, note) }

  /// Reports the ports of a Service that no other cluster exports.
  static func unmatchedPorts(
    of borrower: Borrower, _ ordinary: OrdinaryRoutes, _ input: OrdinaryNames.Input
  ) -> Set<EventRecorder.Statement> {
    let ports = ordinary.routes.filter(\.offers.isEmpty).map(\.port.key)
    guard ordinary.delivery.rules.chooser == .proxy, !borrower.remote.isEmpty, !ports.isEmpty
    else { return [] }
    var notes = NameNotes(input)
    notes.doesNotSpan(
      "no other cluster exports a port with the number or the name of "
        + ports.joined(separator: ", "))
    return notes.statements
  }

  mutating func member(_ hostname: String, hides other: String) {
    warn(
      .hidesName,
      "members of other clusters such as \(hostname).\(input.name.name) get no name here, because it would "
        + "hide \(other). Rename the Service, or accept that with `\(command(true))`")
  }

  /// Reports the members of a headless Service that the cluster's DNS does not answer for.
  mutating func checkMembers(of imported: ServiceImport, _ reachability: Reachability) {
    // kubernetes/dns, `pkg/dns/dns.go`, watches Endpoints.
    if input.reader.configuration.usesKubeDNS, input.wish != true {
      let optOut =
        input.have?.isPlaceholder == false
        ? "annotate the Service with \(ObjectNames.span)=false" : "run `\(command(false))`"
      doesNotSpan(
        "kube-dns reads no EndpointSlices, so this headless name lacks the Pods of other clusters. Call "
          + "\(standardName), and \(optOut). If your DNS does list them, run `\(command(true))`")
    }
    let drained = imported.exports.filter { export in
      export.cluster != reachability.local && reachability.drained.contains(export.cluster)
        && export.endpoints.contains { $0.ready && !$0.hostname.isEmpty }
    }.map(\.cluster).sorted()
    guard !drained.isEmpty else { return }
    doesNotSpan(
      "the members in \(drained.joined(separator: ", ")) have no name here while a drain keeps clients "
        + "from them. End the drain, or let members call HOSTNAME.CLUSTER.\(standardName)")
  }

  // MARK: Settings

  /// Reports labels and annotations that have no effect, and an address outside of the namespace.
  mutating func checkSettings(obstacle: @autoclosure () -> String?) {
    let expected = "expected \"true\" or \"false\""
    switch input.have?.annotations[ObjectNames.span] {
    case nil, "false"?: break
    case "true"?: if let reason = obstacle() { doesNotSpan(reason) }
    case let other?: doesNotSpan("\(ObjectNames.span) is \"\(other)\"; \(expected)")
    }
    if let have = input.have, let wish = have.annotations[ObjectNames.frontDoor], wish != "false" {
      let refusal =
        have.annotations[ObjectNames.span] == "false" ? "it has \(ObjectNames.span)=false" : nil
      let reason = wish == "true" ? obstacle() ?? refusal : "its value is \"\(wish)\"; \(expected)"
      if let reason { statements.insert(OutsideClients.closedDoor(of: have, because: reason)) }
    }
    if let other = input.namespace?.standInWish(for: input.name.name), input.wish == nil {
      warn(.invalidLabel, "the namespace's label \(label) is \"\(other)\"; \(expected)")
    }
    guard input.isDisplaced else { return }
    let hasMoved = ImportPlanner.wasInNamespace(input.importObject)
    let accept =
      ". If none does, run `kubectl annotate -n \(input.name.namespace) serviceimport \(input.name.name) "
      + "\(ImportPlanner.movedKey)-`"
    add(
      .quotaSpared,
      "the Service \(input.name.derivedName) is in \(input.reader.configuration.home), to spare this "
        + "namespace's quota. If an Ingress or a route needs it here, free a place and run `\(command(true))`"
        + (hasMoved ? accept : ""), isWarning: hasMoved)
  }

  private var label: String { ObjectNames.standInWish + input.name.name }

  private var standardName: String {
    "\(input.name.name).\(input.name.namespace).svc.\(NameRules.clustersetZone)"
  }

  private func command(_ wish: Bool) -> String {
    "kubectl label --overwrite namespace \(input.name.namespace) \(label)=\(wish)"
  }

  private mutating func warn(_ reason: EventReason, _ note: String) {
    add(reason, note, isWarning: true)
  }

  private mutating func add(_ reason: EventReason, _ note: String, isWarning: Bool = false) {
    guard let object = input.have?.object ?? input.importObject else { return }
    statements.insert(
      EventRecorder.Statement(
        object, input.have == nil ? input.reader.configuration.imports : .services,
        isWarning: isWarning,
        reason: reason, note: note))
  }
}
