public import Slices

/// Gives every member of a manifest its blocks and its rank.
struct PlanBlocks {
  let manifest: SliceManifest
  let current: CurrentSlice
  let errors: FieldErrors

  /// The members with their blocks: one that is given, else the one it has, else the first free one
  /// in the rendezvous order of the cluster. No member is renumbered without an explicit request.
  func assign(notes: inout [String]) -> [SliceMember] {
    let members = ranked
    guard let layout = manifest.network.layout else {
      return members.map {
        var member = $0
        (member.block, member.furtherBlocks) = (nil, nil)
        return member
      }
    }
    var firm = firmHolders()
    let lingering = lingeringBlocks()
    var out = members
    for (index, member) in out.enumerated() {
      let held = current.members[member.cluster]?.section?.block
      if let given = member.block {
        if let holder = firm[given], holder != member.cluster {
          errors.add(
            "spec.members[\(index)].block", "block \(given) already belongs to \"\(holder)\"")
        } else if let held, held != given {
          notes.append(
            "\(member.cluster) moves from block \(held) to \(given): its connections end")
        }
      } else if let held {
        out[index].block = held
      } else {
        let order = layout.preference(of: member.cluster).filter { firm[$0] == nil }
        out[index].block = order.first { !lingering.contains($0) } ?? order.first
        guard let block = out[index].block else {
          errors.add(
            "spec.members[\(index)]", "no block is left for \"\(member.cluster)\"",
            allowed: "\(layout.blockCount) blocks, with the members' furtherBlocks")
          continue
        }
        firm[block] = member.cluster
      }
    }
    for index in out.indices {
      let further = furtherBlocks(of: out[index], at: index, firm, notes: &notes)
      out[index].furtherBlocks = further.isEmpty ? nil : further
    }
    let hasGrown = out.contains {
      $0.furtherBlocks?.count ?? 0 > current.furtherBlocks(of: $0.cluster).count
    }
    if hasGrown, firm.count == layout.blockCount {
      notes.append("no block is left for a further member")
    }
    return out
  }

  /// Returns the given blocks, or else those that the member has.
  private func furtherBlocks(
    of member: SliceMember, at index: Int, _ firm: [Int: String], notes: inout [String]
  ) -> [Int] {
    let held = current.furtherBlocks(of: member.cluster)
    for block in member.furtherBlocks ?? [] {
      guard let holder = firm[block], holder != member.cluster || block == member.block else {
        continue
      }
      errors.add(
        "spec.members[\(index)].furtherBlocks", "block \(block) already belongs to \"\(holder)\"")
    }
    let out = (member.furtherBlocks ?? held).filter { $0 != member.block }
    for block in held where !out.contains(block) && block != member.block {
      notes.append(
        "\(member.cluster) gives up block \(block): the connections of its nodes and Pods there end"
          + (manifest.network.overlay == .pod ? ", and those Pods have to be restarted" : "")
      )
    }
    return out
  }

  /// Returns the block that a member would get next; `nil` if none is left.
  func freeBlock(for cluster: String) -> Int? {
    let (firm, lingering) = (firmHolders(), lingeringBlocks())
    let order = manifest.network.layout?.preference(of: cluster).filter { firm[$0] == nil } ?? []
    return order.first { !lingering.contains($0) } ?? order.first
  }

  /// A new member comes after those that there are, in the order of the manifest.
  private var ranked: [SliceMember] {
    let taken = current.validMembers.compactMap(\.rank) + manifest.members.compactMap(\.rank)
    var last = taken.max() ?? 0
    return manifest.members.map { member in
      var member = member
      if let present = current.members[member.cluster]?.section {
        member.rank = member.rank ?? present.rank
      } else if member.rank == nil, last < SliceMember.greatestRank {
        last += 1
        member.rank = last
      }
      return member
    }
  }

  /// The holder of each block once the plan is applied, as far as that is settled before any choice.
  private func firmHolders() -> [Int: String] {
    var out: [Int: String] = [:]
    // Those who stay where they are come first: a block that is given must not be theirs.
    for member in manifest.members where member.block == nil {
      if let held = current.members[member.cluster]?.section?.block, out[held] == nil {
        out[held] = member.cluster
      }
    }
    for member in manifest.members {
      let held = current.furtherBlocks(of: member.cluster)
      for block in held where out[block] == nil && (member.furtherBlocks ?? held).contains(block) {
        out[block] = member.cluster
      }
    }
    for member in manifest.members {
      if let given = member.block, out[given] == nil { out[given] = member.cluster }
    }
    for member in manifest.members {
      for given in member.furtherBlocks ?? [] where out[given] == nil {
        out[given] = member.cluster
      }
    }
    return out
  }

  /// Blocks of members that leave or move, and those that gateways say they use: traffic may still
  /// flow there, so they are taken last.
  private func lingeringBlocks() -> Set<Int> {
    current.blocksInUse.union(current.validMembers.compactMap(\.block))
      .union(current.validMembers.flatMap { $0.furtherBlocks ?? [] })
  }
}

extension SliceManifest {
  /// Returns the index of a block that a member could get as a further one; `nil` if none is left.
  public func freeBlock(for cluster: String, in source: some RegisterSource) -> Int? {
    PlanBlocks(manifest: self, current: CurrentSlice(name, in: source), errors: FieldErrors())
      .freeBlock(for: cluster)
  }
}
