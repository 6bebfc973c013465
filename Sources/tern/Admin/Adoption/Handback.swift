// `tern adopt revert` on one machine. All masters stop, whether they served or not. The machine with the longest log
// writes its keys as the data of a new etcd and starts kubeadm's components; the others then join that etcd. Each step
// finds out from files and from the cluster whether it is done, so the command can be repeated. Replaced data is set
// aside, never deleted.
import API
import APIClient
import Adoption
import KVCore
import KVReplica
import Operations
import Program
import Raft
import System

struct Handback {
    /// Masters that have no majority for so long count as down.
    private static let startSecondsMax: Int = 20
    static let lostAdvice: String = "if one is off for good: 'tern adopt revert --lost NAME' on the others"
    private static let lostMasterWarning: String =
        "warning: if a master has served on a lost machine, the writes that it took are given up"
    let site: AdoptionSite
    /// The names of the machines that the operator has declared lost.
    var lost: Set<String> = []

    private enum Step {
        case convert
        case join(ControlMachine)
        case keepEtcd
        case undo(Refusal)
    }

    func run(_ takeover: Takeover) async throws {
        guard var record = try site.record() else {
            let remedy: String = "To give an adopted cluster back, first take this master out of it with 'tern remove'."
            return printLine(
                "This machine is not adopted: nothing to do." + (Files.exists(site.settingsFile) ? " \(remedy)" : ""))
        }
        // Only masters with a majority know all names.
        for name in lost.subtracting(record.adopted.map(\.name)).sorted() {
            printError("warning: --lost \(name) names no adopted machine, so it must be a master that has joined later")
        }
        try await requireLostSilent(record.adopted, record)
        if record.phase == .returning { try await reconsider(&record) }
        if record.phase == .leavingKubeadm {
            if try await withdrawsFromRun(record) {
                try await takeover.cancel(record, lost: lost)
                return printLine("kubeadm's control plane serves etcd's own data on \(record.own.name) again.")
            }
            try site.enter(.tern, &record)
        }
        if record.phase != .returning {
            try await prepare(&record)
            guard try await swap(&record) else {
                try retireMaster()
                try site.enter(.leavingKubeadm, &record)
                try await takeover.cancel(record, lost: lost)
                return printLine("kubeadm's control plane serves etcd's own data on \(record.own.name) again.")
            }
        }
        if Files.exists(staged(record)) {
            try site.setAside(["\(record.etcdDirectory)/member"], before: "revert")
            try Files.moveDurably(staged(record), to: "\(record.etcdDirectory)/member")
        }
        if !record.isFirst { try await joinEtcd(record) }
        try await site.kubeadm.start(KubeadmComponent.allCases)
        try retireMaster()
        try await site.client(record.own, port: record.apiPort).waitUntilReady(as: .kubernetes, site.patience)
        if record.isFirst { try await site.awaitFollowers(record, lost: lost, advice: Self.lostAdvice) }
        try site.removeRecord()
        printLine("kubeadm's control plane serves the cluster on \(record.own.name).")
    }

    /// Whether this machine may start its old control plane again; false if the cluster has moved on without it.
    private func withdrawsFromRun(_ record: AdoptionRecord) async throws -> Bool {
        guard !record.isFirst else { return true }
        try await site.kubeadm.start([.etcd])
        let condition: String = "the command is finished or undone on \(record.first.name) (\(Self.lostAdvice))"
        return try await site.patience.wait(until: condition) { () -> Bool? in
            let survey: Survey = try await Survey(site, record, lost: lost)
            guard survey.masters.isEmpty, survey.returned == nil, survey.standings.isEmpty else { return false }
            if lost.contains(record.first.name) {
                // A machine stops its etcd before it becomes a master.
                for machine in record.adopted where !lost.contains(machine.name) {
                    let cluster: UInt64 = try await site.client(machine, port: record.apiPort).position().cluster
                    guard cluster == record.etcdCluster else { return false }
                }
                printError(Self.lostMasterWarning)
                return true
            }
            guard let client = survey.untouched else { return nil }
            try await client.changeRoster(.run) { try $0.withdraw(record) }
            // A master that has started meanwhile has no roster, and would have allowed anything.
            return try await client.position().cluster == record.etcdCluster
        }
    }

    /// Refuses what kubeadm's control plane could not serve. Masters that still serve do so until all machines are ready.
    private func prepare(_ record: inout AdoptionRecord) async throws {
        let wayBack: WayBack = site.wayBack(record)
        try await wayBack.requireStartable()
        try wayBack.printNotes()
        try site.placeImport(record)
        var (isChecked, lastServed): (Bool, Int) = (false, monotonicMilliseconds())
        try await site.patience.wait(until: "'tern adopt revert' runs on all masters (\(Self.lostAdvice))") {
            () -> Bool? in
            let survey: Survey = try await Survey(site, record, lost: lost)
            if let stale = survey.untouched, !record.adopted.contains(where: { lost.contains($0.name) }) {
                throw Self.refusal(beside: stale, record)
            }
            try await requireNoMajority(survey, record)
            guard survey.returned == nil, Files.exists(site.settingsFile) else { return true }
            do {
                return try await survey.withMaster { master -> Bool? in
                    if !isChecked {
                        let members: [ControlMachine] = try await master.members().compactMap(\.machine)
                        try requireLostKnown(among: record.adopted + members)
                        try await requireLostSilent(members.filter { !record.adopted.contains($0) }, record)
                        try await wayBack.requireReturnable(master, through: "\(site.scratch)/tern.db", lost: lost)
                        try site.enter(.leavingTern, &record)
                        isChecked = true
                    }
                    let isAgreed: Bool = try await areAllReady(record, master, survey)
                    lastServed = monotonicMilliseconds()
                    return isAgreed ? true : nil
                }
            } catch let refusal as Refusal { throw refusal } catch {
                if !survey.standings.isEmpty { return true }
                guard monotonicMilliseconds() - lastServed > Self.startSecondsMax * 1000 else { throw error }
                printLine("The masters do not serve, so their stores are read directly: \(error)")
                return true
            }
        }
        try site.enter(.leavingTern, &record)
    }

    /// Masters with a majority beside another machine's etcd, as after a restore there, have writes that it lacks.
    private func requireNoMajority(_ survey: Survey, _ record: AdoptionRecord) async throws {
        guard let other = survey.returned, let own = survey.masters.first(where: { $0.machine == record.own }),
            !lost.contains(record.own.name)
        else { return }
        do { _ = try await own.position() } catch { return }
        throw Refusal([
            "\(other.machine.name) has gone back to kubeadm, while this master serves other data. To give up the "
                + "masters' writes and join it: tern adopt revert --lost \(record.own.name)"
        ])
    }

    /// The copy of the flags of `tern config` is deleted, because the store has them too.
    private func retireMaster() throws {
        try Files.removeTree(ConfigFolder(dataDirectory: site.dataDirectory).path)
        try site.setAside([site.store, site.identity, site.disabledSettingsFile], before: "revert")
    }

    private func areAllReady(_ record: AdoptionRecord, _ master: PlaneClient, _ survey: Survey) async throws -> Bool {
        let urls: [String] = try await master.members().map(\.peerURL)
        let awaited: [ControlMachine] = record.adopted.filter {
            urls.contains($0.peerURL) && !lost.contains($0.name) && survey.standings[$0.address] == nil
        }
        return try await master.changeRoster(.revert) {
            $0.renew(record.own, awaiting: awaited, now: Int(Timestamp.nowSeconds()))
        }
    }

    private func requireLostKnown(among machines: [ControlMachine]) throws {
        let names: Set<String> = Set(machines.map(\.name))
        let choice: String = names.sorted().joined(separator: ", ")
        try Refusal.require(none: lost.subtracting(names).sorted().map { "--lost \($0) is none of \(choice)" })
    }

    private func requireLostSilent(_ machines: [ControlMachine], _ record: AdoptionRecord) async throws {
        for machine in machines where machine != record.own && lost.contains(machine.name) {
            guard try await site.client(machine, port: record.apiPort).hasSignOfLife() else { continue }
            throw Refusal(["\(machine.name) is not lost: it answers. Run the command there too, or switch it off"])
        }
    }

    private static func refusal(beside stale: PlaneClient, _ record: AdoptionRecord) -> Refusal {
        Refusal([
            "\(stale.machine.name) serves etcd's data from before the adoption. If the others have declared this machine "
                + "lost, give up its master's writes with: tern adopt revert --lost \(record.own.name)"
        ])
    }

    /// Stops the master, and stages etcd's next data. Returns false if etcd's old data stays.
    private func swap(_ record: inout AdoptionRecord) async throws -> Bool {
        printLine("Stopping the master on \(record.own.name).")
        try site.stopMaster()
        // A machine that never became a master still runs the old etcd.
        try await site.kubeadm.stop(KubeadmComponent.allCases.reversed(), apiPort: record.apiPort)
        do {
            let (tally, voters): (Tally, [ControlMachine]) = self.tally(record)
            do { try await requireLostSilent(voters.filter { !record.adopted.contains($0) }, record) } catch {
                throw Undoing(cause: error)
            }
            switch try await meet(record, tally) {
            case .keepEtcd: return false
            case .undo(let reason): throw Undoing(cause: reason)
            case .convert:
                do { try stageEtcd(&record, voters: voters) } catch { throw Undoing(cause: error) }
                record.machines = [record.own]
            case .join(let first): try stageJoin(first, &record)
            }
        } catch let undoing as Undoing {
            printError("The masters start again: \(undoing.cause)")
            try await cancel(&record)
            throw undoing.cause
        }
        try site.enter(.returning, &record)
        return true
    }

    private struct Undoing: Error { let cause: any Error }

    private func tally(_ record: AdoptionRecord) -> (Tally, voters: [ControlMachine]) {
        var standing: Standing = record.hasServed == true ? .damaged : .noStore
        var (voters, cluster): ([ControlMachine], UInt64?) = (record.adopted, nil)
        if Files.exists("\(site.store)/state.sqlite") {
            do {
                let store: StoppedStore = try StoppedStore(site.store)
                let members: [Member] = store.machine.sortedMembers.filter {
                    store.configuration.allVoters.contains($0.id)
                }
                let last = store.machine.counters.applied
                // A master that has only begun to join knows no members.
                if !members.isEmpty {
                    standing = store.isDamaged ? .damaged : .log(term: last.term.rawValue, index: last.index.rawValue)
                    voters = members.map { ControlMachine(name: $0.name, address: $0.host) }
                    cluster = store.identity?.cluster
                }
            } catch {
                printError("This master's store cannot be read: \(error)")
                standing = .damaged
            }
        }
        var tally: Tally = Tally(
            own: record.own.address, standing: standing, voters: voters.map(\.address),
            adopted: record.adopted.map(\.address),
            lost: Set((voters + record.adopted).filter { lost.contains($0.name) }.map(\.address)))
        tally.cluster = cluster
        return (tally, voters)
    }

    /// Shows this machine's standing until its part is clear.
    private func meet(_ record: AdoptionRecord, _ tally: Tally) async throws -> Step {
        let post: StandingPost = StandingPost(standing: tally.standing, cluster: tally.cluster)
        return try await post.show(on: record.own, pki: site.kubeadm.pki) {
            try await site.patience.wait(until: "all masters have stopped, and kubeadm's control plane is ready") {
                () -> Step? in
                let survey: Survey = try await Survey(site, record, lost: lost)
                if let first = survey.returned { return .join(first.machine) }
                if let stale = survey.untouched {
                    guard tally.standing == .noStore || lost.contains(record.own.name) else {
                        throw Self.refusal(beside: stale, record)
                    }
                    return .keepEtcd
                }
                guard !lost.contains(record.own.name) else { return nil }
                return try await step(after: tally.outcome(survey.standings, clusters: survey.clusters))
            }
        }
    }

    private func step(after outcome: Tally.Outcome) async throws -> Step? {
        switch outcome {
        case .follows: return nil
        case .waits(let silent):
            throw CommandFailure("there is no word from \(silent.joined(separator: " and ")); \(Self.lostAdvice)")
        case .meetsOtherCluster(let other):
            throw CommandFailure(
                "\(other) has the store of another cluster, as after a restore, and must go back first")
        case .converts(let isComplete):
            if !isComplete { printError("warning: the lost machines formed a quorum, and may have had later writes") }
            return .convert
        case .keepsEtcd:
            printError(Self.lostMasterWarning)
            try await Task.sleep(for: StandingPost.farewell)
            return .keepEtcd
        case .isUndone(let other): return .undo(Refusal(["the command was undone on \(other); its output says why"]))
        case .lacksLogs(let machines):
            return .undo(
                Refusal([
                    "the last writes may be in the damaged or missing stores of \(machines.joined(separator: " and ")). "
                        + "To give those writes up, name these machines with --lost on the others. "
                        + "Without any whole store, use 'tern restore' with a backup"
                ]))
        }
    }

    /// Undoes a revert that has started no etcd. The master starts only when no other machine can rely on its stop.
    func cancel(_ record: inout AdoptionRecord) async throws {
        try Files.removeTree(staged(record))
        if Files.exists(site.disabledSettingsFile) {
            try site.stopMaster()
            let (tally, _): (Tally, [ControlMachine]) = self.tally(record)
            try await StandingPost(standing: .withdrawn).show(on: record.own, pki: site.kubeadm.pki) { [record] in
                try await site.patience.wait(until: "the command is undone on all masters (\(Self.lostAdvice))") {
                    () -> Bool? in
                    let survey: Survey = try await Survey(site, record, lost: lost)
                    if let other = survey.returned ?? survey.untouched {
                        throw Refusal([
                            "\(other.machine.name) has gone back to kubeadm: finish 'tern adopt revert' first"
                        ])
                    }
                    let running: [String] = survey.masters.map(\.machine.address)
                    return tally.others.allSatisfy { running.contains($0) || survey.standings[$0] == .withdrawn }
                        ? true : nil
                }
                if !tally.others.isEmpty { try await Task.sleep(for: StandingPost.farewell) }
            }
        }
        record.machines = record.adopted
        if [site.settingsFile, site.disabledSettingsFile].contains(where: Files.exists) {
            try await site.startMaster(record, members: [record.own.entry])
            try await site.leaveRoster(.revert, record)
        }
        try site.enter(.tern, &record)
    }
}
