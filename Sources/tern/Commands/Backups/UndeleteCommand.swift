// `tern undelete`: brings deleted objects back as they were at a time or revision.
import API
import Admin
import ArgumentParser
import KVEtcd
import Program

struct UndeleteCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "undelete", abstract: "Bring back deleted objects, or a whole namespace, as they were at a time.",
        discussion: """
            tern undelete namespace/shop --ago 5m --dry-run
            tern undelete deployment/web service/web -n shop --at 2026-01-31T13:00:00Z

            Objects that exist are left as they are. Objects owned by a controller, such as a Deployment's pods, are \
            recreated by that controller. A master keeps history for five to ten minutes; --from FILE reaches further \
            back. A claim comes back with its volume, and one of the class local needs no backup for a day.
            """)
    enum Format: String, ExpressibleByArgument, CaseIterable { case text, json, yaml }
    @Argument(
        help: """
            Objects to restore: single objects (deployment/web service/web), several of one type (deployment web api), \
            all of one type (deployments), or a namespace with everything in it (namespace/shop).
            """) var objects: [String]
    @Option(name: .shortAndLong, help: "The namespace of the objects.") var namespace = "default"
    @Option(help: "Restore the state at this time: 2026-01-31T13:00:00Z, or seconds since 1970.") var at: String?
    @Option(help: "Restore the state from this long ago: 90s, 5m, 2h.") var ago: TimeLength?
    @Option(help: "Restore the state at this revision.") var revision: Int64?
    @Option(
        help: """
            Read the objects from this file, written by 'tern backup' or 'tern snapshot save', instead of from the \
            running store.
            """) var from: String?
    @Option(help: "If that file is encrypted: the file with the private key, from age-keygen.")
    var identityFile: String?
    @Flag(help: "Show what would come back, and change nothing.") var dryRun = false
    @Option(name: .output, help: "The form of the result. With --dry-run, yaml shows the objects.") var output = Format
        .text
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions
    @OptionGroup(title: ClusterOptions.title) var store: StoreOption

    var form: CommandReport.Form { output == .json ? .json : .text }

    func validate() throws {
        let timeFlagCount = [at != nil, ago != nil, revision != nil].filter { $0 }.count
        // Without a time, restores the newest state in the backup.
        guard timeFlagCount == 1 || (timeFlagCount == 0 && from != nil) else {
            throw ValidationError("say when: one of --at, --ago and --revision")
        }
        guard identityFile == nil || from != nil else { throw ValidationError("--identity-file needs --from") }
        guard output != .yaml || dryRun else { throw ValidationError("--output yaml is for --dry-run") }
        guard ago?.milliseconds ?? 1 > 0 else { throw ValidationError("--ago is a time such as 30m, 1h30m or 7d") }
    }

    func report() async throws -> CommandReport {
        let time: SnapshotTarget =
            try ago.map { .time(Int64(Timestamp.nowSeconds() * 1000) - $0.milliseconds) }
            ?? SnapshotTarget(at: at, revision: revision)
        var undeletion = Undeletion(try cluster.target(changes: !dryRun, store: store), at: time, from: from)
        undeletion.identityFile = identityFile
        return try await undeletion.run(
            objects, namespace: namespace, output == .yaml ? .showObjects : dryRun ? .showSteps : .restore)
    }
}
