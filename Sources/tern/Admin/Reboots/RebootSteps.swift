// The steps by which `tern reboot` takes one machine down and sees it return. A failure before the machine has taken
// the order undoes the steps so far, and frees the turn.
import API
import APIClient
import Health
import Machine
import Operations
import Polling
import Program
import System
import Turns

struct RebootSteps: RolloutOperation {
    /// Ends the command, which cannot see its own machine return.
    struct OwnReboot: Error {}

    private let cluster: ClusterReboot
    private let rollout: Rollout
    private var record: RebootRecord
    /// The machine that is next, its Node, and whether another node takes its pods.
    private var next: WholeMachine?
    private var node: JSON?
    private var hasRefuge: Bool = false
    private(set) var leftOut: [String] = []
    private(set) var count: Int = 0

    init(cluster: ClusterReboot, rollout: Rollout, record: RebootRecord) {
        (self.cluster, self.rollout, self.record) = (cluster, rollout, record)
    }

    /// Brings back the machine at which an earlier command has stopped.
    mutating func inherit(_ earlier: RebootRecord) async throws {
        record = earlier.takenOver(by: record)
        if let machine = try await cluster.machines.wholeMachines().first(where: { $0.isNamed(earlier.machine) }) {
            try await rollout.move(to: machine.member.name, stopsMaster: false, record: record.entries)
            // An order that was just given takes effect within this time.
            try await Task.sleep(for: .seconds(3))
            try await awaitReturn(of: machine, needsNewBoot: false)
        }
        let dropped = Set(earlier.waiting).subtracting(record.waiting + [earlier.machine]).sorted()
        if !dropped.isEmpty { printLine("note: that command had not reached \(dropped.joined(separator: ", "))") }
        rollout.leave(unfinished: false)
    }

    mutating func pending() async throws -> [MemberVersion] {
        let plan = try await cluster.plan(record)
        (next, leftOut) = (plan.due.first, plan.leftOut)
        return plan.due.map(\.member)
    }

    mutating func prepare(_ member: MemberVersion) async throws {
        guard let machine = next else { return }
        for service in machine.services where !service.isSilent {
            try await cluster.machines.requireNoUpgrade(of: service)
        }
        let nodes = try await cluster.machines.nodes()
        node = nodes.first { $0.name == machine.names.node }
        hasRefuge = nodes.contains {
            $0.name != machine.name && NodeEvidence($0).readiness == .ready && $0["spec", "unschedulable"] != true
        }
        record.boot = try await cluster.rebootFacts(of: member)?["boot"]?.string ?? ""
        record.workloads = ReadyWorkloads(on: machine.name, pods: try await cluster.client.allPods())
        (record.machine, record.uncordons) = (machine.name, hasRefuge && node?.isCordonedByOperator == false)
    }

    mutating func act(on member: MemberVersion) async throws {
        guard let machine = next else { return }
        var pause = PodPause(machine.services.filter { $0.role == .worker && !$0.isSilent }, cluster.machines)
        do {
            try await drain(machine)
            record.rebooting = machine.names.node ?? ""
            try await confirmSpare(machine)
            if !pause.workers.isEmpty { printLine("stopping the pods that stay on \(machine.name)") }
            let obstacles = try await pause.stopPods(seconds: cluster.seconds).map { "\n  \($0)" }.joined()
            guard obstacles.isEmpty else {
                throw CommandFailure("\(machine.name) stays on, as its pods have not stopped in time:\(obstacles)")
            }
            try await pause.holding { try await confirmSpare(machine) }
        } catch {
            await undo(machine, pause)
            throw error
        }
        do { try await order(member, pause) } catch let error as ClusterMachines.RefusedOrder {
            await undo(machine, pause)
            throw error
        }
    }

    mutating func prove(_ member: MemberVersion) async throws {
        if let next { try await awaitReturn(of: next, needsNewBoot: true) }
    }

    /// Stores the record. Each step may have taken minutes, so the masters are counted again.
    private func confirmSpare(_ machine: WholeMachine) async throws {
        try await rollout.move(
            to: machine.member.name, stopsMaster: machine.member.role == .master, record: record.entries)
    }

    private func drain(_ machine: WholeMachine) async throws {
        try await confirmSpare(machine)
        guard let node else { return }
        if hasRefuge {
            try await cluster.client.cordonForTurn(node.name)
            printLine("moving the pods off \(node.name)")
        } else {
            printLine("note: no other node takes pods, so those of \(node.name) pause")
        }
        try await NodeDrain(node, cluster.client)
            .run(for: hasRefuge ? .reboot : .rebootWithoutRefuge, seconds: cluster.seconds)
    }

    /// If this fails too, the work stays unfinished and keeps the turn.
    private mutating func undo(_ machine: WholeMachine, _ pause: PodPause) async {
        do {
            if record.rebooting.isEmpty {
                try await record.undoCordon(cluster.client)
                return rollout.leave(unfinished: false)
            }
            await pause.callOff()
            try await awaitReturn(of: machine, needsNewBoot: false)
        } catch { printError("warning: \(error)") }
    }

    private mutating func order(_ member: MemberVersion, _ pause: PodPause) async throws {
        let (isOwn, machines) = (try record.boot == RebootSwitch.bootID(), cluster.machines)
        printLine("rebooting \(member.name)")
        do {
            if isOwn {
                try Files.write(record.boot, to: ClusterReboot.marker, mode: 0o600, isDurable: true)
                try await rollout.outlive(seconds: cluster.seconds)
            }
            try await pause.holding { try await machines.press(.reboot, on: member) }
        } catch {
            try await rollout.outlive(seconds: nil)
            throw error
        }
        count += 1
        if isOwn { throw OwnReboot() }
    }

    private mutating func awaitReturn(of machine: WholeMachine, needsNewBoot: Bool) async throws {
        let (before, cluster, name) = (record, cluster, machine.member.name)
        let wait = Wait(seconds: cluster.seconds, every: .seconds(1))
        let hasRebooted: Bool
        do {
            hasRebooted = try await wait.showing("\(name) is back").insist {
                let facts = try await cluster.machines.facts(of: machine.member)?["reboot"]
                let (boot, order) = (facts?["boot"]?.string, facts?["order"].flatMap(RebootOrder.init))
                // A machine whose order still lasts may go down at any moment.
                if boot == before.boot, needsNewBoot || (order != nil && order?.state != .refused) {
                    let cause = order.map(\.cause).flatMap { $0.isEmpty ? nil : ": \($0)" }
                    throw CommandFailure("it has not rebooted\(cause ?? "")")
                }
                try await cluster.machines.requireService(of: machine, boot: boot)
                return boot != before.boot
            }
            try await wait.showing("the workloads of \(name) are ready").insist {
                try await before.undoCordon(cluster.client)
                if let pod = before.workloads.awaitedPod(among: try await cluster.client.allPods()) {
                    throw CommandFailure("the pod \(pod) is not ready")
                }
            }
        } catch { throw CommandFailure("stopped after \(name): \(error)") }
        if hasRebooted { record.waiting.removeAll(where: machine.isNamed) }
        (record.machine, record.rebooting) = ("", "")
        try await rollout.move(to: name, stopsMaster: false, record: record.entries)
        rollout.leave(unfinished: false)
        if hasRebooted { printLine("\(name) is back") }
    }
}
