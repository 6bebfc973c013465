// `tern member recover`: makes a new cluster from one remaining member.
import Admin
import ArgumentParser
import Program

extension MemberCommand {
    struct Recover: DestroyingCommand {
        static let configuration = CommandConfiguration(
            commandName: "recover",
            abstract: "Make a new cluster from one stopped member, when quorum is permanently lost.",
            discussion: """
                Everything in this member's data is kept. Writes that this member had not received are lost. The new \
                cluster has a different ID and rejects members of the old one: delete their data and add them again, \
                including any witness. An old member stops as soon as it reaches this one. A quorum of old members \
                that cannot reach it would serve clients as a second cluster, so stop them and keep them stopped. The \
                command refuses to run while one of their addresses answers. The old data is kept next to the new \
                data.
                """)
        @Option(help: "The member's data directory. On a master, give the subdirectory 'store'.") var dataDir: String
        @Option(help: "This member's name.") var name = "default"
        @Option(
            help: """
                The --initial-cluster-token that the member was started with. Needed only if the data directory does \
                not record which member it belongs to and several members have the name given by --name.
                """)
        var initialClusterToken = "etcd-cluster"
        @Option(
            help: """
                Amount by which to increase the revision. [default: enough to reach the current Unix time in \
                microseconds]
                """)
        var bumpRevision: Int64?
        @Flag(help: "Recover even if other members' addresses answer. Use it if other programs listen there.")
        var thoughOthersAnswer = false
        @Flag(help: "Recover, as --yes does. Without either, the command only prints what would happen, and fails.")
        var acceptDataLoss = false
        @OptionGroup var consent: ConsentOptions

        func run() async throws {
            var recovery = MemberRecovery(dataDir: dataDir, name: name, initialClusterToken: initialClusterToken)
            (recovery.bumpRevision, recovery.thoughOthersAnswer) = (bumpRevision, thoughOthersAnswer)
            try await recovery.run(consent: consent.dryRun ? .dryRun : acceptDataLoss || consent.yes ? .given : nil)
        }
    }
}
