// The findings of `tern doctor`, from the reports of masters, nodes and pods. The faults of the cluster come from
// `HealthRules`; the rules here are about what is not part of its verdict, such as pods and this machine. No I/O.
import API
import Health

/// The result of one check.
package struct Finding: Hashable, Sendable {
    package enum Machine: Hashable, Sendable {
        case master(String), node(String)
        /// A host of the development cluster.
        case host(String)
    }

    package var subject: String
    /// The machine that the subject names.
    package var machine: Machine?
    /// The trouble is that a prerequisite is absent.
    package var isMissing: Bool = false
    /// The problem; nil if the check found none.
    package var trouble: String?
    /// The remedy: a command wherever there is one.
    package var remedy: String?
    /// Whether an upgrade may proceed despite this problem.
    package var allowsUpgrade = false
    /// An operator has chosen this state, so it keeps no planned work from going on.
    package var isDeliberate: Bool = false
    /// The finding of the verdict that this one shows. If it is accepted or only a note, there is no `trouble`.
    package var health: HealthFinding?

    package init(_ subject: String, _ trouble: String? = nil, remedy: String? = nil) {
        self.subject = subject
        self.trouble = trouble
        self.remedy = remedy
    }

    package init(_ machine: Machine, _ trouble: String? = nil, remedy: String? = nil) {
        switch machine {
        case .master(let name): self.init("master \(name)", trouble, remedy: remedy)
        case .node(let name): self.init("node \(name)", trouble, remedy: remedy)
        case .host(let name): self.init("host \(name)", trouble, remedy: remedy)
        }
        self.machine = machine
    }

    package init(missing subject: String, remedy: String) {
        self.init(subject, "missing", remedy: remedy)
        isMissing = true
    }

    package var tree: JSON {
        var entry: JSON = ["subject": .string(subject)]
        entry["trouble"] = trouble.map { .string($0) }
        entry["remedy"] = remedy.map { .string($0) }
        entry["finding"] = health?.tree
        return entry
    }
}

/// How the cluster's programs are run, which decides the commands that a remedy suggests.
package enum RunEnvironment: Sendable {
    /// As systemd services, each on its own machine.
    case machines
    /// As hosts of the development cluster.
    case development

    package var remedies: Remedies { Remedies(isDevelopment: self == .development) }

    /// The command that starts a program again.
    func restartCommand(_ role: ServiceFlags.Role, name: String, address: String) -> String {
        remedies.restart(role == .master ? .master : .worker, name: name, address: address)
    }
}

package enum Diagnosis {
    /// The number of pods or ranges that a report names; the others are only counted.
    static let listedItemsMax = 5
    private static let secondsPerDay = 86_400.0

    // MARK: - Masters

    /// Says whether the masters could bear a restart now, by one look. `now` is in seconds since 1970.
    package static func masters(
        _ survey: MasterSurvey, now: Double, at environment: RunEnvironment = .machines
    ) -> [Finding] {
        let evidence = HealthEvidence(survey, remedies: environment.remedies)
        // If no master answers, the fault may be on this machine, and nothing is known about a leader.
        let areas: [FindingName.Area] = survey.reports.isEmpty ? [.master] : [.master, .masters, .store, .loop, .leader]
        let symptoms = HealthRules(evidence, now: now).symptomsAtOneLook.filter {
            areas.contains($0.name.area) && !$0.name.isNote
        }
        return completed(symptoms.map { Finding($0.finding(since: now)) }, survey)
    }

    /// Extracts the failed checks from a `/readyz` response.
    package static func failedChecks(_ response: String) -> String {
        let lines = response.split(whereSeparator: \.isNewline)
        let failed = lines.filter { $0.hasPrefix("[-]") }.map { String($0.dropFirst("[-]".count)) }
        return failed.isEmpty ? String(lines.first ?? "") : failed.joined(separator: "; ")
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
            guard !master.answers else { return Finding(.master(master.name)) }
            return Finding(
                .master(master.name), "it does not answer this worker; others do",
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
            return HealthRules.authority(end: end, now: now).map { Finding($0.finding(since: now)) } ?? Finding(subject)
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

    /// Says whether each node is ready and takes pods, by one look.
    package static func nodes(_ nodes: [JSON], at environment: RunEnvironment = .machines) -> [Finding] {
        let evidence = HealthEvidence(MasterSurvey([]), nodes: NodesEvidence(nodes), remedies: environment.remedies)
        let symptoms: [Symptom] = HealthRules(evidence, now: 0).symptomsAtOneLook
        return completed(symptoms.map { Finding($0.finding(since: 0)) }, nodes: nodes)
    }

    /// Finds two machines that act as one node, from the events that report them.
    package static func duplicateNodes(_ events: [JSON]) -> [Finding] {
        events.map { event in
            let node = event["involvedObject", "name"]?.string ?? ""
            return Finding(
                .node(node), event["message"]?.string ?? "two machines report as this node",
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
