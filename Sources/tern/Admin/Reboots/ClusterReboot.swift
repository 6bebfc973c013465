// `tern reboot`: drains one machine after the other, stops the pods that stay, reboots and uncordons it, in the
// cluster's turn. The command's own machine is last, and `tern-reboot-finish.service` ends the turn when that machine
// is back.
import API
import APIClient
import Health
import Machine
import Operations
import Polling
import Program
import System
import Turns

package struct ClusterReboot {
    /// While this file exists, the turn waits for this machine to boot.
    static let marker: String = "/var/lib/tern/rebooting"

    let machines: ClusterMachines
    let seconds: Int
    var client: RESTClient { machines.connection.client }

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
            let all = try await machines.wholeMachines()
            return try names.isEmpty
                ? all.map(\.name)
                : names.map { name in
                    if let machine = all.first(where: { $0.isNamed(name) }) { return machine.name }
                    let known = all.map(\.name).sorted().joined(separator: ", ")
                    throw CommandFailure("the cluster has no machine '\(name)'; it has \(known)")
                }
        }
        var wish = RebootRecord(waiting: chosen, isOnlyIfRequired: ifRequired)
        var leftOut: [String] = []
        if consent != .given {
            let plan = try await plan(wish)
            if plan.due.isEmpty, consent != .dryRun { return try report(count: 0, leftOut: plan.leftOut) }
            try consent.obtain(try await effect(on: plan.due))
            // The consent is for these machines, whatever becomes due later.
            (wish.waiting, leftOut) = (plan.due.map(\.name), plan.leftOut)
        }
        try await Wait(seconds: waitSeconds, every: .seconds(5)).showing("the maintenance lock is free").insist(
            while: Self.isHeld
        ) {
            try await carryOut(wish, leftOut: leftOut) { _ in false }
        }
    }

    /// Finishes the reboots of this turn.
    func resume(_ turn: Turn) async throws {
        let earlier = RebootRecord(turn.record)
        let wish = RebootRecord(waiting: earlier.waiting, isOnlyIfRequired: earlier.isOnlyIfRequired)
        try await carryOut(wish, leftOut: []) { $0.id == turn.id }
    }

    private static func isHeld(_ error: any Error) -> Bool {
        if case .held? = error as? TurnRequest.Refusal { true } else { false }
    }

    private func effect(on due: [WholeMachine]) async throws -> String {
        guard !due.isEmpty else { return "No machine would reboot." }
        let names = due.map(\.name).joined(separator: ", ")
        var lines = ["This drains and reboots, one at a time: \(names). Evicted pods lose their emptyDir volumes."]
        for node in try await machines.nodes() where due.contains(where: { $0.names.node == node.name }) {
            lines += try await NodeDrain(node, client).anchoredPods().map { pod, anchor in
                "The pod \(pod.namespace)/\(pod.name) \(anchor.explanation), so it pauses on \(node.name)."
            }
        }
        return lines.joined(separator: "\n")
    }

    private func carryOut(_ wish: RebootRecord, leftOut: [String], replacing replaces: (Turn) -> Bool) async throws {
        let outcome = try await machines.holdTurn(
            .reboot, reason: "tern reboot", record: wish.wishEntries, replacing: replaces
        ) { rollout in
            var reboots = RebootSteps(cluster: self, rollout: rollout, record: wish)
            if let turn = rollout.inherited { try await reboots.inherit(RebootRecord(turn.record)) }
            do { try await rollout.run(&reboots) } catch is RebootSteps.OwnReboot {
                printLine(
                    "This machine reboots now. It releases the maintenance lock when it is back; "
                        + "'tern turn' shows that.")
            }
            return reboots
        }
        try report(count: outcome.count, leftOut: leftOut + outcome.leftOut)
    }

    private func report(count: Int, leftOut: [String]) throws {
        if count == 0, leftOut.isEmpty { printLine("No machine is left to reboot.") }
        guard leftOut.isEmpty else {
            throw CommandFailure("these were left out:\(leftOut.map { "\n  \($0)" }.joined())")
        }
    }

    /// The machines that are due, in their order, and those that cannot be rebooted, with the reason.
    func plan(_ record: RebootRecord) async throws -> (due: [WholeMachine], leftOut: [String]) {
        var (due, own, leftOut): ([MemberVersion], [MemberVersion], [String]) = ([], [], [])
        let all = try await Wait(seconds: 30).insist { try await machines.wholeMachines() }
        let waiting = Set(record.waiting)
        for machine in all
        where machine.services.contains(where: { waiting.contains($0.name.lowercased()) })
            || waiting.contains(machine.name)
        {
            let member = machine.member
            let facts: JSON?
            do { facts = member.isSilent ? .none : try await rebootFacts(of: member) } catch {
                leftOut.append("\(member.name) does not answer: \(error)")
                continue
            }
            guard let facts else {
                leftOut.append(member.name + (member.isSilent ? " is off" : " does not run as the package's service"))
                continue
            }
            guard !record.isOnlyIfRequired || facts["isRequired"] == true else { continue }
            if try facts["boot"]?.string == RebootSwitch.bootID() { own.append(member) } else { due.append(member) }
        }
        let byMember = Dictionary(all.map { ($0.member, $0) }) { first, _ in first }
        return ((due.inRestartOrder() + own).compactMap { byMember[$0] }, leftOut)
    }

    func rebootFacts(of member: MemberVersion) async throws -> JSON? {
        try await Wait(seconds: 10).insist { try await machines.facts(of: member)?["reboot"] }
    }
}
