// `tern adopt run` on one machine. All machines but the first stop their API servers; the first stops its own, imports
// etcd's keys and starts a master alone; the others then join it. Each step finds out from files and from the cluster
// whether it is done, so the command can be repeated. etcd's data directory is never opened.
import API
import APIClient
import Adoption
import KVEtcd
import NetPKI
import Objects
import Polling
import Program
import System

struct Takeover {
    private static let importsMax: Int = 4
    let site: AdoptionSite
    let check: AdoptionCheck

    func run() async throws {
        var record: AdoptionRecord
        if let known = try site.record(), known.phase != .leavingKubeadm || site.kubeadm.hasParked {
            record = known
        } else {
            try await awaitAPIServer()
            record = try await check.run()
            try Refusal.require(none: site.kubeadm.outdatedProcesses())
            try await site.wayBack(record).requireStartable()
            try site.enter(.leavingKubeadm, &record)
        }
        switch record.phase {
        case .leavingKubeadm where record.isFirst: try await importKeys(&record)
        case .leavingKubeadm:
            guard try await standBack(&record) else {
                try await goBack("\(record.first.name) has gone back to kubeadm")
            }
        case .tern:
            let survey: Survey = try await Survey(site, record)
            if let other = survey.returned ?? survey.untouched {
                throw Refusal(["\(other.machine.name) has gone back to kubeadm: run 'tern adopt revert'"])
            }
        case .leavingTern: try await Handback(site: site).cancel(&record)
        case .returning: throw Refusal(["etcd may have newer data than the master: finish 'tern adopt revert' first"])
        }
        try await site.kubeadm.stop([.etcd], apiPort: record.apiPort)
        try site.placeImport(record)
        if record.isFirst {
            do { try await site.startMaster(record, members: [record.own.entry]) } catch  where record.isOnTrial == true
            {
                try await goBack("the master does not serve: \(error)")
            }
        } else {
            try await join(record)
        }
        (record.isOnTrial, record.hasServed) = (nil, true)
        try site.enter(.tern, &record)
        let advice: String = "Tern serves meanwhile; if it is off for good, the way back needs 'revert --lost NAME'"
        try await site.awaitFollowers(record, advice: advice)
        record.followers = nil
        try site.enter(.tern, &record)
        printLine("Tern serves the cluster on \(record.own.name). 'tern adopt revert' gives it back to kubeadm.")
    }

    /// The check needs this machine's kube-apiserver, which takes a while after a boot.
    private func awaitAPIServer() async throws {
        let settings: MasterSettings = try check.localSettings()
        try await site.client(settings.machine, port: settings.apiPort).waitUntilReady(as: .kubernetes, site.patience)
    }

    private func goBack(_ reason: String) async throws -> Never {
        printError("This machine goes back to kubeadm, because \(reason)")
        if var record = try site.record(), record.phase == .tern {
            try site.enter(.leavingTern, &record)
            try site.stopMaster()
        }
        try await Handback(site: site).run(self)
        throw UndoneAdoption(reason: reason)
    }

    /// Equal on machines whose masters would behave alike. It is made of nothing secret.
    private func digest(_ record: AdoptionRecord) throws -> String {
        let files: [String] = try ["ca.crt", "etcd/ca.crt", "front-proxy-ca.crt", "sa.pub"].map {
            try SavedText.read("\(site.kubeadm.pki.path)/\($0)")
        }
        let keys: [String] = try KubeadmPKI.keys(record.encryptionFile).ring?.fingerprints.sorted() ?? []
        let flags: [String] = record.flags.filter { !$0.hasPrefix("--bind-address=") }.sorted()
        return String(FNV.hash((files + keys + flags + record.extraNames).joined(separator: "\n").utf8), radix: 16)
    }

    private func stopServers(_ record: AdoptionRecord) async throws {
        try await site.kubeadm.stop([.scheduler, .controllerManager], apiPort: record.apiPort)
        if Files.exists(site.kubeadm.manifest(.apiServer)) {
            printLine("Stopping kube-apiserver on \(record.own.name).")
        }
        try await site.kubeadm.stop([.apiServer], apiPort: record.apiPort)
    }

    private func importKeys(_ record: inout AdoptionRecord) async throws {
        if Files.exists(site.kubeadm.manifest(.apiServer)) {
            try Files.removeTree(site.importedStore)
            try await site.agree(.run, record, digest: try digest(record))
        }
        do {
            try await requireOthersStopped(record)
            try await stopServers(record)
            let directory: String = "\(site.scratch)/store"
            try await finalImport(record).writeMasterStore(record.own, to: directory)
            try site.kubeadm.requireStoppedAPIServer(port: record.apiPort)
            try Files.removeTree(site.importedStore)
            try Files.moveDurably(directory, to: site.importedStore)
        } catch {
            printError("The import has failed, so kubeadm's control plane starts again: \(error)")
            try await cancel(record)
            throw error
        }
        (record.isOnTrial, record.followers) = (true, record.others)
        try site.enter(.tern, &record)
    }

    /// The revision must stand still. It also moves when Events expire, so there are several attempts.
    private func finalImport(_ record: AdoptionRecord) async throws -> SnapshotContents {
        let client: PlaneClient = try site.client(record.own, port: record.apiPort)
        for _ in 0..<Self.importsMax {
            try await site.patience.wait(until: "etcd answers on \(record.own.name)", client.position)
            let contents: SnapshotContents = try await AdoptionCheck.imported(record, site)
            if try await client.position().revision == contents.revision { return contents }
        }
        throw Refusal(["something still writes to etcd, although the API servers of all machines have stopped"])
    }

    /// The roster says that they have stopped. This notices a manifest that somebody has put back: any status counts,
    /// since a server that is starting refuses requests. A machine that gives no answer may still run one.
    private func requireOthersStopped(_ record: AdoptionRecord) async throws {
        for other in record.others {
            let client: PlaneClient = try site.client(other, port: record.apiPort)
            let condition: String = "\(other.name) refuses connections to port \(record.apiPort)"
            let isRunning: Bool = try await site.patience.wait(until: condition) { try await client.hasAPIServer() }
            if isRunning { throw Refusal(["the API server on \(other.name) has started again"]) }
        }
    }

    /// Stops this machine's API server, and waits until the first machine's master serves. False if it goes back instead.
    private func standBack(_ record: inout AdoptionRecord) async throws -> Bool {
        let first: PlaneClient = try site.client(record.first, port: record.apiPort)
        let isAwaited: Bool = try await site.patience.wait(until: "\(record.first.name) answers") { () -> Bool? in
            guard try await first.plane() == .kubernetes else { return false }
            guard try await first.position().cluster == record.etcdCluster else {
                throw Refusal(["the cluster was adopted and given back without this machine: run 'tern adopt revert'"])
            }
            return true
        }
        if isAwaited {
            try await site.agree(.run, record, digest: try digest(record))
            try await stopServers(record)
            try await site.announceStop(.run, record)
        }
        // The first machine may wait as long for its master, and again on its way back.
        let patience = Wait.patience(seconds: 2 * Int(site.patience.limit.components.seconds))
        let isAdopted: Bool = try await patience.wait(until: "Tern is ready on \(record.first.name)") {
            () -> Bool? in
            if try await first.plane() == .tern { return try await first.isReady(as: .tern) ? true : nil }
            // The first machine leaves the roster when it gives up. A master has no roster, so its store is asked last.
            let hasLeft: Bool = try await first.changeRoster(.run) { $0.stage(of: record.first) == nil }
            guard try await first.position().cluster != record.etcdCluster else { return hasLeft ? false : nil }
            return try await first.plane() == .kubernetes ? false : nil
        }
        guard isAdopted else { return false }
        try await stopServers(record)
        try site.enter(.tern, &record)
        return true
    }

    private func join(_ record: AdoptionRecord) async throws {
        let first: PlaneClient = try site.client(record.first, port: record.apiPort)
        let members: [PlaneClient.Member] = try await site.patience.wait(until: "\(record.first.name) adds this master")
        {
            guard try await first.plane() == .tern else {
                throw Refusal(["\(record.first.name) has gone back to kubeadm: run 'tern adopt revert'"])
            }
            let members: [PlaneClient.Member] = try await first.members()
            if members.contains(where: { $0.peerURL == record.own.peerURL }) { return members }
            try site.stopMaster()
            try site.setAside([site.store], before: "join")
            try await first.store.addMember(peerURL: record.own.peerURL)
            return nil
        }
        let others: [ControlMachine] = members.compactMap(\.machine).filter { !$0.name.isEmpty && $0 != record.own }
        try await site.startMaster(record, members: (others + [record.own]).map(\.entry))
    }

    /// Undoes a run that has started no master. A machine other than the first must have left the roster before.
    func cancel(_ record: AdoptionRecord, lost: Set<String> = []) async throws {
        try Files.removeTree(site.importedStore)
        try await site.kubeadm.start(KubeadmComponent.allCases)
        try await site.client(record.own, port: record.apiPort).waitUntilReady(as: .kubernetes, site.patience)
        try await site.leaveRoster(.run, record, lost: lost)
        try site.removeRecord()
    }
}
