// Connects `tern doctor` with the verdict: turns what it has gathered into evidence, and findings into its lines. It
// has no rule about the cluster of its own. No I/O.
import API
import Health

extension Diagnosis {
    /// The lines for a verdict and for the machines that it does not name. `nodes` is nil if they could not be read.
    package static func findings(of verdict: Verdict, masters: [MasterFacts], nodes: [JSON]?, now: Double) -> [Finding]
    {
        let lines: [Finding] = verdict.findings.map { Finding($0) }
        return completed(completed(lines, masters: masters, now: now), nodes: nodes ?? [])
    }

    /// Adds what only a command can know about masters, and a passed check for each master without a finding.
    static func completed(_ findings: [Finding], masters: [MasterFacts], now: Double) -> [Finding] {
        var findings: [Finding] = findings
        for master in masters {
            let subject: String = "master \(master.name)"
            if let clock = master.clock?.trouble(beside: "\(master.name)'s") {
                // A master whose clock is far off refuses every certificate, and so only seems to be down.
                if master.metrics == nil { findings.removeAll { $0.subject == subject } }
                findings.append(
                    Finding(subject, clock, remedy: "on the machine that is wrong: \(ClockDifference.remedy)"))
            }
            if !findings.contains(where: { $0.subject == subject }) { findings.append(Finding(subject)) }
        }
        let metrics: [MetricsText] = masters.compactMap(\.metrics)
        return findings + loops(masters) + webhooks(metrics, now: now) + aggregatedAPIs(metrics)
    }

    /// Adds a line for each node without trouble. A cordon is deliberate, so it is not part of the verdict.
    static func completed(_ findings: [Finding], nodes: [JSON]) -> [Finding] {
        let troubled: Set<String> = Set(findings.map(\.subject))
        return findings
            + nodes.filter { !troubled.contains("node \($0.name)") }.map { (node: JSON) -> Finding in
                let subject: String = "node \(node.name)"
                guard node["spec", "unschedulable"]?.bool == true else { return Finding(subject) }
                var cordon = Finding(subject, "it takes no new pods", remedy: "kubectl uncordon \(node.name)")
                (cordon.isDeliberate, cordon.allowsUpgrade) = (true, true)
                return cordon
            }
    }
}

extension Finding {
    /// An upgrade may be the cure for these, or is not endangered by them.
    private static let upgradable: [FindingName] = [
        .twoMasters, .masterDiskSlow, .masterCertificateExpires, .loopStuck, .volumeOverSize, .cacheBehind,
        .dailyBackupFailed
    ]

    package init(_ finding: HealthFinding) {
        let name: FindingName? = FindingName(rawValue: finding.name)
        let subject: String =
            switch name?.area {
            case .master: "master \(finding.subject)"
            case .node: name == .noNodeReady ? "nodes" : "node \(finding.subject)"
            case .address: "API address \(finding.subject)"
            case .masters: "masters"
            case .work: name == .podsWait ? "pods" : "writes of \(finding.subject)"
            case .leader: "leader"
            case .store: "store"
            case .backup: "offsite backup"
            case .authority: "cluster's authority"
            case .verdict: "verdict"
            case .turn: "turn"
            case .claim: "claim \(finding.subject)"
            case .loop: finding.part
            case nil: finding.subject
            }
        let isTrouble: Bool = !finding.isAccepted && name?.isNote != true && finding.level != .ok
        self.init(subject, isTrouble ? finding.evidence : nil, remedy: finding.remedy)
        allowsUpgrade = Self.upgradable.contains { $0 == name } || [.node, .work, .claim].contains(name?.area)
        health = finding
    }
}

extension HealthEvidence {
    package init(_ masters: [MasterFacts], nodes: [JSON]? = nil, at environment: RunEnvironment) {
        let reports: [MasterEvidence] = masters.map {
            MasterEvidence(name: $0.name, host: $0.host, report: $0.report(among: masters))
        }
        self.init(reports, statuses: masters.map(\.status), at: environment)
        self.nodes = nodes.map { NodesEvidence($0) }
    }

    /// Takes from the masters' `statuses` which of them are members, and which of those vote.
    package init(_ masters: [MasterEvidence], statuses: [JSON], at environment: RunEnvironment) {
        let lists: [JSON] = statuses.filter { $0["members"]?.elements.isEmpty == false }
        let members: [JSON]? = (lists.first { $0["leader"]?.string != nil } ?? lists.first)?["members"]?.elements
        let known: [MasterEvidence] = masters.compactMap { (master: MasterEvidence) -> MasterEvidence? in
            guard let members else { return master }
            guard let member = members.first(where: { $0["name"]?.string == master.name }) else { return nil }
            var master: MasterEvidence = master
            master.isVoter = member["role"]?.string == "voter"
            return master
        }
        self.init(masters: known, remedies: environment.remedies)
        witnessCount = known.compactMap { $0.report?.vitals?.witnessCount }.max() ?? 0
    }
}

extension MasterFacts {
    /// Nil if the master does not answer.
    fileprivate func report(among masters: [MasterFacts]) -> MasterReport? {
        guard let metrics else { return nil }
        var report = MasterReport(status: status)
        if report.vitals == nil { Self.complete(&report, from: metrics) }
        report.vitals?.unready = unready.map(Diagnosis.failedChecks)
        if report.trials.isEmpty { report.trials = brokenLinks(to: masters) }
        return report
    }

    /// A master of an earlier build has these figures in its metrics only.
    private static func complete(_ report: inout MasterReport, from metrics: MetricsText) {
        func bytes(_ name: String) -> Int64 { Int64(exactly: (metrics[name] ?? 0).rounded()) ?? 0 }
        var vitals = MasterVitals()
        vitals.isInSafeMode = metrics["tern_safe_mode"] == 1
        vitals.syncSeconds = metrics["tern_store_sync_seconds"] ?? 0
        vitals.isDiskLow = metrics["tern_store_disk_low"] == 1
        vitals.diskFreeBytes = bytes("tern_store_disk_free_bytes")
        vitals.quotaBytes = bytes("etcd_server_quota_backend_bytes")
        vitals.refusesGrowth = metrics["tern_store_growth_refused"] == 1
        vitals.isUndecided = metrics["tern_store_state_undecided"] == 1
        if bytes("tern_store_states_wrong") > 0 { vitals.damaged = ["a member"] }
        report.vitals = vitals
        report.hasLeader = metrics["etcd_server_has_leader"] == 1
        report.isLearner = metrics["etcd_server_is_learner"] == 1
        report.stateBytes = bytes("etcd_mvcc_db_total_size_in_bytes")
        report.startedAt = metrics["process_start_time_seconds"]
    }

    /// For a master that does not try its links: the running masters to which it has no connection.
    private func brokenLinks(to masters: [MasterFacts]) -> [MasterTrial] {
        masters.compactMap { (other: MasterFacts) -> MasterTrial? in
            guard other.name != name, let text = other.metrics?.samples["etcd_server_id"]?.first?.labels["server_id"],
                let id = UInt64(text, radix: 16), !isConnectedTo(id)
            else { return nil }
            return MasterTrial(.link, target: other.name, .failed("there is no connection to \(other.name)"))
        }
    }
}
