// `tern poweroff`: switches all machines off for a planned power cut: it stops the pods, then the workers, then the
// masters. The command holds the cluster's turn across the cut, and while it does, no pod is evicted.
// `tern-reboot-finish.service` ends the turn after the boot.
import API
import Health
import Machine
import Operations
import Polling
import Program
import System
import Turns

package struct ClusterPowerOff {
    /// The key in the turn's record.
    private static let machinesKey: String = "machines"

    private let machines: ClusterMachines
    private let seconds: Int

    /// Pods may take `seconds` to stop, workers to go off, and all machines to come back.
    package init(_ target: ClusterTarget, seconds: Int) async throws {
        guard target.environment == .machines else {
            throw CommandFailure("a development cluster is switched off with 'tern down', and on with 'tern up'")
        }
        (machines, self.seconds) = (try await ClusterMachines(target), seconds)
    }

    package func run(consent: Consent) async throws {
        let members = try await machines.members()
        let running = members.filter { !$0.isSilent }
        for member in running {
            guard try await machines.facts(of: member)?["reboot", "powersOff"] == true else {
                throw CommandFailure("\(member.name) does not run as the package's service")
            }
            try await machines.requireNoUpgrade(of: member)
        }
        let names = Set(running.map { $0.name.lowercased() }).sorted()
        let nodes = try await machines.nodes()
        let others =
            nodes.filter(\.isStockNode).map(\.name)
            + Set(members.map { $0.name.lowercased() }).subtracting(names)
        try consent.obtain(
            "This switches off \(names.joined(separator: ", ")), and stops all their pods."
                + (others.isEmpty ? "" : "\nIt leaves \(others.sorted().joined(separator: ", ")) alone."))
        let boot = try RebootSwitch.bootID()
        let record = [Self.machinesKey: names.joined(separator: " "), "boot": boot]
        try await machines.holdTurn(.powerOff, reason: "tern poweroff", record: record) { rollout in
            var pause = PodPause(running.filter { $0.role == .worker }, machines)
            try await pause.announce()
            rollout.leave(unfinished: true)
            printLine("stopping the pods")
            // The power cut comes in any case, and the shutdown stops what is left.
            for obstacle in try await pause.stopPods(seconds: seconds) { printError("warning: \(obstacle)") }
            let switches = WholeMachine.all(running, nodes: nodes).map(\.member)
            let masters = switches.filter { $0.role == .master }
            try await pause.holding { try await switchOff(switches.filter { $0.role == .worker }) }
            try Files.write(boot, to: ClusterReboot.marker, mode: 0o600, isDurable: true)
            try await rollout.outlive(seconds: seconds)
            printLine("switching off \(masters.map(\.name).joined(separator: ", "))")
            do { try await pause.holding { try await order(masters) } } catch {
                try await rollout.outlive(seconds: nil)
                throw error
            }
            printLine("The cluster goes off now. Switch its machines on in any order, and it returns by itself.")
        }
    }

    /// Returns when the workers no longer answer.
    private func switchOff(_ workers: [MemberVersion]) async throws {
        guard !workers.isEmpty else { return }
        printLine("switching off \(workers.map(\.name).joined(separator: ", "))")
        try await order(workers)
        try await Wait(seconds: seconds, every: .seconds(1)).showing("the workers are off").insist {
            let reporting = try await machines.members().filter { member in
                !member.isSilent && workers.contains { $0.name == member.name }
            }
            if let first = reporting.first { throw CommandFailure("\(first.name) is still on") }
        }
    }

    /// Sends the orders at once, because a master takes one only while it has a majority.
    private func order(_ members: [MemberVersion]) async throws {
        let failures: [String] = await withTaskGroup(of: String?.self) { [machines] group in
            for member in members {
                group.addTask {
                    do { try await machines.press(.powerOff, on: member) } catch {
                        return "\n  \(member.name): \(error)"
                    }
                    return nil
                }
            }
            return await group.reduce(into: []) { $0 += $1.map { [$0] } ?? [] }
        }
        guard failures.isEmpty else {
            throw CommandFailure("these may still be on; run 'systemctl poweroff' there:" + failures.sorted().joined())
        }
    }

    /// Ends the turn when all machines that it has switched off are back.
    func resume(_ turn: Turn) async throws {
        let names = (turn.record[Self.machinesKey] ?? "").split(separator: " ").map(String.init)
        try await machines.holdTurn(.powerOff, reason: turn.reason, replacing: { $0.id == turn.id }) { _ in
            try await Wait(seconds: seconds, every: .seconds(1)).showing("all machines are back").insist {
                for machine in try await machines.wholeMachines() where names.contains(where: machine.isNamed) {
                    do {
                        let boot = try await machines.facts(of: machine.member)?["reboot", "boot"]?.string
                        try await machines.requireService(of: machine, boot: boot)
                    } catch { throw CommandFailure("\(machine.name) is not back: \(error)") }
                }
            }
        }
        printLine("All machines are back.")
    }
}
