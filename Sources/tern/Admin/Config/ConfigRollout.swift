// Brings the masters and workers to the wanted flags, one at a time (decision 0062). The store gets the flags last, so
// it has only such that work, and a failed or interrupted change can go back to them.
import API
import APIClient
import ArgumentParser
import Operations
import Recovery

struct ConfigRollout {
    private struct Superseded: Error, CustomStringConvertible {
        let description: String = "another 'tern config' has begun, so this one stops. Its change is not stored"
    }

    /// A trial lasts so much longer than the command waits, so that a late confirmation still arrives.
    private static let trialMarginSeconds: Int = 10

    let machines: ClusterMachines
    let store: ConfigStore
    private let seconds: Int

    init(seconds: Int) async throws {
        self.seconds = seconds
        machines = try ClusterMachines(installedOn: try MachineServices.parse([]))
        // An interrupted command may have left this master starting.
        _ = try await machines.connection.waitUntilReady(seconds: min(seconds, 20))
        store = try await ConfigStore(machines.connection, identity: machines.identity)
    }

    func members() async throws -> [MemberVersion] {
        let masters: [MasterFacts] = try await machines.connection.masterFacts(identity: machines.identity)
        let nodes: [JSON] = try await machines.connection.client.list(.nodes, namespace: nil, ListOptions()).items
        return masters.sorted { $0.name < $1.name }.map {
            MemberVersion(master: $0, isLeader: $0.status["role"] == "leader")
        }
            + nodes.filter { !$0.isStockNode }.map { MemberVersion(node: $0) }
    }

    @discardableResult
    func send(
        _ kind: MachineOrder.Kind, _ config: ClusterConfig, to member: MemberVersion
    ) async throws -> ConfigStanding {
        var details: JSON = config.config(of: member.scope.role, member.name).tree
        details["timeoutSeconds"] = .int(Int64(seconds + Self.trialMarginSeconds))
        return ConfigStanding(try await machines.send(MachineOrder(kind: kind, details: details), to: member) ?? [:])
    }

    func run(_ change: (inout ClusterConfig) throws -> Void) async throws {
        // A change that is refused must not stop another command.
        var wanted: ClusterConfig = try await store.read()
        try change(&wanted)
        try await store.claim()
        let stored: ClusterConfig = try await store.read()
        wanted = stored
        try change(&wanted)
        let steps: [MemberVersion]
        do { steps = try await check(wanted) } catch { throw CommandFailure("nothing was changed: \(error)") }
        var touched: [MemberVersion] = []
        do {
            for member in steps {
                touched.append(member)
                try await restart(member, with: wanted, needsWholeCluster: true)
            }
            try await requireClaim()
        } catch let error as Superseded { throw error } catch {
            printError("\(error)")
            throw await goBack(touched, to: stored)
        }
        try await store.update { current in
            try await requireClaim()
            current.applyChange(from: stored, to: wanted)
        }
        await machines.connection.client.shutdown()
        printLine("The flags are stored and in force; \(steps.count) of the services had to restart.")
    }

    /// Has each machine check its flags, and returns those that must restart.
    private func check(_ wanted: ClusterConfig) async throws -> [MemberVersion] {
        if let trouble = try await machines.waitUntilWhole(seconds: min(seconds, 20)) { throw CommandFailure(trouble) }
        var states: [MemberVersion: ConfigStanding.State] = [:]
        for member in try await members() {
            let standing: ConfigStanding = try await retrying(seconds: min(seconds, 20)) {
                try await send(.compareConfig, wanted, to: member)
            }
            states[member] = standing.state
            if let note = Self.note(standing, member) { printError("warning: \(member.scope): \(note)") }
            guard standing.state == .unmanaged, !wanted.config(of: member.scope.role, member.name).flags.isEmpty else {
                continue
            }
            let reason: String =
                "\(member.scope) takes no flags: it runs an earlier build, or not as the package's service"
            guard member.role == .worker else { throw CommandFailure(reason) }
            printError("warning: \(reason)")
        }
        let steps: [MemberVersion] = ConfigStanding.restarts(states)
        for member in steps { try await send(.checkConfig, wanted, to: member) }
        return steps
    }

    static func note(_ standing: ConfigStanding, _ member: MemberVersion) -> String? {
        guard !standing.overridden.isEmpty else { return nil }
        let flags: String = standing.overridden.map { "--\($0)" }.joined(separator: " ")
        return "its /etc/tern/\(member.role.rawValue).env wins for \(flags)"
    }

    /// Lets the member try the flags, and confirms them once it works.
    private func restart(_ member: MemberVersion, with config: ClusterConfig, needsWholeCluster: Bool) async throws {
        try await requireClaim()
        let former: JSON? = try await machines.facts(of: member)?["start"]
        try await send(.tryConfig, config, to: member)
        printLine("restarting \(member.scope)")
        var reports: WorkerReports = WorkerReports()
        let advice: String = "On \(member.host), see journalctl -u \(MachineServices.unit(member.scope.role))"
        let isOnTrial: Bool
        do {
            isOnTrial = try await retrying(seconds: seconds) {
                guard try await machines.facts(of: member)?["start"] != former else {
                    throw CommandFailure("it has not restarted")
                }
                guard try await send(.compareConfig, config, to: member).state == .onTrial else { return false }
                if member.role == .worker {
                    reports.add(try await machines.connection.client.reportTimes(of: member.name))
                    guard reports.areFromNewProcess else { throw CommandFailure("it does not report to the masters") }
                }
                try await requireReady(wholeCluster: needsWholeCluster)
                return true
            }
        } catch { throw CommandFailure("\(member.scope) is not back after \(seconds) s: \(error). \(advice)") }
        guard isOnTrial else { throw CommandFailure("\(member.scope) has ended with the new flags. \(advice)") }
        try await requireClaim()
        try await send(.keepConfig, config, to: member)
    }

    /// Returns the error that ends the command. The member that failed is first, because it may be down.
    private func goBack(_ touched: [MemberVersion], to stored: ClusterConfig) async -> CommandFailure {
        printLine("going back to the stored flags")
        var failures: [String] = []
        for member in touched.reversed() {
            do {
                let state: ConfigStanding.State = try await retrying(seconds: seconds + 2 * Self.trialMarginSeconds) {
                    let state: ConfigStanding.State = try await send(.compareConfig, stored, to: member).state
                    guard state != .onTrial else { throw CommandFailure("its trial has not ended") }
                    try await requireReady(wholeCluster: false)
                    return state
                }
                // The new flags may be the reason why nodes are not ready.
                if state == .differs { try await restart(member, with: stored, needsWholeCluster: false) }
            } catch {
                failures.append("\n  \(member.scope): \(error)")
                if member.role == .master { break }
            }
        }
        guard !failures.isEmpty else { return CommandFailure("the change was undone") }
        return CommandFailure(
            "the change is not stored, but machines may still have it:\(failures.joined())\n"
                + "When all are up: tern config apply")
    }

    private func requireReady(wholeCluster: Bool) async throws {
        let masters: [MasterFacts] = try await machines.connection.masterFacts(identity: machines.identity)
        if let master = masters.first(where: { $0.metrics == nil || $0.unready != nil }) {
            throw CommandFailure("the master \(master.name) is not ready")
        }
        if wholeCluster, let trouble = try await machines.waitUntilWhole(seconds: 0) { throw CommandFailure(trouble) }
    }

    private func requireClaim() async throws { guard try await store.isClaimed() else { throw Superseded() } }

    /// Throws the last error once the time is over.
    private func retrying<Value>(seconds: Int, _ attempt: () async throws -> Value) async throws -> Value {
        let deadline: ContinuousClock.Instant = .now + .seconds(seconds)
        while true {
            do { return try await attempt() } catch { guard .now < deadline else { throw error } }
            try await Task.sleep(for: .seconds(1))
        }
    }
}

extension MemberVersion {
    var scope: ClusterConfig.Scope { ClusterConfig.Scope(role == .master ? .master : .worker, name) }
}
