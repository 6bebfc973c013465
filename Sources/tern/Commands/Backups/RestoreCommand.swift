// `tern restore`: makes this machine the only master of a new cluster, with the data of a backup.
import Admin
import ArgumentParser
import Daemons
import KVEtcd
import Operations
import Program

struct RestoreCommand: DestroyingCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Make this machine a master again, with the data of a backup.",
        discussion: """
            Stop the masters on all machines first. Afterwards 'tern init' on this one prints the command with which \
            the others join, with --replace. Existing data on this machine is kept next to the restored data. If no \
            master in the backup had this machine's address, the result is a passive copy, which does not disturb the \
            original cluster.
            """)
    @Argument(
        help: ArgumentHelp(
            """
            A file from 'tern backup', or an offsite backup as REMOTE:PATH. A remote folder selects its newest backup.
            """,
            valueName: "file"))
    var backup: String?
    @Option(help: "For an encrypted backup: the file with the private key, from age-keygen.")
    var identityFile: String?
    @Option(help: "For an offsite backup: rclone's configuration. [default: rclone's own]") var rcloneConfig: String?
    @Option(help: "If the file is a snapshot of kubeadm's etcd: that cluster's pki directory.") var kubeadmPki: String?
    @Option(help: "With --kubeadm-pki: kube-apiserver's EncryptionConfiguration.") var encryptionProviderConfig: String?
    @Option(help: "Restore the state at this time: 2026-01-31T13:00:00Z, or seconds since 1970.") var at: String?
    @Option(help: "Restore the state at this revision of the store.") var revision: Int64?
    @Option(
        help: "This master's name. [default: the one in this machine's master settings, else the one in the backup]")
    var name: String?
    @Option(
        help: """
            This master's address. [default: the one in this machine's master settings; without such settings, the one \
            in the backup if this machine has that address, else this machine's own]
            """) var advertiseAddress: String?
    @Flag(help: "As --dry-run: restore into a temporary directory, and say what the backup holds.")
    var rehearse: Bool = false
    @Flag(
        help: """
            Replace the original cluster instead of making a passive copy. Without a file, promote the copy that runs \
            here.
            """)
    var originalIsGone: Bool = false
    @Flag(help: "Continue even if the old masters' addresses answer. Use it if other programs listen there.")
    var thoughOthersAnswer: Bool = false
    @OptionGroup var machine: MachineOptions
    @OptionGroup var consent: ConsentOptions

    func validate() throws {
        guard backup != nil || originalIsGone else { throw ValidationError("Missing expected argument '<file>'") }
        guard !rehearse || !originalIsGone else {
            throw ValidationError("--rehearse and --original-is-gone exclude each other")
        }
        guard encryptionProviderConfig == nil || kubeadmPki != nil else {
            throw ValidationError("--encryption-provider-config needs --kubeadm-pki")
        }
        guard rcloneConfig == nil || identityFile != nil else {
            throw ValidationError("--rclone-config needs --identity-file")
        }
        let forFile: [Any?] = [identityFile, kubeadmPki, at, revision, name, advertiseAddress]
        guard backup != nil || forFile.allSatisfy({ $0 == nil }) else {
            throw ValidationError("without a file, --original-is-gone takes only --though-others-answer")
        }
    }

    func run() async throws {
        guard let backup else {
            return try await OriginalCluster.takeOver(
                machine.services, thoughOthersAnswer: thoughOthersAnswer, consent: consent.value)
        }
        var restore = MasterRestore(backup, on: machine.services, check: .flagsOfServices)
        (restore.identityFile, restore.rcloneConfig) = (identityFile, rcloneConfig)
        (restore.kubeadmPki, restore.encryptionProviderConfig) = (kubeadmPki, encryptionProviderConfig)
        (restore.name, restore.advertiseAddress) = (name, advertiseAddress)
        (restore.originalIsGone, restore.thoughOthersAnswer) = (originalIsGone, thoughOthersAnswer)
        restore.target = try SnapshotTarget(at: at, revision: revision)
        try await restore.run(consent: rehearse ? .dryRun : consent.value)
    }
}
