// Hosts that take part before their state is read, as the shell does it. The state comes at any later time, and any
// fault may happen meanwhile.

import KVCore
import KVDisk
import Raft

extension World {
    /// Checks a host's judgement of its own state.
    mutating func judge(_ state: Host.StartState, of position: Int) {
        let host = hosts[position]
        if let damage = state.damage, !host.disk.isStateRotten {
            fail("host \(host.id): takes its state for damaged, and it is not: \(damage)")
        }
        if host.disk.isStateCondemned {
            report.count(.condemnedStarts)
            if state.damage == nil { fail("host \(host.id): uses a state that it had marked as wrong") }
        }
        if state.isWrong { report.count(.wrongStarts) }
    }

    mutating func beginReading(_ position: Int) {
        let longest = isHealed ? min(plan.readingMax, 500_000) : plan.readingMax
        schedule(.stateRead(host: position, life: hosts[position].lives), after: 100, longest)
    }

    mutating func endReading(_ position: Int, _ life: Int) -> Int? {
        guard hosts[position].isReadingState, hosts[position].lives == life else { return nil }
        if isPaused(position, .stateRead(host: position, life: life)) { return nil }
        let isStruck = !isHealed && (chance(100) || hosts[position].crashPoint == .insideStart)
        if hosts[position].life?.raft.isLeader == true { report.count(.leadersWithoutState) }
        do throws(DiskError) {
            guard let state = try hosts[position].readState(isStruck: isStruck) else {
                report.count(.insideStart)
                crash(position, isPowerCut: chance(500), survivors: 0)
                return nil
            }
            report.count(.statesReadLate)
            if keepsTrace { note("\(hosts[position].id) has its state") }
            judge(state, of: position)
            if let life = hosts[position].life { checker.stateRead(position, life) }
        } catch { fail("host \(hosts[position].id) cannot read its state: \(error)") }
        drain(position)
        return position
    }
}

extension Checker {
    /// The state on its disk was applied in an earlier life.
    mutating func stateRead(_ position: Int, _ life: Host.Life) {
        seen[position].applied = life.core.state.appliedIndex
        seen[position].leases = life.core.state.leases.leases
    }
}
