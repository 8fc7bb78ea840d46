internal import Base
internal import Kubernetes

/// Compares a cluster's objects with those that its settings give, and decides which of the admin's edits stay.
struct ObjectChanges {
  /// What to do with the edits that are found.
  enum Policy {
    case keep
    /// Takes back those of images, because the command names the images.
    case dropImages
    /// Takes back those that keep Starling from working.
    case dropHarmful
    case dropAll
  }

  private let facts: ClusterFacts
  /// The settings with the edits that stay.
  private(set) var settings: InstallSettings
  /// The objects with those edits, as a person would write them.
  private(set) var objects: [InstallObject] = []
  /// The objects that differ from the cluster's, with the annotations of the installer.
  private(set) var changed: [InstallObject] = []
  /// The workloads whose Pods `changed` replaces.
  private(set) var restarted: [ObjectID] = []
  /// The edits that stay and differ from the release.
  private(set) var kept: [Edit] = []
  /// The edits that a flag or the policy replaces.
  private(set) var dropped: [Edit] = []
  /// The edits of fields that change too. They are replaced if the plan is forced.
  private(set) var conflicts: [Edit] = []

  /// - Parameters:
  ///   - unflagged: the settings without the command's flags, and so with the installed images.
  ///   - isOtherRelease: whether the cluster's objects may come from other manifests.
  init(
    _ facts: ClusterFacts, to release: Release, _ settings: InstallSettings,
    unflagged: InstallSettings, isOtherRelease: Bool, policy: Policy = .keep
  ) {
    (self.facts, self.settings) = (facts, settings)
    let plain = Dictionary(release.render(unflagged).map { ($0.id, $0.object) }) { $1 }
    var applied: [Edit] = []
    self.settings.edits = []
    for item in release.render(settings) where !Revision.kept.contains(item.type) {
      let (live, own) = (facts.object(item.id), plain[item.id] ?? item.object)
      let stored = settings.edits.filter { $0.id == item.id }
      let search = live.map { EditSearch($0, wanted: own, isOtherRelease: isOtherRelease) }
      for edit in search?.edits(besides: stored) ?? stored {
        let (before, after) = (edit.path.value(in: own.json), edit.path.value(in: item.object.json))
        if edit.value != after {
          // Without a base, any field may have changed since the edit.
          let isOutdated =
            isOtherRelease
            && live?.base.map { edit.path.value(in: $0.object.json) == before } != true
          guard stays(edit, before, after, isOutdated: isOutdated, policy) else { continue }
          kept.append(edit)
        }
        self.settings.edits.append(edit)
        if search?.isHeld(edit) != true { applied.append(edit) }
      }
    }
    reportOptions()
    if needsRestart(release.render(settings), applied) { self.settings.optionsVersion += 1 }
    for item in release.render(self.settings) { compare(item, applied) }
  }

  /// - Parameters:
  ///   - before: the field's value without the edit and without flags.
  ///   - after: the same with flags.
  private mutating func stays(
    _ edit: Edit, _ before: JSON?, _ after: JSON?, isOutdated: Bool, _ policy: Policy
  ) -> Bool {
    // A flag names one value. In a list or an object it would take the rest of the edit with it.
    let isWhole = after?.array == nil && after?.members == nil
    if (before != after && isWhole) || (policy == .dropImages && edit.isOfImage) {
      dropped.append(edit)
    } else if edit.isGuarded, before != after || isOutdated {
      conflicts.append(edit)
    } else if after != nil, policy == .dropAll || (policy == .dropHarmful && edit.harms(after)) {
      dropped.append(edit)
    } else {
      return true
    }
    return false
  }

  /// An edit of an option that the installer sets becomes the setting, so the search for edits does not find it.
  private mutating func reportOptions() {
    guard let live = facts.object(InstallSettings.optionsMap), let base = live.base else { return }
    for name in ClusterSurvey.managedOptions.sorted() {
      let path = FieldPath(members: "data", name)
      let edit = Edit(id: live.id, path: path, value: path.value(in: live.object.json))
      guard edit.value != path.value(in: base.object.json),
        !(settings.edits + dropped).contains(edit)
      else { continue }
      if edit.value?.string == settings.options[name] {
        kept.append(edit)
      } else {
        dropped.append(edit)
      }
    }
  }

  /// A peer reads its options when it starts. Peers that follow their Service need no restart for an address.
  private func needsRestart(_ rendered: [InstallObject], _ edits: [Edit]) -> Bool {
    let id = InstallSettings.optionsMap
    guard facts.statefulSet != nil, let map = rendered.first(where: { $0.id == id }) else {
      return false
    }
    let old = facts.object(id)?.object.json["data"]?.texts ?? [:]
    let new = map.applying(edits).object.json["data"]?.texts ?? [:]
    var names = ClusterSurvey.managedOptions.union(new.keys)
    if new[PeerAddresses.serviceOption] != nil { names.remove(PeerAddresses.addressOption) }
    return names.contains { old[$0] != new[$0] }
  }

  private mutating func compare(_ rendered: InstallObject, _ edits: [Edit]) {
    var item = rendered.applying(edits)
    objects.append(item)
    guard !Revision.kept.contains(item.type) else { return }
    let live = facts.object(item.id)
    let base = live?.base?.applying(edits)
    let isEdited = (dropped + conflicts).contains { $0.id == item.id }
    let isRenderedAlike = base == item
    if let live, let template = item.object.spec["template"] {
      let running = live.object.spec["template"] ?? .empty
      let removed = base?.object.spec["template"]?.fields(notIn: template) ?? []
      if !template.fields(notIn: running).isEmpty
        || removed.contains(where: { $0.value(in: template) != $0.value(in: running) })
        || (dropped + conflicts).contains(where: { $0.id == item.id && $0.isInTemplate })
      {
        restarted.append(item.id)
      }
    }
    if item.id == InstallSettings.binding {
      item = item.annotated(InstallSettings.key, settings.stored)
    }
    guard isEdited || !isRenderedAlike || !item.object.json.fields(notIn: live?.object.json).isEmpty
    else { return }
    changed.append(item.annotated(InstallObject.baseKey, rendered.object.json.description))
  }
}

extension Edit {
  fileprivate var isOfImage: Bool {
    path.names.last == "image" || path.description.hasSuffix("_IMAGE].value")
  }

  fileprivate var isInTemplate: Bool { path.names.starts(with: ["spec", "template"]) }

  /// Returns whether the edit takes rights from Starling, or its Pods from a Service.
  fileprivate func harms(_ own: JSON?) -> Bool {
    if id.type == .services { return path.names.contains("selector") }
    guard ["rules", "subjects"].contains(path.names.first) else { return false }
    let present = value?.array ?? []
    return value == nil
      || !(own?.array ?? []).allSatisfy { rule in present.contains { $0.grants(rule) } }
  }
}

extension JSON {
  /// Returns whether this rule or subject of RBAC has all that `other` has.
  fileprivate func grants(_ other: JSON) -> Bool {
    (other.members ?? []).allSatisfy { member in
      guard let items = member.value.array else { return self[member.name] == member.value }
      guard let own = self[member.name]?.array else { return member.name == "resourceNames" }
      return own.contains("*") || items.allSatisfy(own.contains)
    }
  }
}
