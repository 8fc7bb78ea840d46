import ArgumentParser
import Host

/// Signs changes with an admin's key and hands them to any peer; asks peers what they see.
struct Starling: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "starling",
    abstract: "Join Kubernetes clusters and hosts, without a management cluster.",
    discussion: Help.Topic.allCases.filter { $0 != .aliases }.map(\.text).joined(separator: "\n\n"),
    version: StarlingVersion.current,
    // These are hidden. `starling help aliases` names their places in the tree.
    subcommands: [
      Setup.self, Join.self, StandbyDNS.self, Plan.self, Members.self, Conflicts.self, Edit.self,
      Rollback.self, Import.self, Admit.self, Label.self, Replace.self, Backup.self, Restore.self,
      Init.self, Key.self, GrantCommand.self, Revoke.self, Root.self, Token.self, Sign.self,
      Cosign.self, Push.self, ContextCommand.self, Top.self, Access.self, Benchmark.self,
      Gather.self, Probe.self,
    ],
    groupedSubcommands: [
      CommandGroup(
        name: "Setup",
        subcommands: [
          Up.self, Invite.self, Down.self, Install.self, Upgrade.self, Repair.self, Uninstall.self,
        ]),
      CommandGroup(
        name: "Change",
        subcommands: [
          Export.self, Unexport.self, SpreadCommand.self, Drain.self, Undrain.self, Rebalance.self,
          Switch.self, Apply.self, Diff.self, Delete.self,
        ]),
      CommandGroup(
        name: "Inspection",
        subcommands: [
          Status.self, Get.self, Describe.self, Flows.self, Dashboard.self, Log.self, Doctor.self,
          Explain.self, Verify.self,
        ]),
      CommandGroup(
        name: "Other",
        subcommands: [
          Slice.self, ClusterGroup.self, TrustGroup.self, DebugGroup.self, Completion.self,
          Version.self,
        ]),
    ])
}
