// Plans and carries out the upgrade of a running cluster to this program's version. It plans anew before each restart and
// stores nothing, so it can be interrupted and repeated.
import API
import APIClient
import KVCore
import Machine
import NIOCore
import NetHTTP
import NetPKI
import Operations
import Polling
import Program
import System

package struct ClusterUpgrade {
    private let machines: ClusterMachines
    /// The directory with the backups.
    private let backups: String

    package init(_ target: ClusterTarget, backups: String?) async throws {
        (machines, self.backups) = (
            try await ClusterMachines(target, isUpgrade: true), backups ?? target.backupDirectory
        )
    }

    private var connection: ClusterConnection { machines.connection }
    private var home: UpgradePlan.Home { machines.environment == .machines ? .services : .developmentCluster }

    /// Fails while a problem blocks the next step.
    package func report() async throws -> CommandReport {
        let plan = try await plan()
        return CommandReport(plan.text, plan.tree, status: plan.problems.isEmpty ? .success : .failure)
    }

    /// A member may take `seconds` to come back.
    package func apply(seconds: Int) async throws {
        // An interrupted run may have left a member starting. What is still wrong afterwards, the plan names.
        _ = try await machines.waitUntilWhole(seconds: 10)
        var restarted: Set<String> = []
        while true {
            let plan: UpgradePlan = try await self.plan()
            guard plan.problems.isEmpty, let step = plan.steps.first else {
                printLine(plan.text)
                guard plan.problems.isEmpty, !plan.members.contains(where: \.isSilent) else {
                    throw CommandEnd(.failure)
                }
                return
            }
            if restarted.isEmpty { try await requirePackage(plan) }
            let subject: String = "\(step.role.rawValue) \(step.name)"
            guard restarted.insert(subject).inserted else {
                throw CommandFailure("\(subject) has restarted, and still runs another program")
            }
            guard let facts = try await machines.facts(of: step) else {
                let commands: String = plan.commands(step).map { "\n  \($0)" }.joined()
                throw CommandFailure(
                    "\(subject) runs a build that cannot be asked to restart. Do this, then repeat:\(commands)")
            }
            printLine("restarting \(subject)")
            try await machines.ask(step, to: .restart)
            if let trouble = try await machines.waitUntilWhole(
                seconds: seconds, restarted: (step, facts["start"]))
            {
                throw CommandFailure("stopped after \(subject): \(trouble)")
            }
            if step.role == .worker { try await waitForReport(of: step, plan.target, seconds: seconds) }
        }
    }

    /// Finds a missing package before the first restart.
    private func requirePackage(_ plan: UpgradePlan) async throws {
        let wanted: String = "tern " + UpgradePlan.name(plan.target, plan.targetBuild)
        var lacking: Set<String> = []
        for step in plan.steps {
            guard let installed = try await machines.facts(of: step, withInstalled: true)?["installed"]?.string,
                installed != wanted, !installed.hasPrefix("\(wanted) [")
            else { continue }
            lacking.insert("\n  \(step.name) (\(step.host)) has \(installed)")
        }
        guard lacking.isEmpty else {
            throw CommandFailure("install \(wanted) on every machine first:\(lacking.sorted().joined())")
        }
    }

    /// A Node shows what the former process reported, until the new one has written or the grace period is over.
    private func waitForReport(of worker: MemberVersion, _ target: ProgramVersion, seconds: Int) async throws {
        var reports = WorkerReports()
        let hasReported = try await Wait(seconds: seconds, every: .seconds(1)).showing("\(worker.name) reports").until {
            reports.add(try await connection.client.reportTimes(of: worker.name))
            let node = try await connection.client.get(.nodes, namespace: nil, name: worker.name)
            return reports.areFromNewProcess && MemberVersion(node: node).version == target
        }
        guard hasReported else {
            throw CommandFailure("stopped after worker \(worker.name): it does not report to the masters")
        }
    }

    private func plan() async throws -> UpgradePlan {
        guard let target = ProgramVersion(ProgramBuild.version) else {
            throw CommandFailure("this program has no version")
        }
        try requireUnexpiredCA(connection)
        let status = try await connection.fetchJSON("/tern/status", "its state")
        let masters = try await connection.masterFacts(identity: machines.identity)
        let nodes = try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
        let workers = await Self.workers(
            nodes.filter { !$0.isStockNode }, target: target, connection.client)
        let leader = status["leader"]?.string
        let members = masters.map { MemberVersion(master: $0, isLeader: $0.name == leader) } + workers
        let now = Timestamp.nowSeconds()
        // Masters of the first release report no log entry format; they write format 1. Only encryption raises the
        // format above 2.
        let format = Int(status["entryVersion"]?.int ?? 1)
        let newestBackupTime = BackupName.newest(Files.names(in: backups))
        // `formats` is the log entry format in use now, and the newest one that this program would write.
        var plan = UpgradePlan(
            target: target, members: members, home: home,
            formats: (format, max(format, Int(EntryFormat.compressedValues))),
            backupAge: newestBackupTime.map { now - $0 },
            backupCommand: "\(home == .services ? "tern" : executablePath()) backup \(backups)")
        plan.targetBuild = ProgramBuild.current
        plan.diagnose(masters: masters, nodes: nodes, now: now)
        return plan
    }

    /// The maximum number of kubelets that are asked for their commit concurrently.
    private static let concurrentRequestsMax = 16

    /// Returns each node's version and commit. The Node object has only the version, so the commit comes from the
    /// kubelet's metrics; an annotation could be stale after a rollback. Only Ready nodes of the target version are
    /// asked.
    private static func workers(
        _ nodes: [JSON], target: ProgramVersion, _ client: RESTClient
    ) async -> [MemberVersion] {
        var workers = nodes.map { MemberVersion(node: $0) }
        let indicesToQuery = nodes.indices.filter { index in
            let conditions = nodes[index]["status", "conditions"]?.elements ?? []
            let isReady = conditions.contains { $0["type"] == "Ready" && $0["status"] == "True" }
            return isReady && workers[index].version == target
        }
        // Every worker counts as unresponsive until its kubelet has answered.
        for index in workers.indices { workers[index].isSilent = true }
        await withTaskGroup(of: (Int, MemberVersion).self) { group in
            for (startedCount, index) in indicesToQuery.enumerated() {
                if startedCount >= concurrentRequestsMax, let (finishedIndex, worker) = await group.next() {
                    workers[finishedIndex] = worker
                }
                group.addTask { [worker = workers[index]] in (index, await withBuild(worker, client)) }
            }
            for await (finishedIndex, worker) in group { workers[finishedIndex] = worker }
        }
        return workers
    }

    /// Returns the worker with the commit from its kubelet's metrics, or unchanged if the kubelet does not answer.
    private static func withBuild(_ original: MemberVersion, _ client: RESTClient) async -> MemberVersion {
        var worker = original
        do {
            let response = try await client.raw("GET", "/api/v1/nodes/\(worker.name)/proxy/metrics")
            if response.status == 200 {
                (worker.build, worker.isSilent) = (MetricsText(String(buffer: response.body)).build, false)
            } else {
                printError(
                    "warning: the commit of worker \(worker.name) is unknown: HTTP status \(response.status)")
            }
        } catch { printError("warning: the commit of worker \(worker.name) is unknown: \(error)") }
        return worker
    }

    /// Throws if the cluster's CA has expired, because no request can succeed then.
    private func requireUnexpiredCA(_ connection: ClusterConnection) throws {
        let expiresAt = Double(try ClientCertificate(pem: connection.authorityPEM).notAfter)
        guard expiresAt < Timestamp.nowSeconds() else { return }
        throw CommandFailure(
            "the cluster's certificate authority ended on \(Timestamp.text(expiresAt)): docs/operate/security.md")
    }
}
