// The quick survey of the masters for commands that only report. With the cluster's keys, each master is asked directly.
// With a kubeconfig, the one master that answers asks the others.
import API
import Health
import NIOCore
import Operations
import Program
import Turns

extension ClusterTarget {
    package func survey() async throws -> MasterSurvey {
        guard hasKeys else { return try await connect().relayedSurvey() }
        let quick: MasterSurvey = try await MasterDirectory(self).survey(within: .seconds(1))
        // Busy masters do not mean that the cluster has stopped.
        return quick.leader != nil ? quick : try await MasterDirectory(self).survey(within: .seconds(3))
    }
}

extension MasterSurvey {
    /// Reads the answer to `Verdict.mastersPath`.
    init(relayed tree: JSON) {
        self.init(
            (tree["masters"]?.elements ?? []).map {
                MasterEvidence(
                    name: $0["name"]?.string ?? "", host: $0["address"]?.string ?? "",
                    report: $0["status"].flatMap(MasterReport.init))
            })
        verdict = tree["health"].flatMap { Verdict($0) }
    }

    /// The verdict, and whether the cluster takes writes. A moment without a leader is an election, not a failure.
    func health(at environment: RunEnvironment) -> (verdict: Verdict, works: Bool) {
        let evidence = HealthEvidence(self, remedies: environment.remedies)
        let seen = Verdict(told: verdict, seeing: evidence, now: Timestamp.nowSeconds())
        let isElecting =
            leader == nil && quorum.isMet(by: reports.count { !$0.isLearner }) && verdict?.stopsWrites != true
        let failsWrites: Bool = seen.findings.contains { $0.name == FindingName.writesFail.rawValue && !$0.isAccepted }
        return (seen, (!seen.stopsWrites || isElecting) && !failsWrites)
    }
}

extension ClusterConnection {
    func relayedSurvey() async throws -> MasterSurvey {
        MasterSurvey(relayed: try await readAsMonitor(Verdict.mastersPath))
    }

    /// Reads a path for which the right to read `/metrics` suffices.
    func readAsMonitor(_ path: String) async throws -> JSON {
        do { return try await read(path) } catch let error as StatusError where [403, 404].contains(error.code) {
            let remedy =
                error.isNotFound
                ? "It is no master of Tern"
                : "This needs the right to read /metrics, which the group system:monitoring has. Without a quorum, only a client certificate has it"
            throw CommandFailure("\(servers[0]) refuses: \(error.message)\n\(remedy)")
        }
    }
}

extension HealthLevel {
    /// The line that ends a report, as a terminal shows it.
    var highlight: (words: String, colour: Terminal.Colour) {
        let colour: Terminal.Colour =
            switch self {
            case .ok: .green
            case .atRisk: .yellow
            case .failing: .red
            }
        return ("health status: \(rawValue)", colour)
    }
}
