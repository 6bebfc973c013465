// Brings the masters and workers to the wanted flags, one at a time (decision 0062). The store gets the flags last, so
// it has only such that work, and a failed or interrupted change can go back to them.
import API
import APIClient
import Machine
import Operations
import Polling
import Program
import Recovery

package struct ConfigRollout {
    private struct Superseded: Error, CustomStringConvertible {
        let description: String = "another 'tern config' has begun, so this one stops. Its change is not stored"
    }

    /// A trial lasts so much longer than the command waits, so that a late confirmation still arrives.
    private static let trialMarginSeconds: Int = 10

    let machines: ClusterMachines
    package let store: ConfigStore
    private let seconds: Int

    /// A machine may take `seconds` to come back.
    package init(_ target: ClusterTarget, seconds: Int) async throws {
        self.seconds = seconds
        machines = try await ClusterMachines(target, isUpgrade: true)
        // An interrupted command may have left this master starting.
        _ = try await machines.connection.waitUntilReady(seconds: min(seconds, 20))
        store = try await ConfigStore(machines.connection, identity: machines.identity)
    }

    package func members() async throws -> [MemberVersion] {
        let masters: [MasterFacts] = try await machines.connection.masterFacts(identity: machines.identity)
        let nodes: [JSON] = try await machines.connection.client.list(.nodes, namespace: nil, ListOptions()).items
        return masters.sorted { $0.name < $1.name }.map {
            MemberVersion(master: $0, isLeader: $0.status["role"] == "leader")
        }
            + nodes.filter { !$0.isStockNode }.map { MemberVersion(node: $0) }
    }

    @discardableResult
    package func send(
        _ kind: MachineOrder.Kind, _ config: ClusterConfig, to member: MemberVersion
    ) async throws -> ConfigStanding {
        var details: JSON = config.config(of: member.scope.role, member.name).tree
        details["timeoutSeconds"] = .int(Int64(seconds + Self.trialMarginSeconds))
        return ConfigStanding(try await machines.send(MachineOrder(kind: kind, details: details), to: member) ?? [:])
    }

    /// The stored flags, and whether each machine runs with them. Fails if one has other flags, or does not answer.
    package func show() async throws -> CommandReport {
        let stored = try await store.read()
        var (lines, scopes, states): ([String], JSON, [JSON]) = (
            stored.scopes.isEmpty ? ["The cluster keeps no flags."] : [], [:], []
        )
        for (scope, config) in stored.scopes.sorted(by: { "\($0.key)" < "\($1.key)" }) {
            scopes["\(scope)"] = JSON(strings: config.flags.map(\.argument))
            lines +=
                ["\(scope):"]
                + config.flags.map { flag in
                    let size = flag.files.values.map(\.count).reduce(0, +)
                    return "  \(flag.argument)" + (flag.files.isEmpty ? "" : " (a copy of \(size) bytes)")
                }
        }
        lines.append("")
        var isSettled = true
        for member in try await members() {
            var entry: JSON = ["scope": .string("\(member.scope)")]
            do {
                let standing = try await send(.compareConfig, stored, to: member)
                lines.append(
                    "\(member.scope): \(standing.state.rawValue)"
                        + (Self.note(standing, member).map { "; \($0)" } ?? ""))
                (entry["state"], entry["overridden"]) = (
                    .string(standing.state.rawValue), JSON(strings: standing.overridden)
                )
                if [.differs, .onTrial].contains(standing.state) { isSettled = false }
            } catch {
                lines.append("\(member.scope): unknown: \(error)")
                (entry["state"], entry["error"], isSettled) = ("unknown", .string("\(error)"), false)
            }
            states.append(entry)
        }
        if !isSettled { lines += ["", "to give every machine the stored flags: tern config apply"] }
        return CommandReport(
            lines: lines, ["flags": scopes, "machines": .array(states)], status: isSettled ? .success : .failure)
    }

    package func set(_ change: MachineConfig, in scope: ClusterConfig.Scope) async throws {
        // Flags that no machine has tried would first fail on one that joins.
        guard try await members().contains(where: { [$0.scope, .init($0.scope.role)].contains(scope) }) else {
            throw CommandFailure("nothing was changed: the cluster has no \(scope)")
        }
        try await run { try $0.set(change, in: scope) }
    }

    /// A flag that the cluster does not keep is named, and is no failure.
    package func unset(_ names: Set<String>, in scope: ClusterConfig.Scope) async throws {
        let kept = try await store.read().scopes[scope]?.names ?? []
        for name in names.subtracting(kept).sorted() { printLine("The cluster keeps no --\(name) for \(scope).") }
        if !names.isDisjoint(with: kept) { try await run { $0.unset(names, in: scope) } }
    }

    /// Gives every machine the stored flags.
    package func apply() async throws { try await run { _ in } }

    private func run(_ change: (inout ClusterConfig) throws -> Void) async throws {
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
        try await Wait(seconds: seconds, every: .seconds(1)).showing("the machine answers as expected").insist(attempt)
    }
}

extension MemberVersion {
    var scope: ClusterConfig.Scope { ClusterConfig.Scope(role == .master ? .master : .worker, name) }
}
