// The third phase: one machine is absent, and the rest must serve without it. Like any crash, its end may damage as
// many logs as a quorum can do without. With a witness, a machine with data is lost: the others, the witness among
// them, must have every acknowledged write. Then the machine that is left with the witness loses its power, and must
// recover by itself. At last the lost machine returns.

import KVCore
import Raft

extension World {
    mutating func runLoss() {
        guard report.violation == nil, plan.settings.electionTicksMin > 2 * plan.settings.heartbeatTicks else {
            // Elections that are faster than the network are not the subject here.
            return
        }
        let witness = leader.flatMap { hosts[$0].life?.raft.configuration.witness }
        if witness == nil { runAbsence() } else { runLossOfData() }
    }

    /// Finds features that only work while all members are there.
    private mutating func runAbsence() {
        guard let raft = leader.flatMap({ hosts[$0].life?.raft }), !raft.configuration.isJoint,
            raft.configurationIndex <= raft.commitIndex, raft.configuration.voters.count >= 3
        else { return }
        let voters = raft.configuration.voters.map { position(of: $0) }
        guard let victim = chance(500) ? leader : voters.randomElement(using: &random) else { return }
        if chance(500) {
            keepBusy()
            run(until: now + between(5_000, 60_000))
        }
        if keepsTrace { note("\(hosts[victim].id) is absent") }
        report.count(.machinesAbsent)
        gone = victim
        crash(victim, isPowerCut: chance(500))
        recoverClients("without one voter")
        returnGone()
    }

    private mutating func runLossOfData() {
        // All members answer, so the witness stops counting.
        run(until: now + 300_000)
        guard report.violation == nil, let members = settledMembers, let leader = leader else { return }
        let data = members.dataVoters.map { position(of: $0) }
        keepBusy()
        run(until: now + between(5_000, 60_000))
        lose(chance(700) ? leader : data.randomElement(using: &random) ?? leader, data)
        recoverClients("without one machine with data")
        if data.count == Configuration.dataVotersMin { losePowerAlone() }
        returnGone()
    }

    /// The configuration of a cluster with a witness and without a change in progress.
    private var settledMembers: Configuration? {
        guard let raft = leader.flatMap({ hosts[$0].life?.raft }), let witness = raft.configuration.witness,
            raft.configuration.isVoter(witness), !raft.configuration.isJoint,
            raft.configurationIndex <= raft.commitIndex
        else { return nil }
        return raft.configuration
    }

    /// The victim's last work reaches no other member with data; but only briefly, so that the witness does not begin
    /// to count.
    private mutating func lose(_ victim: Int, _ data: [Int]) {
        let ticks = min(plan.settings.electionTicksMin, plan.settings.saveStallTicks) / 3
        for other in data where other != victim {
            network.cut(from: victim, to: other)
            network.cut(from: other, to: victim)
        }
        run(until: now + between(500, UInt64(ticks) * Simulation.tickMicroseconds))
        if keepsTrace { note("\(hosts[victim].id) is gone") }
        report.count(.machinesGone)
        gone = victim
        crash(victim, isPowerCut: chance(500))
        network.mendAll()
    }

    /// Unsaved entries are lost; the witness must not have them.
    private mutating func losePowerAlone() {
        guard report.violation == nil, let leader = leader else { return }
        keepBusy()
        run(until: now + between(5_000, 60_000))
        crash(leader, isPowerCut: true, survivors: 0, restartMax: 400_000)
        recoverClients("after the last machine with data lost its power")
    }

    /// The absent machine may be a candidate that holds a vote which this voter has forgotten (docs/decisions/0052).
    /// So the voter must catch up, but must not count before that machine is back.
    func mustAwaitAbsent(_ host: Host) -> Bool {
        markless.contains(host.id) && leader.flatMap { hosts[$0].life?.raft.configuration.isVoter(host.id) } == true
    }

    private mutating func returnGone() {
        guard report.violation == nil, let position = gone else { return }
        for host in hosts where mustAwaitAbsent(host) {
            guard host.life?.raft.mayHaveLostItsDisk == true else {
                return fail("host \(host.id): counts again, though \(hosts[position].id) has not confirmed the leader")
            }
            if keepsTrace { note("\(host.id) has waited for the absent voter") }
        }
        (gone, markless) = (nil, [])
        if mayBoot(position) { boot(position) }
        recoverClients("with all machines again")
    }

}
