// Makes the new etcd of `tern adopt revert`: one machine writes its data, and the others join it.
import API
import APIClient
import Adoption
import KVCore
import KVReplica
import Objects
import Program
import System

extension Handback {
    /// etcd's next data, complete but not yet in its place. It is empty on a machine that joins.
    func staged(_ record: AdoptionRecord) -> String { "\(record.etcdDirectory)/member.reverted" }

    func stageEtcd(_ record: inout AdoptionRecord, voters: [ControlMachine]) throws {
        let cluster: UInt64 = .random(in: 1 ... .max)
        record.returnedCluster = cluster
        let stopped: StoppedStore = try StoppedStore(site.store)
        let current: NewStore = try stopped.begin(after: AdoptionSite.revisionBump)
        let records: [KeyValue] = try site.wayBack(record).exported(current.records)
        // A removed machine has no Node. One that has a Node but no vote has never joined, or not since a restore.
        record.followers = record.adopted.filter { [own = record.own] machine in
            let node: Key = StoreKey.object(.nodes, namespace: nil, name: machine.name)
            return machine != own && !lost.contains(machine.name)
                && (voters.contains(machine) || current.records.get(node) != nil)
        }
        let files: EtcdDirectory = EtcdDirectory(
            records, leases: current.leases, revision: current.revision, machine: record.own,
            member: UInt64.random(in: 1 ... .max), cluster: cluster)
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

    func stageJoin(_ first: ControlMachine, _ record: inout AdoptionRecord) throws {
        try Files.removeTree(staged(record))
        try Files.makeDirectory(staged(record), mode: 0o700, isDurable: true)
        record.machines = [first, record.own]
    }

    /// Before an interrupted return goes on: the others may serve another etcd, or the first machine may be lost.
    func reconsider(_ record: inout AdoptionRecord) async throws {
        let other: PlaneClient? = try await Survey(site, record, lost: lost).joinable
        if record.isFirst {
            guard let other, let own = record.returnedCluster, try await other.position().cluster != own else { return }
            printLine("\(other.machine.name) has gone back without this machine, which now joins it.")
            printError("warning: the writes that only this machine has taken are given up")
            try await site.kubeadm.stop(KubeadmComponent.allCases.reversed(), apiPort: record.apiPort)
            try await removeMember(record.own, through: other)
            record.machines = [other.machine, record.own]
            try site.enter(.returning, &record)
        } else if let other {
            record.machines = [other.machine, record.own]
        } else if lost.contains(record.first.name), Files.exists(site.store) {
            // The store is set aside once this machine's etcd votes.
            if Files.exists(site.kubeadm.manifest(.etcd)), try await followsSurvivor(&record) { return }
            try site.enter(.leavingTern, &record)
        }
    }

    /// The etcd from before the adoption still counts this machine as a member, whose data the conversion has replaced.
    private func removeMember(_ machine: ControlMachine, through other: PlaneClient) async throws {
        try await site.patience.wait(until: "etcd has forgotten this machine's old data") { () -> Bool? in
            guard let old = try await other.members().first(where: { $0.peerURL == machine.peerURL }) else {
                return true
            }
            try await other.store.removeMember(old.id)
            return nil
        }
    }

    /// This machine's etcd may have got its vote just before an interruption, and another one may need that vote. So
    /// silence decides nothing: the others either serve that etcd, or show their masters' logs.
    private func followsSurvivor(_ record: inout AdoptionRecord) async throws -> Bool {
        let others: [ControlMachine] = record.adopted.filter { $0 != record.own && !lost.contains($0.name) }
        return try await site.patience.wait(until: "the others serve, or run this command (\(Self.lostAdvice))") {
            () -> Bool? in
            let survey: Survey = try await Survey(site, record, lost: lost)
            guard let other = survey.joinable else {
                return others.allSatisfy { survey.standings[$0.address] != nil } ? false : nil
            }
            record.machines = [other.machine, record.own]
            return true
        }
    }

    /// An etcd that the others have removed keeps its old ID and members, so it could never join again.
    private func forgetMembership(_ record: AdoptionRecord) async throws {
        let data: String = "\(record.etcdDirectory)/member"
        try await site.kubeadm.stop(KubeadmComponent.allCases.reversed(), apiPort: record.apiPort)
        if Files.exists(data), try !Files.list(data).isEmpty { try site.setAside([data], before: "revert") }
    }

    /// etcd takes one learner at a time, so the members do not change until this one votes.
    func joinEtcd(_ record: AdoptionRecord) async throws {
        let first: PlaneClient = try site.client(record.first, port: record.apiPort)
        let url: String = record.own.peerURL
        try await site.patience.wait(until: "this machine's etcd is a voter (\(Self.lostAdvice))") { () -> Bool? in
            let members: [PlaneClient.Member] = try await first.members()
            guard let own = members.first(where: { $0.peerURL == url }) else {
                if let learner = members.first(where: \.isLearner) {
                    let isLost: Bool = record.adopted.contains {
                        $0.peerURL == learner.peerURL && lost.contains($0.name)
                    }
                    if isLost { try await first.store.removeMember(learner.id) }
                    return nil
                }
                try await forgetMembership(record)
                try await first.store.addMember(peerURL: url, isLearner: true)
                return nil
            }
            if Files.exists(site.kubeadm.parked(.etcd)) {
                let entries: [String] = members.map { $0.id == own.id ? record.own.entry : "\($0.name)=\($0.peerURL)" }
                let manifest: [UInt8] = try site.kubeadm.pod(.etcd).manifest(joining: entries)
                try Files.write(manifest, to: site.kubeadm.parked(.etcd), mode: 0o600, isDurable: true)
            }
            try await site.kubeadm.start([.etcd])
            guard own.isLearner else { return true }
            try await first.store.promoteMember(own.id)
            return nil
        }
    }
}
