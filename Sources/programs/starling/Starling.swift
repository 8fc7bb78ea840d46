import Admin
import ArgumentParser
import Host

/// Signs changes with an admin's key and hands them to any peer; asks peers what they see.
struct Starling: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "starling",
    abstract: "Connect Kubernetes clusters by slices, with no management cluster.",
    discussion: """
      The command signs each change with your key and sends it to any one peer. From there it \
      spreads to all clusters.

      In Kubernetes, from nothing to connected clusters:
        starling install --context eu --context us            # contexts of your kubeconfig

      A first ClusterSet without it:
        starling init --name prod
        starling admit eu-1                                   # the first peer, on its machine
        starling token create --cluster us-1 > us-1.token     # for each further cluster
        starling join @us-1.token                             # on the machine of us-1's peer
        starling apply -f blue.yaml --wait

      The peer and the key come from --context or --peer, and --key, else STARLING_PEER and STARLING_KEY, \
      else the context file (--config, STARLING_CONFIG, ~/.config/starling/config.yaml; see `starling \
      context`), else the socket of a local starlingd.

      A passphrase comes from --passphrase-file, STARLING_PASSPHRASE_FILE, STARLING_PASSPHRASE or \
      the terminal. NO_COLOR turns colours off.

      Without a terminal, `drain`, `cosign` and a change that can end traffic need --yes. With \
      STARLING_UNATTENDED=1 they do not, as in release 0.1.0.

      Exit status:
      \(ExitStatus.allCases.map { "  \($0.rawValue)  \($0.summary)" }.joined(separator: "\n"))
      """,
    version: StarlingVersion.current,
    groupedSubcommands: [
      CommandGroup(
        name: "Kubernetes",
        subcommands: [Install.self, Upgrade.self, Repair.self, Uninstall.self, StandbyDNS.self]),
      CommandGroup(
        name: "Trust",
        subcommands: [
          Init.self, Key.self, GrantCommand.self, Revoke.self, Root.self, Admit.self, Token.self,
          Join.self, Replace.self,
        ]),
      CommandGroup(
        name: "Change",
        subcommands: [
          Plan.self, Apply.self, Diff.self, Edit.self, Delete.self, Rollback.self, Slice.self,
          Drain.self, Undrain.self, Label.self, Import.self, Sign.self, Cosign.self, Push.self,
        ]),
      CommandGroup(
        name: "Look",
        subcommands: [
          Get.self, Describe.self, Status.self, Members.self, Conflicts.self, Log.self, Top.self,
          Flows.self, Access.self,
          Dashboard.self,
        ]),
      CommandGroup(
        name: "Diagnose",
        subcommands: [
          Doctor.self, Explain.self, Verify.self, Benchmark.self, Gather.self, Probe.self,
        ]),
      CommandGroup(
        name: "Run",
        subcommands: [
          Backup.self, Restore.self, ContextCommand.self, Completion.self, Version.self,
        ]),
    ])
}
