// `tern poweroff`: switches all machines off for a planned power cut, the workers first. The command holds the cluster's
// turn across the cut, and while it does, no pod is evicted. `tern-reboot-finish.service` ends the turn after the boot.
import API
import Health
import Machine
import Operations
import Polling
import Program
import System

package struct ClusterPowerOff {
    /// The key in the turn's record.
    private static let machinesKey: String = "machines"

    private let machines: ClusterMachines
    private let seconds: Int

    /// Workers may take `seconds` to go off, and all machines to come back.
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
                throw CommandFailure("\(member.name) runs an earlier build, or not as the package's service")
            }
            try await machines.requireNoUpgrade(of: member)
        }
        let names = Set(running.map { $0.name.lowercased() }).sorted()
        let others =
            try await machines.nodes().filter(\.isStockNode).map(\.name)
            + Set(members.map { $0.name.lowercased() }).subtracting(names)
        try consent.obtain(
            "This switches off \(names.joined(separator: ", ")), and stops all their pods."
                + (others.isEmpty ? "" : "\nIt leaves \(others.sorted().joined(separator: ", ")) alone."))
        let boot = try RebootSwitch.bootID()
        let record = [Self.machinesKey: names.joined(separator: " "), "boot": boot]
        try await machines.holdTurn(.powerOff, reason: "tern poweroff", record: record) { rollout in
            let workers = running.filter { $0.role == .worker }
            for worker in workers { _ = try await machines.send(MachineOrder(kind: .keepPods), to: worker) }
            rollout.leave(unfinished: true)
            let masters = running.filter { $0.role == .master }
            try await switchOff(workers.filter { worker in !masters.contains { $0.name.lowercased() == worker.name } })
            try Files.write(boot, to: ClusterReboot.marker, mode: 0o600, isDurable: true)
            try await rollout.outlive(seconds: seconds)
            printLine("switching off \(masters.map(\.name).joined(separator: ", "))")
            do { try await order(masters) } catch {
                try await rollout.outlive(seconds: nil)
                throw error
            }
            printLine("The cluster goes off now. Switch its machines on in any order, and it returns by itself.")
        }
    }

    /// Returns when the workers no longer answer. Their pods end while the API still serves.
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
                    do { _ = try await machines.send(MachineOrder(kind: .powerOff), to: member) } catch {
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
                for member in try await machines.members() where names.contains(member.name.lowercased()) {
                    do {
                        let boot = try await machines.facts(of: member)?["reboot", "boot"]?.string
                        try await machines.requireService(of: member, boot: boot)
                    } catch { throw CommandFailure("\(member.name) is not back: \(error)") }
                }
            }
        }
        printLine("All machines are back.")
    }
}
