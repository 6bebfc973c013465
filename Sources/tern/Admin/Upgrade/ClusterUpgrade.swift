// Plans and carries out the upgrade of a running cluster to this program's version. It plans anew before each restart,
// so it can be interrupted and repeated.
import API
import APIClient
import Drill
import Health
import KVCore
import Machine
import NIOCore
import NetHTTP
import NetPKI
import Operations
import Polling
import Program
import System
import Turns

package struct ClusterUpgrade {
    private let machines: ClusterMachines
    /// The directory with the backups.
    private let backups: String

    package init(_ target: ClusterTarget, backups: String?) async throws {
        (machines, self.backups) = (
            try await ClusterMachines(target), backups ?? target.backupDirectory
        )
    }

    private var connection: ClusterConnection { machines.connection }
    private var home: UpgradePlan.Home { machines.environment == .machines ? .services : .developmentCluster }

    /// Fails while a problem blocks the next step.
    package func report() async throws -> CommandReport {
        let plan = try await plan()
        return CommandReport(plan.text, plan.tree, status: plan.problems.isEmpty ? .success : .failure)
    }

    /// A member may take `seconds` to come back. One that is off is left out and named, and the command then fails.
    package func apply(seconds: Int) async throws {
        // A cluster that is too old may not know the turn.
        let first = try await Wait.forAnswer { try await self.plan() }
        guard !first.members.contains(where: first.isTooOld) else {
            printLine(first.text)
            throw CommandEnd(.failure)
        }
        try await machines.holdTurn(.upgrade, reason: "tern upgrade apply", record: ["backups": backups]) { rollout in
            // The interrupted command may have left a member starting.
            if rollout.hasTakenOver { _ = try await machines.waitUntilWhole(seconds: 10) }
            var restarts = Restarts(upgrade: self, seconds: seconds)
            try await rollout.run(&restarts)
        }
        let plan = try await plan()
        printLine(plan.text)
        guard plan.steps.isEmpty, !plan.members.contains(where: \.isSilent) else { throw CommandEnd(.failure) }
    }

    private struct Restarts: RolloutOperation {
        let upgrade: ClusterUpgrade
        let seconds: Int
        var plan: UpgradePlan?
        var proof: MemberReturn?

        mutating func pending() async throws -> [MemberVersion] {
            let (isFirst, plan) = (self.plan == nil, try await upgrade.plan())
            self.plan = plan
            guard plan.problems.isEmpty else {
                printLine(plan.text)
                throw CommandEnd(.failure)
            }
            let steps = plan.steps.filter { !plan.isDown($0) }
            if isFirst { try await upgrade.requirePackage(plan, on: steps) }
            return steps
        }

        mutating func prepare(_ member: MemberVersion) async throws {
            proof = try await MemberReturn(member, upgrade.machines)
        }

        func act(on member: MemberVersion) async throws {
            printLine("restarting \(member.role.rawValue) \(member.name)")
            try await upgrade.machines.ask(member, to: .restart)
        }

        func prove(_ member: MemberVersion) async throws {
            do {
                try await proof?.wait(seconds: seconds, watchesAll: false) {
                    guard member.role == .worker else { return }
                    // A Node shows what the former process reported, until the new one has written.
                    let node = try await upgrade.connection.client.get(.nodes, namespace: nil, name: member.name)
                    guard MemberVersion(node: node).version == plan?.target else {
                        throw CommandFailure("it reports another version")
                    }
                }
            } catch { throw CommandFailure("stopped after \(member.role.rawValue) \(member.name): \(error)") }
        }
    }

    /// Finds a missing package before the first restart.
    private func requirePackage(_ plan: UpgradePlan, on steps: [MemberVersion]) async throws {
        let wanted: String = "tern " + UpgradePlan.name(plan.target, plan.targetBuild)
        var lacking: Set<String> = []
        for step in steps {
            guard let installed = try await machines.facts(of: step, withInstalled: true)?["installed"]?.string,
                installed != wanted, !installed.hasPrefix("\(wanted) [")
            else { continue }
            lacking.insert("\n  \(step.name) (\(step.host)) has \(installed)")
        }
        guard lacking.isEmpty else {
            throw CommandFailure("install \(wanted) on every machine first:\(lacking.sorted().joined())")
        }
    }

    private func plan() async throws -> UpgradePlan {
        guard let target = ProgramVersion(ProgramBuild.version) else {
            throw CommandFailure("this program has no version")
        }
        try requireUnexpiredCA(connection)
        let survey = try await machines.survey()
        let nodes = try await machines.nodes()
        let workers = await Self.workers(nodes.filter { !$0.isStockNode }, target: target, machines)
        let members = survey.masters.map(MemberVersion.init) + workers
        let now = Timestamp.nowSeconds()
        // Only encryption raises the format above 2.
        let format = survey.spokesman?.entryFormat ?? 0
        let newestBackupTime = BackupName.newest(Files.names(in: backups))
        // `formats` is the log entry format in use now, and the newest one that this program would write.
        var plan = UpgradePlan(
            target: target, members: members, home: home,
            formats: (format, max(format, Int(EntryFormat.compressedValues))),
            backupAge: newestBackupTime.map { now - $0 },
            backupCommand: "\(home == .services ? "tern" : executablePath()) backup \(backups)")
        plan.targetBuild = ProgramBuild.current
        plan.diagnose(survey, nodes: nodes, now: now)
        return plan
    }

    /// The maximum number of kubelets that are asked for their commit concurrently.
    private static let concurrentRequestsMax = 16

    /// Returns each node's version and commit. The Node object has only the version, so the worker
    /// is asked for its commit; an annotation could be stale after a rollback. Only Ready nodes of the target version are
    /// asked.
    private static func workers(
        _ nodes: [JSON], target: ProgramVersion, _ machines: ClusterMachines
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
                group.addTask { [worker = workers[index]] in (index, await withBuild(worker, machines)) }
            }
            for await (finishedIndex, worker) in group { workers[finishedIndex] = worker }
        }
        return workers
    }

    /// Returns the worker with its commit, or unchanged if it does not answer. A worker of `41be169d` tells none.
    private static func withBuild(_ original: MemberVersion, _ machines: ClusterMachines) async -> MemberVersion {
        var worker = original
        do {
            let labels: [String: String] = try await machines.facts(of: worker)?["build"]?.stringMap ?? [:]
            (worker.build, worker.isSilent) = (ProgramBuild(metricLabels: labels), false)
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
