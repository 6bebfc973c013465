// The text of `tern --help`: all commands on one screen, grouped by the three uses of Tern. The tree of commands is made
// from the same table.
import ArgumentParser
import Daemons
import Operations

enum Overview {
    struct Row: Sendable {
        let commands: [any ParsableCommand.Type]
        let purpose: String

        init(_ commands: any ParsableCommand.Type..., for purpose: String) {
            (self.commands, self.purpose) = (commands, purpose)
        }
    }

    static let uses: [(title: String, rows: [Row])] = [
        (
            "Run a cluster",
            [
                Row(
                    InitCommand.self, JoinCommand.self, TokenCommand.self, AdoptCommand.self,
                    for: "make a cluster, and add machines"),
                Row(
                    RemoveCommand.self, ReplaceCommand.self, StopCommand.self, PoweroffCommand.self,
                    for: "take a machine out, or switch all off"),
                Row(
                    UpgradeCommand.self, ConfigCommand.self, RebootCommand.self, TurnCommand.self,
                    for: "change one machine at a time"),
                Row(
                    KubeconfigCommand.self, KeysCommand.self, EncryptionCommand.self,
                    for: "give access, and replace keys"),
                Row(
                    BackupCommand.self, OffsiteCommand.self, RestoreCommand.self, UndeleteCommand.self,
                    for: "save its data, and bring it back"),
                Row(VolumeCommand.self, for: "list, restore or move the data of claims"),
                Row(ImageCommand.self, for: "load images without a registry"),
                Row(MasterCommand.self, WorkerCommand.self, for: "run a service in the foreground"),
                Row(KVCommand.self, MemberCommand.self, SnapshotCommand.self, for: "run and repair the store alone")
            ]
        ),
        (
            "Test fail-over",
            [
                Row(DevelopmentCommand.self, for: "start a cluster on this machine; break it"),
                Row(DrillCommand.self, for: "prove that a cluster survives faults"),
                Row(
                    TestCommand.self, TimedFaultCommand.self, FaultListCommand.self, SimCommand.self,
                    for: "test your operator, or Tern's store")
            ]
        ),
        (
            "Monitor health",
            [
                Row(
                    StatusCommand.self, LeaderCommand.self, DoctorCommand.self, NotifyCommand.self,
                    for: "see the health status, or be notified"),
                Row(HistoryCommand.self, TraceCommand.self, DashboardCommand.self, for: "see what has happened")
            ]
        )
    ]

    static var text: String {
        let cells = uses.flatMap(\.rows).map {
            ["  " + $0.commands.map { $0._commandName }.joined(separator: ", "), $0.purpose]
        }
        var rows = TextTable(nil, cells).lines[...]
        var lines = ["Tern is a Kubernetes-compatible cluster with replicated masters."]
        for use in uses {
            lines += ["", use.title.uppercased()] + rows.prefix(use.rows.count)
            rows = rows.dropFirst(use.rows.count)
        }
        return (lines + ["", "'tern COMMAND --help' explains a command, and 'tern version' names this build."]).joined(
            separator: "\n")
    }
}
