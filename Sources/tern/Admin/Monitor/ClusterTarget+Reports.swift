// The reports of `tern status`, `leader` and `trace`. They change nothing, and need no majority.
import API
import DevCluster
import Health
import NIOCore
import NetHTTP
import Operations
import Program

extension ClusterTarget {
    /// Fails only if the cluster refuses writes.
    package func status() async throws -> CommandReport {
        let standing = try await survey()
        let (verdict, works) = standing.health(at: environment)
        let members: [JSON] = standing.asked.map {
            var status: JSON = $0.report?.tree ?? .null
            if !status.isNull { status["health"] = .none }
            return [
                "name": .string($0.name), "address": .string($0.host),
                "isRunning": .bool(runs($0.name) ?? ($0.report != nil)), "status": status
            ]
        }
        var tree: JSON = [
            "leader": JSON(orNull: standing.leader), "term": .int(standing.term), "members": .array(members)
        ]
        for field in ["verdict", "findings"] { tree[field] = verdict.tree[field] }
        let lines =
            ["leader \(standing.leader ?? "none"), term \(standing.term)"] + table(standing).lines
            + Self.transferLines(standing.spokesman?.tree)
            + ["", "health status: \(Verdict(findings: verdict.findings.filter { !$0.isAccepted }).text)"]
        var report = CommandReport(lines: lines, tree, status: works ? .success : .failure)
        report.highlight = verdict.level.highlight
        return report
    }

    /// The progress of the snapshots that the leader sends, from its answer to `/tern/status`.
    static func transferLines(_ status: JSON?) -> [String] {
        (status?["transfers"]?.elements ?? []).map { transfer in
            let name: String = transfer["name"]?.string ?? "",
                total: Double = max(1, transfer["totalBytes"]?.double ?? 0)
            let bytes: Double = min(total, max(0, transfer["bytes"]?.double ?? 0))
            let size: Double = (total / Double(1 << 20) * 10).rounded() / 10
            let percent: Int = Int(100 * (bytes / total))
            return "\(name.isEmpty ? "a new master" : name) receives the state: \(percent) % of \(size) MiB"
        }
    }

    /// Whether a host of the development cluster runs; nil elsewhere, where only an answer shows that.
    private func runs(_ name: String) -> Bool? {
        layout.flatMap { layout in layout.host(name).map { HostProcess(layout: layout, host: $0).pid != nil } }
    }

    private func table(_ standing: MasterSurvey) -> TextTable {
        let masters: [[String]] = standing.asked.map { master in
            let isRunning = runs(master.name) ?? (master.report != nil)
            let role = master.report?.role ?? (isRunning ? "no answer" : "down")
            let figures = ["appliedIndex", "revision"].map { master.report?.tree[$0]?.int.map { "\($0)" } ?? "-" }
            return [master.name, master.host, isRunning ? "yes" : "no", role] + figures
        }
        let workers = (layout?.workers ?? []).map {
            [$0.name, $0.address, runs($0.name) == true ? "yes" : "no", "worker", "-", "-"]
        }
        return TextTable(
            ["HOST", "ADDRESS", "RUNS", "ROLE", "APPLIED", "REVISION"], masters + workers, columnWidthMin: 12, gap: 1)
    }

    package func leader() async throws -> CommandReport {
        let standing = try await survey()
        guard let leader = standing.leader else { throw CommandFailure("no master leads: see 'tern status'") }
        return CommandReport(leader, ["leader": .string(leader), "term": .int(standing.term)])
    }

    /// The steps of a pod's creation. `name` may begin with `pod/`, as kubectl prints it.
    package func trace(pod name: String, namespace: String?) async throws -> CommandReport {
        let connection = try await connect()
        let bare = name.replacing(#/^pods?\//#, with: "")
        guard !bare.isEmpty, !bare.contains("/") else {
            throw CommandFailure.usage(
                "'\(name)' is no name of a pod: 'kubectl get pods' lists them, and -n names the namespace")
        }
        let path = [namespace ?? connection.namespace, bare].map { percentEncode($0) }.joined(separator: "/")
        // For a development cluster, this replaces the systemd command that the master suggests as a remedy.
        let trace = PodTrace.adapted(try await connection.read("/dashboard/pods/\(path)"), to: environment)
        return CommandReport(lines: PodTraceTable.lines(trace), trace)
    }
}
