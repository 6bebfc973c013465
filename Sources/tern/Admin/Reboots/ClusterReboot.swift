// `tern reboot`: drains, reboots and uncordons one machine after the other, in the cluster's turn. The command's own
// machine is last, and `tern-reboot-finish.service` ends the turn when that machine is back.
import API
import APIClient
import Health
import Machine
import Objects
import Operations
import Polling
import Program
import Recovery
import System

package struct ClusterReboot {
    /// While this file exists, the turn waits for this machine to boot.
    static let marker: String = "/var/lib/tern/rebooting"

    private let machines: ClusterMachines
    private let seconds: Int
    private var client: RESTClient { machines.connection.client }

    /// A drain may take `seconds`, and so may a machine and its workloads to come back.
    package init(_ target: ClusterTarget, seconds: Int) async throws {
        guard target.environment == .machines else {
            throw CommandFailure(
                "the hosts of a development cluster cannot reboot. Use 'tern dev kill --power' and 'tern dev start'")
        }
        (machines, self.seconds) = (try await ClusterMachines(target), seconds)
    }

    /// Without `names` it takes all machines. It waits up to `waitSeconds` for the turn.
    package func run(_ names: [String], ifRequired: Bool, waitSeconds: Int, consent: Consent) async throws {
        let chosen: [String] = try await Wait(seconds: waitSeconds, every: .seconds(5)).insist(while: {
            $0 is StatusError
        }) {
            let all = try await members().map { $0.name.lowercased() }
            if let unknown = names.first(where: { !all.contains($0.lowercased()) }) {
                throw CommandFailure(
                    "the cluster has no machine '\(unknown)'; it has \(all.sorted().joined(separator: ", "))")
            }
            return names.isEmpty ? all : names.map { $0.lowercased() }
        }
        let wish = RebootRecord(waiting: chosen, isOnlyIfRequired: ifRequired)
        if consent != .given { try consent.obtain(try await effect(of: wish)) }
        try await Wait(seconds: waitSeconds, every: .seconds(5)).showing("the turn is free").insist(while: Self.isHeld)
        {
            try await carryOut(wish) { _ in false }
        }
    }

    /// Finishes the reboots of this turn.
    func resume(_ turn: Turn) async throws {
        let ifRequired = RebootRecord(turn.record).isOnlyIfRequired
        try await carryOut(RebootRecord(waiting: [], isOnlyIfRequired: ifRequired)) { $0.id == turn.id }
    }

    private static func isHeld(_ error: any Error) -> Bool {
        if case .held? = error as? TurnRequest.Refusal { true } else { false }
    }

    private func effect(of wish: RebootRecord) async throws -> String {
        let due = try await plan(wish).due
        guard !due.isEmpty else { return "No machine would reboot." }
        let names = due.map { $0.name.lowercased() }
        let unowned = try await client.allPods().filter { pod in
            names.contains(pod["spec", "nodeName"]?.string ?? "") && NodeDrain.mustMove(pod)
                && pod.controllerReference == .none
        }
        return
            "This drains and reboots, one at a time: \(names.joined(separator: ", ")). Evicted pods lose their emptyDir volumes."
            + unowned.map { "\nThe pod \($0.namespace)/\($0.name) has no controller that would replace it." }.joined()
    }

    private func carryOut(_ wish: RebootRecord, replacing replaces: (Turn) -> Bool) async throws {
        let outcome = try await machines.holdTurn(.reboot, reason: "tern reboot", replacing: replaces) { rollout in
            var reboots = Reboots(cluster: self, rollout: rollout, record: wish)
            if let turn = rollout.inherited { try await reboots.inherit(RebootRecord(turn.record)) }
            do { try await rollout.run(&reboots) } catch is OwnReboot {
                printLine("This machine reboots now. It ends the turn when it is back; 'tern turn' shows that.")
            }
            return reboots
        }
        if outcome.count == 0, outcome.leftOut.isEmpty { printLine("No machine is left to reboot.") }
        guard outcome.leftOut.isEmpty else {
            throw CommandFailure("these were left out:\(outcome.leftOut.map { "\n  \($0)" }.joined())")
        }
    }

    /// One member for each machine: its master, if it has one.
    private func members() async throws -> [MemberVersion] {
        var seen: Set<String> = []
        return try await machines.members().filter { seen.insert($0.name.lowercased()).inserted }
    }

    /// The machines that are due, in their order, and those that cannot be rebooted, with the reason.
    private func plan(_ record: RebootRecord) async throws -> (due: [MemberVersion], leftOut: [String]) {
        var (due, own, leftOut): ([MemberVersion], [MemberVersion], [String]) = ([], [], [])
        let all = try await Wait(seconds: 30).insist { try await members() }
        for member in all where record.waiting.contains(member.name.lowercased()) {
            let facts: JSON?
            do { facts = member.isSilent ? .none : try await rebootFacts(of: member) } catch {
                leftOut.append("\(member.name) does not answer: \(error)")
                continue
            }
            guard let facts else {
                leftOut.append(
                    "\(member.name) "
                        + (member.isSilent ? "is off" : "runs an earlier build, or not as the package's service"))
                continue
            }
            guard !record.isOnlyIfRequired || facts["isRequired"] == true else { continue }
            if try facts["boot"]?.string == RebootSwitch.bootID() { own.append(member) } else { due.append(member) }
        }
        return (due.inRestartOrder() + own, leftOut)
    }

    private func rebootFacts(of member: MemberVersion) async throws -> JSON? {
        try await Wait(seconds: 10).insist { try await machines.facts(of: member)?["reboot"] }
    }

    /// Ends the command, which cannot see its own machine return.
    private struct OwnReboot: Error {}

    private struct Reboots: RolloutOperation {
        let cluster: ClusterReboot
        let rollout: Rollout
        var record: RebootRecord
        var leftOut: [String] = []
        var count: Int = 0

        /// Brings back the machine at which an earlier command has stopped. If it has not rebooted, it is due again.
        mutating func inherit(_ earlier: RebootRecord) async throws {
            let wish = record
            record = earlier
            record.waiting = Set(earlier.waiting + wish.waiting).sorted()
            record.isOnlyIfRequired = wish.isOnlyIfRequired && earlier.isOnlyIfRequired
            if let member = try await cluster.members().first(where: { $0.name.lowercased() == earlier.machine }) {
                try await rollout.move(to: member.name, stopsMaster: false, record: record.entries)
                // An order that was just given takes effect within this time.
                try await Task.sleep(for: .seconds(3))
                try await awaitReturn(of: member, needsNewBoot: false)
            }
            rollout.leave(unfinished: false)
        }

        mutating func pending() async throws -> [MemberVersion] {
            let plan = try await cluster.plan(record)
            leftOut = plan.leftOut
            return plan.due
        }

        mutating func act(on member: MemberVersion) async throws {
            let (name, client) = (member.name.lowercased(), cluster.client)
            let nodes: [JSON]
            do {
                nodes = try await cluster.machines.nodes()
                for service in try await cluster.machines.members()
                where service.name.lowercased() == name && !service.isSilent {
                    try await cluster.machines.requireNoUpgrade(of: service)
                }
                record.boot = try await cluster.rebootFacts(of: member)?["boot"]?.string ?? ""
                record.workloads = ReadyWorkloads(on: name, pods: try await client.allPods())
            } catch {
                rollout.leave(unfinished: false)
                throw error
            }
            let node = nodes.first { $0.name == name }
            let hasRefuge = nodes.contains {
                $0.name != name && NodeEvidence($0).readiness == .ready && $0["spec", "unschedulable"] != true
            }
            (record.machine, record.uncordons) = (
                name, hasRefuge && node != .none && node?["spec", "unschedulable"] != true
            )
            try await rollout.move(to: member.name, stopsMaster: member.role == .master, record: record.entries)
            if let node, hasRefuge {
                printLine("moving the pods off \(name)")
                do {
                    // The drain may have taken minutes, so the masters are counted again.
                    try await NodeDrain(node, client).run(seconds: cluster.seconds) {
                        try await rollout.move(to: member.name, stopsMaster: member.role == .master)
                    }
                } catch let error as NodeDrain.Timeout {
                    rollout.leave(unfinished: false)
                    throw error
                }
            } else if node != .none {
                printLine("note: no other node takes pods, so those of \(name) pause")
            }
            try await order(member)
        }

        private mutating func order(_ member: MemberVersion) async throws {
            let isOwn = try record.boot == RebootSwitch.bootID()
            printLine("rebooting \(member.name)")
            do {
                if isOwn {
                    try Files.write(record.boot, to: ClusterReboot.marker, mode: 0o600, isDurable: true)
                    try await rollout.outlive(seconds: cluster.seconds)
                }
                _ = try await cluster.machines.send(MachineOrder(kind: .reboot), to: member)
            } catch {
                try await rollout.outlive(seconds: nil)
                throw error
            }
            count += 1
            if isOwn { throw OwnReboot() }
        }

        mutating func prove(_ member: MemberVersion) async throws {
            try await awaitReturn(of: member, needsNewBoot: true)
        }

        private mutating func awaitReturn(of member: MemberVersion, needsNewBoot: Bool) async throws {
            let (before, cluster) = (record, cluster)
            let wait = Wait(seconds: cluster.seconds, every: .seconds(1))
            let hasRebooted: Bool
            do {
                hasRebooted = try await wait.showing("\(member.name) is back").insist {
                    let boot = try await cluster.machines.facts(of: member)?["reboot", "boot"]?.string
                    guard boot != before.boot || !needsNewBoot else { throw CommandFailure("it has not rebooted") }
                    try await cluster.machines.requireService(of: member, boot: boot)
                    return boot != before.boot
                }
                try await wait.showing("the workloads of \(member.name) are ready").insist {
                    try await before.undoCordon(cluster.client)
                    if let pod = before.workloads.awaitedPod(among: try await cluster.client.allPods()) {
                        throw CommandFailure("the pod \(pod) is not ready")
                    }
                }
            } catch { throw CommandFailure("stopped after \(member.name): \(error)") }
            if hasRebooted { record.waiting.removeAll { $0 == before.machine } }
            record.machine = ""
            try await rollout.move(to: member.name, stopsMaster: false, record: record.entries)
            if hasRebooted { printLine("\(member.name) is back") }
        }
    }
}

extension ClusterMachines {
    /// Throws unless the machine's master and its node are ready, and the node has reported since this boot.
    func requireService(of member: MemberVersion, boot: String?) async throws {
        if member.role == .master {
            let facts = try await connection.masterFacts(identity: identity).first {
                $0.name == member.name
            }
            guard Spare.isReady(facts?.status) else { throw CommandFailure("its master is not ready") }
        }
        guard let node = try await nodes().first(where: { $0.name == member.name.lowercased() }) else { return }
        guard NodeEvidence(node).readiness == .ready,
            node["status", "nodeInfo", "bootID"]?.string?.filter(\.isHexDigit) == boot
        else {
            throw CommandFailure("its node is not ready")
        }
    }
}
