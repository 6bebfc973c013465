// Brings the masters and workers to the wanted flags, one at a time (decision 0062). The store gets the flags last, so
// it has only such that work, and a failed or interrupted change can go back to them.
import API
import APIClient
import Drill
import Health
import Machine
import Operations
import Polling
import Program
import Turns

package struct ConfigRollout {

    /// A trial lasts so much longer than the command waits, so that a late confirmation still arrives.
    private static let trialMarginSeconds: Int = 10
    /// How long the store may refuse the flags that are in force.
    private static let storeSeconds: Int = 20

    let machines: ClusterMachines
    package let store: ConfigStore
    private let seconds: Int

    /// A machine may take `seconds` to come back.
    package init(_ target: ClusterTarget, seconds: Int) async throws {
        self.seconds = seconds
        machines = try await ClusterMachines(target)
        // An interrupted command may have left this master starting.
        _ = try await machines.connection.waitUntilReady(seconds: min(seconds, 20))
        store = try await ConfigStore(machines.connection, identity: machines.identity)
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
        for member in try await machines.members() {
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
        guard try await machines.members().contains(where: { [$0.scope, .init($0.scope.role)].contains(scope) }) else {
            throw CommandFailure("nothing was changed: the cluster has no \(scope)")
        }
        try await run("tern config set \(scope)") { try $0.set(change, in: scope) }
    }

    /// A flag that the cluster does not keep is named, and is no failure.
    package func unset(_ names: Set<String>, in scope: ClusterConfig.Scope) async throws {
        let kept = try await store.read().scopes[scope]?.names ?? []
        for name in names.subtracting(kept).sorted() { printLine("The cluster keeps no --\(name) for \(scope).") }
        if !names.isDisjoint(with: kept) { try await run("tern config unset \(scope)") { $0.unset(names, in: scope) } }
    }

    /// Gives every machine the stored flags.
    package func apply() async throws { try await run("tern config apply") { _ in } }

    private func run(_ reason: String, _ change: (inout ClusterConfig) throws -> Void) async throws {
        // A change that is refused takes no turn.
        var wanted = try await store.read()
        try change(&wanted)
        let outcome = try await machines.holdTurn(.flags, reason: reason) { rollout in
            // The interrupted command may have left a member starting.
            if rollout.hasTakenOver { _ = try await machines.waitUntilWhole(seconds: min(seconds, 20)) }
            let stored = try await store.read()
            wanted = stored
            try change(&wanted)
            var trials: Trials
            do { trials = try await check(wanted, from: stored) } catch {
                throw CommandFailure("nothing was changed: \(error)")
            }
            do { try await rollout.run(&trials) } catch TurnRequest.Refusal.lost {
                throw TurnRequest.Refusal.lost
            } catch {
                guard !trials.touched.isEmpty else { throw CommandFailure("nothing was changed: \(error)") }
                printError("\(error)")
                throw await goBack(trials.touched, to: stored, rollout)
            }
            // Machines with flags that the store lacks are unfinished work.
            rollout.leave(unfinished: !trials.touched.isEmpty)
            do {
                // The store may lag behind the last restart: its leader hears of a raised quota some seconds later.
                try await Wait(seconds: Self.storeSeconds).insist(while: { $0 is StoreClient.Failure }) {
                    try await store.update { current in
                        try await rollout.confirm()
                        current.applyChange(from: stored, to: wanted)
                    }
                }
            } catch {
                throw CommandFailure("the new flags are in force, but not stored: \(error)\nRepeat the command")
            }
            return trials
        }
        let restarts = "\(outcome.touched.count) of the services had to restart"
        guard !outcome.absent.isEmpty else { return printLine("The flags are stored and in force; \(restarts).") }
        throw CommandFailure(
            "the flags are stored, and \(restarts). These are off, and may lack them: \(outcome.absent.joined(separator: ", ")). When they are back: tern config apply"
        )
    }

    /// Lets each member try the flags, and confirms them once it works.
    private struct Trials: RolloutOperation {
        let flags: ConfigRollout
        let config: ClusterConfig
        var states: [MemberVersion: ConfigStanding.State]
        /// New trouble of any machine may come from new flags, but must not keep the former ones from coming back.
        var watchesAll: Bool = true
        /// The scopes of the members that are off.
        var absent: [String] = []
        var touched: [MemberVersion] = []
        var proof: MemberReturn?

        func pending() async throws -> [MemberVersion] {
            let waiting = ConfigStanding.restarts(states).filter { member in
                !touched.contains { $0.scope == member.scope }
            }
            guard waiting.count(where: { $0.role == .master }) > 1 else { return waiting }
            let leader = try await Wait.forAnswer { try await flags.machines.connection.report("its leader") }.leader
            let onTrial = Set(states.filter { $0.value == .onTrial }.keys.map(\.scope))
            return waiting.map { member in
                var member = member
                member.isLeader = leader == member.name
                return member
            }.inRestartOrder { onTrial.contains($0.scope) }
        }

        mutating func prepare(_ member: MemberVersion) async throws {
            proof = try await MemberReturn(member, flags.machines)
        }

        mutating func act(on member: MemberVersion) async throws {
            touched.append(member)
            try await flags.send(.tryConfig, config, to: member)
            printLine("restarting \(member.scope)")
        }

        func prove(_ member: MemberVersion) async throws {
            let advice = "On \(member.host), see journalctl -u \(MachineServices.unit(member.scope.role))"
            do {
                try await proof?.wait(seconds: flags.seconds, watchesAll: watchesAll) {
                    guard try await flags.send(.compareConfig, config, to: member).state != .onTrial else { return }
                    throw Rollout.Unchanged(description: "\(member.scope) has ended with the new flags. \(advice)")
                }
            } catch let error as Rollout.Unchanged { throw error } catch {
                throw CommandFailure("\(member.scope) is not back after \(flags.seconds) s: \(error). \(advice)")
            }
            try await flags.send(.keepConfig, config, to: member)
        }
    }

    /// Has each machine check its flags. A change that no machine would take is refused.
    private func check(_ wanted: ClusterConfig, from stored: ClusterConfig) async throws -> Trials {
        var trials = Trials(flags: self, config: wanted, states: [:])
        var (taken, overridden): (Set<String>, [String: String]) = ([], [:])
        for member in try await Wait.forAnswer({ try await machines.members() }) {
            let (new, old) = (
                wanted.config(of: member.scope.role, member.name), stored.config(of: member.scope.role, member.name)
            )
            guard !member.isSilent else {
                if new != old || wanted == stored { trials.absent.append("\(member.scope)") }
                continue
            }
            let standing = try await Wait(seconds: min(seconds, 20), every: .seconds(1)).insist {
                try await send(.compareConfig, wanted, to: member)
            }
            trials.states[member] = standing.state
            for name in new.flags.filter({ !old.flags.contains($0) }).map(\.name) {
                if standing.overridden.contains(name) {
                    overridden[name] = "/etc/tern/\(member.role.rawValue).env"
                } else {
                    taken.insert(name)
                }
            }
            if let note = Self.note(standing, member) { printError("warning: \(member.scope): \(note)") }
            guard standing.state == .unmanaged, !new.flags.isEmpty else { continue }
            let reason = "\(member.scope) takes no flags: it does not run as the package's service"
            guard member.role == .worker else { throw CommandFailure(reason) }
            printError("warning: \(reason)")
        }
        if taken.isEmpty, let (name, file) = overridden.min(by: { $0.key < $1.key }) {
            throw CommandFailure(
                "--\(name) would have no effect, because each machine has it in \(file). Change or remove it there")
        }
        for member in ConfigStanding.restarts(trials.states) { try await send(.checkConfig, wanted, to: member) }
        return trials
    }

    static func note(_ standing: ConfigStanding, _ member: MemberVersion) -> String? {
        guard !standing.overridden.isEmpty else { return nil }
        let flags: String = standing.overridden.map { "--\($0)" }.joined(separator: " ")
        return "its /etc/tern/\(member.role.rawValue).env wins for \(flags)"
    }

    /// Returns the error that ends the command. The member that failed is first, because it may be down.
    private func goBack(
        _ touched: [MemberVersion], to stored: ClusterConfig, _ rollout: Rollout
    ) async -> CommandFailure {
        printLine("going back to the stored flags")
        var failures: [String] = []
        for member in touched.reversed() {
            do {
                let wait = Wait(seconds: seconds + 2 * Self.trialMarginSeconds, every: .seconds(1)).showing(
                    "the trial of \(member.scope) has ended")
                let state: ConfigStanding.State = try await wait.insist {
                    let state = try await send(.compareConfig, stored, to: member).state
                    guard state != .onTrial else { throw CommandFailure("its trial has not ended") }
                    return state
                }
                var trials = Trials(flags: self, config: stored, states: [member: state], watchesAll: false)
                try await rollout.run(&trials)
            } catch {
                failures.append("\n  \(member.scope): \(error)")
                if member.role == .master { break }
            }
        }
        rollout.leave(unfinished: !failures.isEmpty)
        guard !failures.isEmpty else { return CommandFailure("the change was undone") }
        return CommandFailure(
            "the change is not stored, but machines may still have it:\(failures.joined())\n"
                + "When all are up: tern config apply")
    }

}

extension MemberVersion {
    var scope: ClusterConfig.Scope { ClusterConfig.Scope(role == .master ? .master : .worker, name) }
}
