// `tern adopt revert` on one machine. All masters but the first leave the cluster; the first stops, writes its keys as
// the data of a new etcd and starts kubeadm's components; the others then join that etcd. Each step finds out from files
// and from the cluster whether it is done, so the command can be repeated. Replaced data is set aside, never deleted.
import API
import Adoption
import Glibc
import KVCore
import KVEtcd
import KVReplica
import Master
import Operations
import Raft
import Worker

struct Handback {
    private static let startSecondsMax: Int = 20
    let site: AdoptionSite

    /// etcd's next data, complete but not yet in its place. It is empty on a machine that joins.
    private func staged(_ record: AdoptionRecord) -> String { "\(record.etcdDirectory)/member.reverted" }

    func run(_ takeover: Takeover) async throws {
        guard var record = try site.record() else { return printLine("This machine is not adopted: nothing to do.") }
        if record.phase == .leavingKubeadm {
            if try await withdrawsFromRun(record) {
                try await takeover.cancel(record)
                return printLine("No master had started. kubeadm's control plane serves on \(record.own.name) again.")
            }
            try site.enter(.tern, &record)
        }
        if record.phase == .tern { try await prepare(&record) }
        if record.phase == .leavingTern {
            if record.isFirst { try await exportKeys(&record) } else { try await leave(record) }
            try site.enter(.returning, &record)
        }
        if Files.exists(staged(record)) {
            try site.setAside(["\(record.etcdDirectory)/member"], before: "revert")
            try Files.moveDurably(staged(record), to: "\(record.etcdDirectory)/member")
        }
        if !record.isFirst { try await joinEtcd(record) }
        try site.kubeadm.start(KubeadmComponent.allCases)
        try site.setAside([site.store, site.identity, site.disabledSettingsFile], before: "revert")
        try await site.client(record.own, port: record.apiPort).waitUntilReady(as: .kubernetes, site.patience)
        try site.removeRecord()
        printLine("kubeadm's control plane serves the cluster on \(record.own.name).")
    }

    /// A machine whose API answers, this one if possible. Throws with the reasons if none does.
    private func serving(_ record: AdoptionRecord) async throws -> (client: PlaneClient, plane: PlaneClient.Plane) {
        var reasons: [String] = []
        for machine in [record.own] + record.adopted.filter({ $0 != record.own }) {
            let client: PlaneClient = try site.client(machine, port: record.apiPort)
            do { return (client, try await client.plane()) } catch { reasons.append("\(machine.name): \(error)") }
        }
        throw CommandFailure(reasons.joined(separator: "; "))
    }

    /// Whether this machine may start its old control plane again; false if the cluster has moved on without it.
    private func withdrawsFromRun(_ record: AdoptionRecord) async throws -> Bool {
        guard !record.isFirst else { return true }
        return try await site.patience.wait(until: "the command is finished or undone on \(record.first.name)") {
            () -> Bool? in
            let client: PlaneClient = try await serving(record).client
            func isUntouched() async throws -> Bool {
                guard try await client.plane() == .kubernetes else { return false }
                return try await client.position().cluster == record.etcdCluster
            }
            guard try await isUntouched() else { return false }
            try await client.changeRoster(.run) { try $0.withdraw(record) }
            // A master that has started meanwhile has no roster, and would have allowed anything.
            return try await isUntouched()
        }
    }

    /// Finds the machines that take part, and refuses what kubeadm's control plane could not serve.
    private func prepare(_ record: inout AdoptionRecord) async throws {
        try site.placeImport(record)
        for (name, source) in KubeadmPKI.identityFiles
        where try Files.text("\(site.identity)/\(name)") != Files.text("\(site.kubeadm.pki.path)/\(source)") {
            throw Refusal(["\(name) was replaced after the adoption, and kubeadm's certificates belong to the old one"])
        }
        if record.isFirst, await isDown(record) {
            record.machines = [record.own]
        } else {
            let machines: [ControlMachine] = try await site.patience.wait(until: "a control plane answers") {
                try await participants(record)
            }
            record.machines = machines.contains(record.own) ? machines : machines + [record.own]
        }
        try site.enter(.leavingTern, &record)
    }

    /// A master that does not start is a reason to go back. `stageEtcd` makes sure that it is the only one.
    private func isDown(_ record: AdoptionRecord) async -> Bool {
        let patience: Patience = Patience(seconds: Files.exists(site.settingsFile) ? Self.startSecondsMax : 0)
        do { try await patience.wait(until: "a master answers") { try await serving(record) } } catch {
            let reason: Substring = "\(error)".prefix { !$0.isNewline }
            printLine("This machine goes back alone, because it \(reason)")
            return true
        }
        return false
    }

    /// The masters, or a machine that has gone back already.
    private func participants(_ record: AdoptionRecord) async throws -> [ControlMachine] {
        let (client, plane): (PlaneClient, PlaneClient.Plane) = try await serving(record)
        guard plane == .tern else {
            try await requireNewEtcd(client, record)
            return [client.machine]
        }
        let machines: [ControlMachine] = try await masters(record, client)
        let records: OrderedTree = try await client.snapshot(through: "\(site.scratch)/tern.db").records
        do { _ = try exported(records, record) } catch { throw error as? Refusal ?? Refusal(["\(error)"]) }
        return machines
    }

    private func requireNewEtcd(_ client: PlaneClient, _ record: AdoptionRecord) async throws {
        guard try await client.position().cluster != record.etcdCluster else {
            throw Refusal(["\(client.machine.name) serves etcd's data from before the adoption"])
        }
    }

    /// The masters, in the order of the record.
    private func masters(_ record: AdoptionRecord, _ client: PlaneClient) async throws -> [ControlMachine] {
        let urls: [String] = try await client.members().map(\.peerURL)
        try Refusal.require(
            none: urls.filter { !record.adopted.map(\.peerURL).contains($0) }.map {
                "the master at \($0) has no kubeadm control plane to go back to: remove it with 'tern member remove'"
            })
        return record.adopted.filter { urls.contains($0.peerURL) }
    }

    private func exported(_ records: OrderedTree, _ record: AdoptionRecord) throws -> [KeyValue] {
        let settings: ServiceFlags? = try [site.settingsFile, site.disabledSettingsFile].first(where: Files.exists)
            .flatMap {
                ServiceFlags(.master, file: try Files.text($0))
            }
        let file: String = settings?["--encryption-provider-config"] ?? KeyFile.path(site.identity)
        let objects: StoredObjects = try StoredObjects(
            records, try KubeadmPKI.keys(Files.exists(file) ? file : nil).ring)
        let store: ExportedStore = ExportedStore(
            objects, known: record.known, keys: try KubeadmPKI.keys(record.encryptionFile))
        try Refusal.require(none: store.verdict.refusals)
        return store.records
    }

    private func exportKeys(_ record: inout AdoptionRecord) async throws {
        if Files.exists(site.settingsFile) { try await site.agree(.revert, record, digest: "-") }
        try await site.kubeadm.stop([.etcd], apiPort: record.apiPort)
        printLine("Stopping the master on \(record.own.name).")
        try site.stopMaster()
        do { try stageEtcd(record) } catch {
            printError("The export has failed, so the master starts again: \(error)")
            try await cancel(&record)
            throw error
        }
    }

    private func stageEtcd(_ record: AdoptionRecord) throws {
        let stopped: StoppedStore = try StoppedStore(site.store)
        guard stopped.configuration.voters.count == 1, stopped.configuration.learners.isEmpty, !stopped.isDamaged else {
            throw Refusal(["this master's store may lack writes: it is damaged, or other masters are still members"])
        }
        let current: NewStore = try stopped.begin(after: AdoptionSite.revisionBump)
        let records: [KeyValue] = try exported(current.records, record)
        let files: EtcdDirectory = EtcdDirectory(
            records, leases: current.leases, revision: current.revision, machine: record.own,
            member: UInt64.random(in: 1 ... .max), cluster: UInt64.random(in: 1 ... .max))
        let directory: String = staged(record)
        try Files.removeTree(directory)
        for name in ["snap", "wal"] { try Files.makeDirectory("\(directory)/\(name)", mode: 0o700, isDurable: true) }
        let database: PartialFile = try PartialFile("\(directory)/\(EtcdDirectory.databaseFile)")
        try files.writeDatabase { try database.append(Array($0)) }
        try database.finish()
        try Files.write(files.snapshot, to: "\(directory)/\(EtcdDirectory.snapshotFile)", mode: 0o600, isDurable: true)
        try Files.write(files.log, to: "\(directory)/\(EtcdDirectory.logFile)", mode: 0o600, isDurable: true)
        printLine("Converted \(records.count) objects of revision \(stopped.machine.revision).")
    }

    /// Takes this master out of the cluster, and waits until the first machine's kube-apiserver serves.
    private func leave(_ record: AdoptionRecord) async throws {
        let first: PlaneClient = try site.client(record.first, port: record.apiPort)
        func ownMember() async throws -> PlaneClient.Member? {
            try await first.members().first { $0.peerURL == record.own.peerURL }
        }
        let isMaster: Bool = try await site.patience.wait(until: "\(record.first.name) answers") { () -> Bool? in
            try await first.plane() == .tern ? try await ownMember() != nil : false
        }
        if isMaster {
            try await site.agree(.revert, record, digest: "-")
            try await site.patience.wait(until: "\(record.first.name) removes this master") { () -> Bool? in
                guard let own = try await ownMember() else { return true }
                try await first.call("Cluster/MemberRemove") { $0.uint64(1, own.id) }
                return nil
            }
        }
        printLine("Stopping the master on \(record.own.name).")
        try site.stopMaster()
        // A machine that never became a master still runs the old etcd.
        try await site.kubeadm.stop([.etcd], apiPort: record.apiPort)
        try await site.announceStop(.revert, record)
        try await first.waitUntilReady(as: .kubernetes, site.patience)
        try await requireNewEtcd(first, record)
        try Files.makeDirectory(staged(record), mode: 0o700, isDurable: true)
    }

    /// etcd takes one learner at a time, so the members do not change until this one votes.
    private func joinEtcd(_ record: AdoptionRecord) async throws {
        let first: PlaneClient = try site.client(record.first, port: record.apiPort)
        let url: String = record.own.peerURL
        try await site.patience.wait(until: "this machine's etcd is a voter") { () -> Bool? in
            let members: [PlaneClient.Member] = try await first.members()
            guard let own = members.first(where: { $0.peerURL == url }) else {
                if members.contains(where: \.isLearner) { return nil }
                try await first.call("Cluster/MemberAdd") { request in
                    request.strings(1, [url])
                    request.bool(2, true)
                }
                return nil
            }
            if Files.exists(site.kubeadm.parked(.etcd)) {
                let entries: [String] = members.map { $0.id == own.id ? record.own.entry : "\($0.name)=\($0.peerURL)" }
                let manifest: [UInt8] = try site.kubeadm.pod(.etcd).manifest(joining: entries)
                try Files.write(manifest, to: site.kubeadm.parked(.etcd), mode: 0o600, isDurable: true)
                try site.kubeadm.start([.etcd])
            }
            guard own.isLearner else { return true }
            try await first.call("Cluster/MemberPromote") { $0.uint64(1, own.id) }
            return nil
        }
    }

    /// Undoes a revert that has started no etcd. A master that has left the cluster must then join it again.
    func cancel(_ record: inout AdoptionRecord) async throws {
        let first: PlaneClient = try site.client(record.first, port: record.apiPort)
        try Files.removeTree(staged(record))
        if record.isFirst {
            try await site.startMaster(record, members: [record.own.entry])
            try await site.withdrawFirst(.revert, record)
        } else {
            try await site.patience.wait(until: "the command is undone on \(record.first.name)") { () -> Bool? in
                guard try await first.plane() == .tern else {
                    throw Refusal(["\(record.first.name) has gone back to kubeadm: finish 'tern adopt revert' first"])
                }
                try await first.changeRoster(.revert) { try $0.withdraw(record) }
                return true
            }
        }
        try site.enter(.tern, &record)
    }
}
