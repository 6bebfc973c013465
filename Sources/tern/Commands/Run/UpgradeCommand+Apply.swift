// `tern upgrade apply`: carries out the plan's restarts. It plans anew before each one and stores nothing, so it can be
// interrupted and repeated.
import API
import APIClient
import ArgumentParser
import Operations

extension UpgradeCommand {
    struct Apply: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "apply", abstract: "Restart one member after the other, until all run this program.",
            discussion: """
                Install the new package on every machine first. Each restart waits until the cluster is whole. The \
                command stops at the first problem, and can be repeated.
                """)

        @Option(help: "How long a member may take to come back.")
        var timeout: DurationArgument = DurationArgument(seconds: 300)
        @OptionGroup var planner: Plan

        func run() async throws {
            let cluster: Plan.Cluster = try planner.findCluster()
            let machines: ClusterMachines = ClusterMachines(
                identity: cluster.identity, connection: cluster.connection,
                environment: cluster.home == .services ? .machines : .development, isUpgrade: true)
            // An interrupted run may have left a member starting. What is still wrong afterwards, the plan names.
            _ = try await machines.waitUntilWhole(seconds: 10)
            var restarted: Set<String> = []
            while true {
                let plan: UpgradePlan = try await planner.plan(for: cluster)
                guard plan.problems.isEmpty, let step = plan.steps.first else {
                    printLine(plan.text)
                    guard plan.problems.isEmpty, !plan.members.contains(where: \.isSilent) else { throw ExitCode(1) }
                    return await cluster.connection.client.shutdown()
                }
                if restarted.isEmpty { try await requirePackage(plan, machines) }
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
                    seconds: timeout.seconds, restarted: (step, facts["start"]))
                {
                    throw CommandFailure("stopped after \(subject): \(trouble)")
                }
                if step.role == .worker { try await waitForReport(of: step, plan.target, cluster.connection.client) }
            }
        }

        /// Finds a missing package before the first restart.
        private func requirePackage(_ plan: UpgradePlan, _ machines: ClusterMachines) async throws {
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
        private func waitForReport(
            of worker: MemberVersion, _ target: ProgramVersion, _ client: RESTClient
        ) async throws {
            var reports: WorkerReports = WorkerReports()
            for _ in 0..<max(1, timeout.seconds) {
                reports.add(try await client.reportTimes(of: worker.name))
                let node: JSON = try await client.get(.nodes, namespace: nil, name: worker.name)
                if reports.areFromNewProcess, MemberVersion(node: node).version == target { return }
                try await Task.sleep(for: .seconds(1))
            }
            throw CommandFailure("stopped after worker \(worker.name): it does not report to the masters")
        }
    }
}
