// The rules about masters, their links and the store. No I/O.
import API
import Turns

extension HealthRules {
    private static let mebibyte: Int64 = 1 << 20
    private static let slowSyncSeconds: Double = 0.5
    private static let hungSyncSeconds: Double = 5
    /// A master needs this much free memory, or as much as its state: to catch up, it builds a second copy.
    private static let memoryRoomBytesMin: Int64 = 32 << 20
    /// The lifetime of the certificates that a master issues for itself at its start, and the notice before their end.
    private static let certificateDays: Double = 3650
    private static let certificateNoticeDays: Double = 35
    /// A token is accepted for so long before its start and after its end.
    private static let clockSecondsMax: Double = 60
    private static let apiPort: String = "port 6443"
    private static let peerPort: String = "port 2380"

    var masters: [Symptom] {
        evidence.masters.flatMap { (master: MasterEvidence) -> [Symptom] in
            guard let report = master.report else { return [silence(of: master)] }
            let own: [Symptom?] = [
                blockage(of: master), unreadiness(of: master, report), certificate(of: master, report)
            ]
            return own.compactMap { $0 } + standing(of: master, report) + machine(of: master, report)
                + report.trials.compactMap { standby(master, $0) }
        }
    }

    /// A master that was rolled back to before a restore runs, but belongs to a cluster that is gone. Its report would
    /// only blame the network.
    static func withoutEarlierGenerations(_ all: HealthEvidence) -> HealthEvidence {
        let serving: [MasterVitals] = all.masters.compactMap(\.report).filter(\.hasLeader).map(\.vitals)
        guard let newest = serving.max(by: { $0.revision < $1.revision }) else { return all }
        var evidence: HealthEvidence = all
        for (index, master) in all.masters.enumerated() where master.report?.hasLeader == false {
            guard let own = master.report?.vitals, let cluster = own.cluster, cluster != newest.cluster,
                own.revision < newest.revision
            else { continue }
            evidence.masters[index].report = nil
            evidence.masters[index].forkRemedy =
                "its data is from before a restore or a recovery: "
                + (all.remedies.isDevelopment
                    ? "start it with an empty store" : "switch it off, then tern replace \(master.name)")
        }
        return evidence
    }

    /// Whether the store of this member talks to a master that answers.
    func isHeard(_ name: String) -> Bool { answers.contains { $0.report.heard.contains(name) } }

    /// The masters that did not reach this one's API port in their last round.
    func missing(_ name: String) -> [String] {
        answers.filter { $0.report.vitals.unreached.contains(name) }.map(\.master.name)
    }

    /// The master runs, because its store talks to the others.
    private func silence(ofRunning master: MasterEvidence) -> Symptom {
        let port: MasterEvidence.Port = master.port ?? (missing(master.name).isEmpty ? .open : .unreachable)
        guard port == .open else {
            return Symptom(
                .masterAPIBlocked, master.name, "the API of \(master.host) does not answer, although its store does",
                remedy: remedies.open(Self.apiPort, of: master.name, to: "the other machines"),
                patience: port == .closed ? FindingName.masterAPISlow.patience : nil)
        }
        // The workers' word confirms it, so it need not last as long.
        let isConfirmed: Bool =
            evidence.nodes?.troubled.contains { $0.readiness == .ready && !$0.misses(master).isEmpty } == true
        return Symptom(
            .masterAPISlow, master.name, "the API of \(master.host) does not answer in time",
            remedy: "mend the other findings, or give its machine less to do\(Remedies.fullPackets); its log: "
                + remedies.log(.master, name: master.name),
            patience: isConfirmed ? .seconds(2) : nil)
    }

    private func silence(of master: MasterEvidence) -> Symptom {
        if let remedy = master.forkRemedy {
            let text: String = "it holds other writes than the masters that serve"
            return Symptom(.twoHistories, master.name, text, remedy: remedy)
        }
        // A master that has just died or started is heard too, which only time tells from a blocked or slow one.
        if isHeard(master.name), !isOneLook { return silence(ofRunning: master) }
        let ifLost: String = "if its machine is lost: tern replace \(master.name)"
        // An observer without a leader may be the one that is cut off, unless the other machine refuses it.
        let isCertain: Bool = hasLeader || isOneLook || master.port == .closed
        return Symptom(
            .masterDown, master.name, "\(master.host) does not answer",
            remedy: isCertain
                ? remedies.bringBack(.master, name: master.name, address: master.host, ifLost: ifLost)
                : remedies.open(Self.peerPort, of: master.name, to: "the other masters")
                    + (remedies.isDevelopment ? "" : "; start its machine if it is off; \(ifLost)"),
            patience: master.isVoter ? nil : FindingName.masterLearner.patience)
    }

    /// The master answers this observer, but not every other master.
    private func blockage(of master: MasterEvidence) -> Symptom? {
        let others: String = missing(master.name).joined(separator: ", ")
        guard !others.isEmpty, !isOneLook else { return nil }
        var symptom = Symptom(
            .masterAPIBlocked, master.name, "the API of \(master.host) does not answer \(others)",
            remedy: remedies.open(Self.apiPort, of: master.name, to: others))
        symptom.isHearsay = true
        return symptom
    }

    /// The masters that answer, and from which `report` gets no messages.
    private func unconnected(_ report: MasterReport) -> [String] {
        answers.map(\.master.name).filter { report.link(to: $0)?.text != nil }
    }

    private func unreadiness(of master: MasterEvidence, _ report: MasterReport) -> Symptom? {
        let vitals: MasterVitals = report.vitals
        guard let reason = vitals.unready else { return nil }
        // These have findings of their own, with a better remedy.
        if vitals.isDiskLow || vitals.refusesGrowth || vitals.isUndecided || !vitals.damaged.isEmpty { return nil }
        if report.isLearner || report.loops.contains(where: { $0.state == .stalled }) || vitals.lostFiles != nil {
            return nil
        }
        let others: String = unconnected(report).joined(separator: ", ")
        if !others.isEmpty {
            return Symptom(
                .masterNotReady, master.name, "it is not ready, and has no connection to \(others)",
                remedy: remedies.open(Self.peerPort, of: master.name, to: others))
        }
        // Without a majority no master is ready.
        guard hasLeader || vitals.isDiskHung else { return nil }
        // The cause is usually a link or another master, so a restart would only take this master's vote away.
        let look: String = "mend the other findings; its log: " + remedies.log(.master, name: master.name)
        return Symptom(
            .masterNotReady, master.name, "it is not ready: \(reason)",
            remedy: vitals.isDiskHung ? Remedies.mendDisk : look)
    }

    private func certificate(of master: MasterEvidence, _ report: MasterReport) -> Symptom? {
        guard let start = report.startedAt else { return nil }
        let left: Double = Self.certificateDays * Self.secondsPerDay - (now - start)
        guard left < Self.certificateNoticeDays * Self.secondsPerDay else { return nil }
        return Symptom(
            .masterCertificateExpires, master.name,
            "its certificates expire ten years after its start, in \(Self.wholeDays(left)) days",
            remedy: remedies.restart(.master, name: master.name, address: master.host))
    }

    private func standing(of master: MasterEvidence, _ report: MasterReport) -> [Symptom] {
        var found: [Symptom] = []
        if report.isLearner {
            found.append(
                Symptom(
                    .masterLearner, master.name, "it is a learner and does not vote yet",
                    remedy: "wait; it votes once it has caught up"))
        }
        if report.vitals.isInSafeMode {
            found.append(
                Symptom(.masterSafeMode, master.name, "it runs in safe mode", remedy: "start it without --safe-mode"))
        }
        return found
    }

    private func machine(of master: MasterEvidence, _ report: MasterReport) -> [Symptom] {
        let vitals: MasterVitals = report.vitals
        var found: [Symptom] = []
        if vitals.isDiskLow {
            let text: String = "its disk is nearly full: \(vitals.diskFreeBytes / Self.mebibyte) MiB are free"
            found.append(Symptom(.masterDiskLow, master.name, text, remedy: remedies.freeDisk(of: master.name)))
        }
        if let files = files(of: master, vitals) { found.append(files) }
        if vitals.syncSeconds >= Self.slowSyncSeconds, vitals.lostFiles == nil {
            let text: String = "its disk is slow or hangs: a sync takes \((vitals.syncSeconds * 10).rounded() / 10) s"
            found.append(Symptom(.masterDiskSlow, master.name, text, remedy: Remedies.mendDisk))
        }
        let needed: Int64 = max(Self.memoryRoomBytesMin, report.stateBytes)
        if let room = vitals.memoryRoomBytes, room < needed {
            found.append(
                Symptom(
                    .masterMemoryLow, master.name,
                    "it can get \(room / Self.mebibyte) MiB more memory, and may need \(needed / Self.mebibyte) MiB",
                    remedy: "give \(master.name) more memory or a higher limit, or \(Remedies.deleteObjects)"))
        }
        return found
    }

    private func files(of master: MasterEvidence, _ vitals: MasterVitals) -> Symptom? {
        let log: String = "its log: " + remedies.log(.master, name: master.name)
        if let lost = vitals.lostFiles {
            return Symptom(
                .masterFilesLost, master.name, "its store acknowledges nothing, because \(lost)",
                remedy: "do not restart it: mount its disk again, or let it write to its data directory; \(log)")
        }
        return vitals.restoredFiles.map {
            Symptom(
                .masterFilesLost, master.name, "it has written its store again from memory, because \($0)",
                remedy: "stop whatever changes the store's files; this finding ends after ten minutes; \(log)")
        }
    }

    private func standby(_ master: MasterEvidence, _ trial: MasterTrial) -> Symptom? {
        let failure: String = trial.outcome.failures.text
        switch (trial.kind, trial.outcome) {
        case (_, .passed), (.link, .failing), (.kubelet, _): return nil
        case (_, .unknown):
            if trial.kind == .link, isSilent(trial.target) { return nil }
            let what: String = trial.target.isEmpty ? trial.kind.rawValue : "\(trial.kind.rawValue) \(trial.target)"
            return Symptom(
                .masterTrialUnknown, master.name, "it has no recent result of its probe '\(what)'",
                remedy: remedies.restart(.master, name: master.name, address: master.host))
        case (.sharedAddress, .failing):
            return Symptom(
                .cannotTakeAddress, master.name, "it could not take the API address \(trial.target): \(failure)",
                remedy: "on \(master.host): mend that, then systemctl restart tern-address; "
                    + "its log: journalctl -u tern-address")
        case (.wayBack, .failing):
            return Symptom(
                .cannotRevert, master.name, "the way back to kubeadm has closed, or will soon: \(failure)",
                remedy: "on \(master.host): mend that until 'tern adopt check' passes, or accept this finding to stay")
        case (.dailyBackup, .failing):
            return Symptom(
                .dailyBackupFailed, master.name, "its last daily backup has failed, with the result \(failure)",
                remedy:
                    "on \(master.host): mend what 'journalctl -u tern-backup' shows, then systemctl start tern-backup")
        case (.backup, .failing):
            return Symptom(
                .cannotBackUp, master.name, "it could not make the offsite backup: \(failure)",
                remedy: "mend that, then " + remedies.restart(.master, name: master.name, address: master.host))
        }
    }

    private func isSilent(_ name: String) -> Bool { evidence.masters.contains { $0.name == name && $0.report == nil } }

    /// Both directions of a link have the same subject, so they are one finding.
    var links: [Symptom] {
        answers.flatMap { (master: MasterEvidence, report: MasterReport) -> [Symptom] in
            report.trials.compactMap { (trial: MasterTrial) -> Symptom? in
                guard trial.kind == .link, let failure = trial.outcome.text else { return nil }
                if isSilent(trial.target), !isHeard(trial.target) { return nil }
                return Symptom(
                    .linkDown, [master.name, trial.target].sorted().joined(separator: ","),
                    "on \(master.name), \(failure)",
                    remedy: remedies.open(Self.peerPort, of: master.name, to: trial.target) + Remedies.fullPackets,
                    patience: trial.isLossy ? .zero : nil)
            }
        }
    }

    var store: [Symptom] {
        let all: [MasterVitals] = answers.map(\.report.vitals)
        let size: Int64 = answers.map(\.report.stateBytes).max() ?? 0
        let quota: Int64 = all.map(\.quotaBytes).filter { $0 > 0 }.min() ?? 0
        let isLarge: Bool = quota > 0 && Double(size) > 0.9 * Double(quota)
        let fullness: String = "the store is nearly full: \(size / Self.mebibyte) of \(quota / Self.mebibyte) MiB"
        let lowDisks: [String] = answers.filter { $0.report.vitals.isDiskLow }.map(\.master.name)
        let heaviest: MasterOutcomes.HeavyWriter? = all.compactMap(\.outcomes.heavyWriter).max { $0.bytes < $1.bytes }
        let writer: String = heaviest.map { "; \($0.account) writes most, above all to \($0.object)" } ?? ""
        var found: [Symptom] = []
        if all.contains(where: \.refusesGrowth) {
            let isDisks: Bool = !isLarge && !lowDisks.isEmpty
            let cause: String = isDisks ? "the disks of \(lowDisks.joined(separator: ", ")) are nearly full" : fullness
            found.append(
                Symptom(
                    .storeFull, Self.cluster, "writes that need room are refused, because \(cause)\(writer)",
                    remedy: isDisks ? remedies.freeDisk(of: lowDisks[0]) : Remedies.deleteObjects))
        } else if isLarge {
            found.append(Symptom(.storeNearlyFull, Self.cluster, fullness + writer, remedy: Remedies.deleteObjects))
        } else if all.contains(where: \.isHistoryShort) {
            found.append(
                Symptom(
                    .storeHistoryShort, Self.cluster,
                    "history outgrows its room and is compacted early, so clients must list again more often\(writer)",
                    remedy: "slow down or stop that writer, or give the masters more disk space and a higher quota"))
        }
        if all.contains(where: \.isCopy) {
            found.append(
                Symptom(
                    .restoredCopy, Self.cluster, "it is a restored copy, which leaves its original's addresses alone",
                    remedy: "only if the original is lost for good: tern restore --original-is-gone"))
        }
        let damaged: [String] = Set(all.flatMap(\.damaged)).sorted()
        if all.contains(where: \.isUndecided) {
            found.append(
                Symptom(
                    .storeUndecided, Self.cluster, "no quorum agrees on the store's state",
                    remedy: "stop all masters, then tern restore BACKUP on one of them"))
        } else if !damaged.isEmpty {
            found.append(
                Symptom(
                    .storeDamaged, Self.cluster,
                    "the damaged state of \(damaged.joined(separator: ", ")) is being replaced by the leader's",
                    remedy: "none needed: this resolves itself"))
        }
        return found
    }

    var loops: [Symptom] {
        answers.flatMap { (master: MasterEvidence, report: MasterReport) -> [Symptom] in
            report.loops.filter { $0.state == .stalled }.map {
                Symptom(
                    .loopStuck, "\($0.loop)@\(master.name)",
                    "it stands still on \($0.object): \($0.reason), on \(master.name)",
                    remedy: "wait: its master gives way after --stall-timeout; sooner: "
                        + remedies.restart(.master, name: master.name, address: master.host))
            }
        }
    }

    /// The middle one of the masters' clocks counts as right.
    var clocks: [Symptom] {
        let offsets: [(name: String, seconds: Double)] = answers.compactMap { master, report in
            report.clockOffset.map { (master.name, $0) }
        }
        guard let middle = offsets.map(\.seconds).sorted().dropFirst((offsets.count - 1) / 2).first else { return [] }
        return offsets.filter { abs($0.seconds - middle) > Self.clockSecondsMax }.map { name, seconds in
            let distance: String =
                "\(Timestamp.humanDuration(min(abs(seconds - middle), 1e10))) \(seconds < middle ? "behind" : "ahead of")"
            return Symptom(
                .masterClockDiffers, name,
                "its clock is \(distance) the other masters', so they may refuse each other's tokens",
                remedy: "on the machine that is wrong: \(ClockDifference.remedy)")
        }
    }

    var voters: [Symptom] {
        let count: Int = evidence.quorum.voters.count
        guard !answers.isEmpty, count == 1 || count == 2 else { return [] }
        let text: String =
            count == 1
            ? "there is one: the cluster stops when it fails" : "there are two: the cluster stops when either fails"
        return [Symptom(count == 1 ? .singleMaster : .twoMasters, Self.cluster, text, remedy: remedies.addMaster)]
    }

    /// Another build explains other flags, so it is the only difference then.
    var differences: [Symptom] {
        let setups: [(name: String, setup: [String: String])] = answers.map { ($0.name, $1.vitals.setup) }
        let differing = Set(setups.flatMap(\.setup.keys)).filter { part in Set(setups.map { $0.setup[part] }).count > 1
        }
        let parts: [String] = differing.contains("build") ? ["build"] : differing.sorted()
        guard let first = parts.first else { return [] }
        let groups = Dictionary(grouping: setups) { $0.setup[first] }.values.map {
            $0.map(\.name).sorted().joined(separator: " and ")
        }
        let remedy: String =
            first == "build"
            ? "tern upgrade plan"
            : first.hasPrefix("--")
                ? "tern config shows the flags, and 'tern config apply' gives them to all; also compare the masters' own settings"
                : "tern keys"
        let text =
            "the masters differ in: \(parts.joined(separator: ", ")) (\(groups.sorted().joined(separator: " against ")))"
        return [Symptom(.mastersDiffer, Self.cluster, text, remedy: remedy)]
    }

    /// A master whose disk hangs may go on leading or following, but it stores no write.
    private var hungMajority: [Symptom] {
        let voters: [MasterEvidence] = evidence.masters.filter(\.isVoter)
        let hung: [String] = voters.filter { $0.report?.vitals.syncSeconds ?? 0 >= Self.hungSyncSeconds }.map(\.name)
        let down: Int = voters.count { $0.report == nil && !isHeard($0.name) }
        guard !hung.isEmpty, !evidence.quorum.isMet(by: evidence.quorum.voters.count - hung.count - down) else {
            return []
        }
        let text: String = "no quorum can store a write, because the disk hangs on \(hung.joined(separator: ", "))"
        return [Symptom(.noMajority, Self.cluster, text, remedy: Remedies.mendDisk)]
    }

    var majority: [Symptom] {
        if let hung = hungMajority.first { return [hung] }
        guard !hasLeader, !evidence.masters.isEmpty else { return [] }
        let down: String = evidence.masters.filter { $0.report == nil }.map(\.name).joined(separator: ", ")
        let all: String = evidence.masters.map(\.name).joined(separator: ", ")
        let text: String =
            "no master leads, so writes fail; " + (down.isEmpty ? "answers from \(all)" : "no answer from \(down)")
        let remedy: String =
            down.isEmpty
            ? remedies.open(Self.peerPort, of: evidence.masters[0].name, to: "the other masters")
            : remedies.startMajority
        return [Symptom(.noMajority, Self.cluster, text, remedy: remedy)]
    }
}
