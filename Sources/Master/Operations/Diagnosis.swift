// Finds the problems of docs/operate/troubleshooting.md in the reports of masters, nodes and pods, and names the fix
// for each. `tern doctor` gathers the reports; these rules only read them. No I/O.
import API

/// The result of one check.
package struct Finding: Hashable, Sendable {
    package var subject: String
    /// The problem; nil if the check found none.
    package var trouble: String?
    /// The remedy: a command wherever there is one.
    package var remedy: String?
    /// Whether an upgrade may proceed despite this problem.
    package var allowsUpgrade = false

    package init(_ subject: String, _ trouble: String? = nil, remedy: String? = nil) {
        self.subject = subject
        self.trouble = trouble
        self.remedy = remedy
    }
}

/// The state of one master, as it reports it.
package struct MasterFacts: Sendable {
    package var name: String
    package var host: String
    /// The master's API port.
    package var port = 6443
    /// The master's metrics; nil if it does not answer.
    package var metrics: MetricsText?
    /// The body of `/readyz` when that is not 200.
    package var unready: String?
    package var version: String?
    /// Why `loops` is unknown.
    package var loopsError: String?
    /// The `loops` of `/tern/status`.
    package var loops: [JSON] = []
    /// All of `/tern/status`; empty if it is unknown.
    package var status: JSON = [:]
    /// The difference between this master's clock and the local clock, if it was measured.
    package var clock: ClockDifference?

    package init(name: String, host: String, metrics: MetricsText? = nil, unready: String? = nil) {
        self.name = name
        self.host = host
        self.metrics = metrics
        self.unready = unready
    }

    /// Whether this master has a connection to the member with this ID.
    package func isConnectedTo(_ member: UInt64) -> Bool {
        (metrics?.samples["etcd_network_active_peers"] ?? []).contains {
            $0.labels["Remote"] == String(member, radix: 16) && $0.value == 1
        }
    }
}

/// How the cluster's programs are run, which decides the commands that a remedy suggests.
package enum RunEnvironment: Sendable {
    /// As systemd services, each on its own machine.
    case machines
    /// As hosts of the development cluster.
    case development

    /// The command that starts a program again.
    func restartCommand(_ role: ServiceFlags.Role, name: String, address: String) -> String {
        let unit = "tern-\(role.rawValue)"
        return switch self {
        case .machines: "on \(address): systemctl restart \(unit); its log: journalctl -u \(unit)"
        case .development: "tern restart \(name); if it is dead: tern start \(name); its log: .tern/log/\(name).log"
        }
    }
}

package enum Diagnosis {
    /// The uptime in days after which a master is reported as needing a restart to renew its certificates.
    static let masterUptimeDaysMax = masterCertificateDays - 35
    /// The lifetime of the certificates that a master issues for itself at its start.
    static let masterCertificateDays = 3650.0
    /// A CA is reported once it has fewer days than this left.
    static let authorityDaysMin = 180.0
    /// The number of pods or ranges that a report names; the others are only counted.
    static let listedItemsMax = 5
    private static let slowSyncSeconds: Double = 0.5
    private static let diskRemedy: String = "on that machine: dmesg --level=err,warn; stop what else uses the disk"
    private static let secondsPerDay = 86_400.0
    private static let mebibyte = 1_048_576.0

    // MARK: - Masters

    /// Checks each master, and then their number and their leader. `now` is in seconds since 1970.
    package static func masters(
        _ masters: [MasterFacts], now: Double, at environment: RunEnvironment = .machines
    ) -> [Finding] {
        var findings = masters.flatMap { master($0, among: masters, now: now, at: environment) }
        let reportedMetrics = masters.compactMap(\.metrics)
        guard !reportedMetrics.isEmpty else { return findings }
        findings += loops(masters) + webhooks(reportedMetrics, now: now)
        let voters = masters.count
        if voters == 2 {
            var finding = Finding(
                "masters", "there are two: the cluster stops when either fails",
                remedy: "tern init (on a master; it prints the command for a third one)")
            finding.allowsUpgrade = true
            findings.append(finding)
        }
        if !reportedMetrics.contains(where: { $0["etcd_server_has_leader"] == 1 }) {
            let down = masters.filter { $0.metrics == nil }.map(\.name).joined(separator: ", ")
            findings.append(
                Finding(
                    "leader", "no master leads, so writes fail\(down.isEmpty ? "" : "; no answer from \(down)")",
                    remedy: "start the missing masters; if their disks are lost for good: tern member recover "
                        + "--data-dir /var/lib/tern/store --name NAME (on a master that has data, stopped)"))
        }
        return findings
    }

    /// Extracts the failed checks from a `/readyz` response.
    package static func failedChecks(_ response: String) -> String {
        let lines = response.split(whereSeparator: \.isNewline)
        let failed = lines.filter { $0.hasPrefix("[-]") }.map { String($0.dropFirst("[-]".count)) }
        return failed.isEmpty ? String(lines.first ?? "") : failed.joined(separator: "; ")
    }

    /// Explains a master that is not ready by its missing connections to masters that run.
    private static func brokenLinks(_ subject: String, _ master: MasterFacts, _ masters: [MasterFacts]) -> Finding? {
        let unreached: [MasterFacts] = masters.filter { other in
            guard other.name != master.name,
                let text = other.metrics?.samples["etcd_server_id"]?.first?.labels["server_id"],
                let id = UInt64(text, radix: 16)
            else { return false }
            return !master.isConnectedTo(id)
        }
        if unreached.isEmpty { return nil }
        let hosts: String = unreached.map { $0.host }.joined(separator: ", ")
        return Finding(
            subject, "it is not ready, and has no connection to \(unreached.map { $0.name }.joined(separator: ", "))",
            remedy: "check the route and the firewall (port 2380 by default) between \(master.host) and \(hosts)")
    }

    private static func slowDisk(_ subject: String, _ metrics: MetricsText) -> [Finding] {
        guard let seconds = metrics["tern_store_sync_seconds"], seconds >= slowSyncSeconds else { return [] }
        var finding: Finding = Finding(
            subject, "its disk is slow or hangs: a sync takes \((seconds * 10).rounded() / 10) s", remedy: diskRemedy)
        finding.allowsUpgrade = true
        return [finding]
    }

    private static func master(
        _ master: MasterFacts, among masters: [MasterFacts], now: Double, at environment: RunEnvironment
    ) -> [Finding] {
        let subject = "master \(master.name)"
        let restartCommand = environment.restartCommand(.master, name: master.name, address: master.host)
        var findings: [Finding] = []
        if let clock = master.clock?.trouble(beside: "\(master.name)'s") {
            findings.append(Finding(subject, clock, remedy: "on the machine that is wrong: \(ClockDifference.remedy)"))
        }
        guard let metrics = master.metrics else {
            // A master whose clock is far off refuses every certificate.
            if !findings.isEmpty { return findings }
            let replace = environment == .machines ? "; a master that lost its machine: tern join --replace ..." : ""
            return [Finding(subject, "\(master.host) does not answer", remedy: restartCommand + replace)]
        }
        if metrics["tern_safe_mode"] == 1 {
            findings.append(Finding(subject, "it runs in safe mode", remedy: "start it without --safe-mode"))
        }
        let storeFindings = store(subject, metrics)
        // Report a failed readiness check only if the store's metrics show no problem, because their findings have a
        // more specific cause and remedy.
        if let unready = master.unready, storeFindings.isEmpty {
            let remedy: String = unready.contains("disk hangs") ? diskRemedy : restartCommand
            findings.append(
                brokenLinks(subject, master, masters)
                    ?? Finding(subject, "it is not ready: \(failedChecks(unready))", remedy: remedy))
        }
        findings += storeFindings + slowDisk(subject, metrics)
        if let started = metrics["process_start_time_seconds"], now - started > masterUptimeDaysMax * secondsPerDay {
            let daysLeft = Int(masterCertificateDays - (now - started) / secondsPerDay)
            var finding = Finding(
                subject, "its certificates expire ten years after its start, in \(daysLeft) days",
                remedy: restartCommand)
            finding.allowsUpgrade = true
            findings.append(finding)
        }
        return findings.isEmpty ? [Finding(subject)] : findings
    }

    private static func store(_ subject: String, _ metrics: MetricsText) -> [Finding] {
        var findings: [Finding] = []
        let size = metrics["etcd_mvcc_db_total_size_in_bytes"] ?? 0
        let quota = metrics["etcd_server_quota_backend_bytes"] ?? 0
        if metrics["tern_store_disk_low"] == 1 {
            let free = Int((metrics["tern_store_disk_free_bytes"] ?? 0) / mebibyte)
            findings.append(
                Finding(
                    subject, "its disk is nearly full: \(free) MiB are free", remedy: "df -h /var/lib/tern; free space")
            )
        } else if metrics["tern_store_growth_refused"] == 1 || (quota > 0 && size > 0.9 * quota) {
            findings.append(
                Finding(
                    subject, "the store is nearly full: \(Int(size / mebibyte)) of \(Int(quota / mebibyte)) MiB",
                    remedy: "delete objects that are not needed (kubectl get events,secrets,configmaps -A | wc -l)"))
        }
        if metrics["tern_store_state_undecided"] == 1 {
            findings.append(
                Finding(
                    subject, "no majority agrees on the store's state",
                    remedy: "stop all masters, then tern restore BACKUP on one of them"))
        } else if let damagedCount = metrics["tern_store_states_wrong"], damagedCount > 0 {
            findings.append(
                Finding(
                    subject, "\(Int(damagedCount)) members have a damaged state and fetch the leader's",
                    remedy: "none needed: this resolves itself"))
        }
        if metrics["etcd_server_is_learner"] == 1 {
            findings.append(
                Finding(
                    subject, "it is a learner and does not vote yet", remedy: "wait; it votes once it has caught up"))
        }
        return findings
    }

    /// Returns the findings for the masters in a worker's settings, given whether each of them answers the worker.
    package static func mastersOfWorker(_ masters: [(name: String, answers: Bool)]) -> [Finding] {
        if !masters.contains(where: { $0.answers }) {
            let names = masters.map { $0.name }.joined(separator: ", ")
            return [
                Finding(
                    "masters", "none answers this worker at \(names)",
                    remedy:
                        "on a master: tern doctor; if the masters have other addresses now, name them in --masters in "
                        + "/etc/tern/worker.env and run systemctl restart tern-worker")
            ]
        }
        return masters.map { master in
            guard !master.answers else { return Finding("master \(master.name)") }
            return Finding(
                "master \(master.name)", "it does not answer this worker; others do",
                remedy: "on another master: tern doctor")
        }
    }

    // MARK: - Certificates

    /// Checks the expiry of a certificate. `end` is in seconds since 1970.
    /// A CA (`isAuthority`) is reported in advance; any other certificate is a worker's, and is reported once it has
    /// expired.
    package static func certificate(_ subject: String, end: Double, now: Double, isAuthority: Bool) -> Finding {
        let days = Int((end - now) / secondsPerDay)
        if isAuthority {
            guard Double(days) < authorityDaysMin else { return Finding(subject) }
            if end < now {
                return Finding(
                    subject, "it expired \(-days) days ago", remedy: "if this clock is right: tern keys extend")
            }
            return Finding(
                subject, "it expires in \(days) days", remedy: "replace it with 'tern keys': docs/operate/security.md")
        }
        guard end < now else { return Finding(subject) }
        return Finding(
            subject,
            "it expired \(days == 0 ? "less than a day" : "\(-days) days") ago: this worker was off for too long",
            remedy: "tern join ..., with a new command: 'tern token create --join worker' on a master prints it")
    }

    // MARK: - Nodes and pods

    /// Whether the node has sent no heartbeat for too long.
    package static func isSilent(_ node: JSON) -> Bool {
        (node["status", "conditions"]?.elements ?? []).contains {
            $0["type"]?.string == "Ready" && $0["status"]?.string == "Unknown"
        }
    }

    package static func nodes(_ nodes: [JSON], at environment: RunEnvironment = .machines) -> [Finding] {
        nodes.map { node in
            let conditions = node["status", "conditions"]?.elements ?? []
            let ready = conditions.first { $0["type"]?.string == "Ready" }
            let subject = "node \(node.name)"
            guard ready?["status"]?.string == "True" else {
                let reason = ready?["message"]?.string ?? "it has not reported yet"
                return Finding(
                    subject, "it is not ready: \(reason)",
                    remedy: environment.restartCommand(.worker, name: node.name, address: "that machine"))
            }
            let pressure = conditions.filter {
                $0["status"]?.string == "True" && ($0["type"]?.string ?? "").hasSuffix("Pressure")
            }.compactMap { $0["type"]?.string }
            guard pressure.isEmpty else {
                return Finding(
                    subject, "it evicts pods: \(pressure.joined(separator: ", "))",
                    remedy: "kubectl describe node \(node.name); free memory or disk there")
            }
            guard node["spec", "unschedulable"]?.bool != true else {
                return Finding(subject, "it takes no new pods", remedy: "kubectl uncordon \(node.name)")
            }
            return Finding(subject)
        }
    }

    /// Finds two machines that act as one node, from the events that report them.
    package static func duplicateNodes(_ events: [JSON]) -> [Finding] {
        events.map { event in
            let node = event["involvedObject", "name"]?.string ?? ""
            return Finding(
                "node \(node)", event["message"]?.string ?? "two machines report as this node",
                remedy: "on the one that is wrong: systemctl disable --now tern-worker, rm -r /var/lib/tern/worker/pki "
                    + "/etc/tern/worker.env, then tern join ... --name OTHER")
        }
    }

    /// Finds pods without a node and containers that do not start.
    package static func pods(_ pods: [JSON], now: Double) -> [Finding] {
        let troubled = pods.compactMap { pod($0, now: now) }
        guard !troubled.isEmpty else { return [Finding("pods")] }
        let omittedCount = troubled.count - listedItemsMax
        return Array(troubled.prefix(listedItemsMax))
            + (omittedCount > 0
                ? [
                    Finding(
                        "pods", "\(omittedCount) more are in trouble", remedy: "kubectl get pods -A, or tern dashboard")
                ]
                : [])
    }

    /// The finding for a pending or running pod, if it has a problem. Permanently failed pods are left to their owners.
    private static func pod(_ pod: JSON, now: Double) -> Finding? {
        guard !pod.isBeingDeleted, ["Pending", "Running"].contains(pod["status", "phase"]?.string),
            var finding = PodTrouble(pod: pod, now: now).finding
        else { return nil }
        let trace = "tern trace pod \(pod.name) -n \(pod.namespace)"
        finding.remedy = [finding.remedy, trace].compactMap(\.self).joined(separator: "\n        -> ")
        return finding
    }
}
