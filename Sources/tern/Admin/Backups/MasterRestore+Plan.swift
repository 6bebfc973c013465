// What `tern restore` finds out before it changes anything: whether the settings work, whether the original cluster
// still runs, and whether the restored one is its successor or a copy. `--rehearse` ends after this.
import API
import Glibc
import Identity
import KVCore
import KVEtcd
import KVReplica
import Machine
import Objects
import Operations
import Program
import System

extension MasterRestore {
    struct Plan {
        let contents: SnapshotContents
        let settings: ServiceFlags
        /// nil for a snapshot of kubeadm's etcd.
        var files: RestoredFiles?
        var keys: KeyRing?
        /// This master's flags of `tern config`; nil if they cannot be read.
        var kept: MachineConfig? = MachineConfig()
        var store: NewStore
        var isCopy: Bool = false
        var hasOffsiteSettings: Bool = false
        /// The folder with the copies of the volumes, as rclone names it.
        var volumeRepository: String?
        var hasNoticeSettings: Bool = false
        /// The addresses at which the original cluster answers.
        var answering: [String] = []
        /// The lines for the operator.
        var notes: [String] = []
    }

    private static let problemsShownMax: Int = 10

    /// Unpacks the backup in `workDirectory`, and changes nothing outside it.
    func plan(in workDirectory: String) async throws -> Plan {
        let (contents, saved): (SnapshotContents, ServiceFlags?) = try unpack(in: workDirectory)
        _ = try ClusterIdentity(existing: "\(workDirectory)/pki")
        let settings: ServiceFlags = try self.settings(ofKubeadm: saved)
        _ = try settings.text()
        var plan: Plan = Plan(
            contents: contents, settings: settings,
            store: contents.begin(after: Generation.bumpNow(from: contents.revision)))
        guard saved == nil else { return plan }
        let files: RestoredFiles = try RestoredFiles(
            settings, backup: file, identity: identity, workDirectory: workDirectory)
        let keyFile: String =
            settings["--encryption-provider-config"].map(files.source) ?? KeyFile.path("\(workDirectory)/pki")
        if Files.exists(keyFile) {
            plan.keys = KeyRing(try EncryptionConfiguration(text: try Files.read(keyFile), file: keyFile))
        }
        plan.files = files
        plan.notes = plan.store.distrustNodes(keys: plan.keys)
        readConfig(into: &plan)
        let added: [String] = plan.kept?.arguments(beside: settings.arguments) { $1 } ?? []
        do { try check.require(.master, added + settings.arguments) } catch {
            throw CommandFailure(
                "nothing was changed: the master's settings are invalid: \(error)")
        }
        if !rehearse { try await decideSuccession(&plan) }
        return plan
    }

    private func readConfig(into plan: inout Plan) {
        do {
            let config: ClusterConfig = try RestoredObjects(
                plan.store.records, revision: plan.store.revision, keys: plan.keys
            ).config()
            plan.kept = config.config(of: .master, plan.settings["--name"] ?? "")
            if config.scopes.isEmpty { return }
        } catch {
            plan.kept = nil
            printError("warning: this master does not get the backup's flags of 'tern config' yet: \(error)")
        }
        plan.notes.append("note:  when all machines are back, 'tern config apply' gives them the backup's flags")
    }

    /// The restored cluster is the successor if it has the address of a master of the backup, or if the operator says
    /// so. Then the original must be silent. Any other is a copy.
    private func decideSuccession(_ plan: inout Plan) async throws {
        var objects: RestoredObjects = RestoredObjects(
            plan.store.records, revision: plan.store.revision, keys: plan.keys)
        objects.acceptOffsiteProposal()
        let peers: [EtcdURL] = try Self.masters(of: plan.contents).map(\.peer)
        let ownHosts: [String?] = [
            plan.settings["--advertise-address"], try machine.settings(.master).flatMap { InitialMember.host(of: $0) }
        ]
        let isSuccessor: Bool = originalIsGone || peers.contains { ownHosts.contains($0.host) }
        var names: ControlPlaneNames = ControlPlaneNames()
        do { names = try objects.names() } catch {
            guard isSuccessor else { throw CommandFailure("\(error), so a copy would use the original's addresses") }
            printError("warning: \(error), so the virtual IP is not checked")
        }
        let port: String = plan.settings["--secure-port"] ?? "6443"
        let others: [EtcdURL] = try peers.filter { try !ownHosts.contains($0.host) || !MachineAddress.isLocal($0.host) }
        var addresses: [String] = others.flatMap { ["\($0.host.bracketed):\($0.port)", "\($0.host.bracketed):\(port)"] }
        if let shared = names.sharedAddress { addresses.append("\(shared.description.bracketed):\(port)") }
        let original: OriginalCluster = OriginalCluster(
            addresses: addresses, names: names, offsiteFolder: try objects.offsiteFolder())
        plan.answering = try await original.answering()
        if isSuccessor {
            guard plan.answering.isEmpty || thoughOthersAnswer else {
                throw OriginalCluster.refusal(answering: plan.answering)
            }
        } else {
            try objects.becomeCopy(of: original)
        }
        plan.store.records = objects.records
        plan.hasOffsiteSettings = !original.offsiteFolder.isEmpty
        if plan.hasOffsiteSettings, let name = try objects.volumeRepository() {
            plan.volumeRepository = OffsiteRemote.path(name, in: original.offsiteFolder)
        }
        plan.hasNoticeSettings = objects.hasNoticeSettings
        plan.isCopy = try objects.original() != nil
    }

    private static func masters(of contents: SnapshotContents) throws -> [(name: String, peer: EtcdURL)] {
        try contents.members.compactMap { text in
            let member: JSON = try JSON.parse(Array(text.utf8))
            let peer: EtcdURL? = member["peerURLs"]?.elements.first?.string.flatMap { EtcdURL($0) }
            return peer.map { (name: member["name"]?.string ?? "", peer: $0) }
        }
    }

    /// Tells the operator what a copy leaves alone, or where the workers find a successor with a new address.
    func printStanding(_ plan: Plan) throws {
        for line in plan.notes { printLine(line) }
        if plan.isCopy {
            printLine(
                "This is a copy: it leaves the original's virtual IP, endpoint and offsite backups alone. "
                    + "It calls no webhook by URL. "
                    + (plan.answering.first.map { "The original answers at \($0). " } ?? "")
                    + "If it is to replace a lost original, run this when it is ready:\n  "
                    + OriginalCluster.takeOverCommand)
        }
        let master: InstalledMaster = InstalledMaster(plan.settings)
        guard plan.answering.isEmpty,
            try !Self.masters(of: plan.contents).contains(where: { $0.peer.host == master.host })
        else { return }
        printLine(MasterAddressChange.workerUpdateInstructions("\(master.address):\(master.port)"))
    }

    /// Builds the store in `workDirectory`, opens it as a master would, and reads every object.
    func printRehearsal(_ plan: Plan, in workDirectory: String) throws {
        try write(plan, to: "\(workDirectory)/store")
        let store: NewStore = try StoppedStore("\(workDirectory)/store").begin(after: 0)
        let (counts, problems): ([String: Int], [String]) = RestoredObjects(
            store.records, revision: store.revision, keys: plan.keys
        ).inventory()
        let time: RevisionTime? = plan.contents.times.last { $0.revision <= plan.contents.target }
        printLine(
            "revision  \(plan.contents.target)" + (time.map { " of \(UnixTime.text($0.unixMilliseconds))" } ?? ""))
        for master in try Self.masters(of: plan.contents) {
            printLine("master    \(master.name) at \(master.peer.host)")
        }
        for path in plan.files?.additions ?? [] { printLine("file      \(path)") }
        for (resource, count) in counts.sorted(by: { $0.key < $1.key }) { printLine("objects   \(count) \(resource)") }
        for problem in problems.prefix(Self.problemsShownMax) { printError(problem) }
        guard problems.isEmpty else { throw CommandFailure("\(problems.count) objects of the backup cannot be read") }
        let volumes: String =
            plan.volumeRepository.map { "Its volumes are in \($0)." } ?? "It holds no data of volumes."
        printLine("The backup can be restored. \(volumes) Nothing on this machine was changed.")
    }
}
