// Lease reads (Raft thesis §6.4.1), which are off by default. With each heartbeat the leader asks its followers for a
// promise not to campaign or to vote for another peer for `electionTicksMin` ticks. While the promises of a quorum
// hold, no other leader can be elected, so the leader can serve reads without asking anyone. The lease starts when the
// leader sends the heartbeat. It is shorter than the promises, to allow for clock drift (`leaseDriftPercent`) and for a
// follower that counts its promise down too early (`leaseMarginTicks`).
//
// Times are in the units of `update(clock:)`, which the shell (the caller that does the I/O) reports.
//
// Invariants:
// - A later term, a lost pre-vote or a restart does not end a promise.
// - A leader that has asked a peer to campaign relies on no promise for the rest of its term.
// - A lease serves a read only if the shell reported its clock after the read arrived, so that a pause is noticed.
// - Safety depends on the reported clock alone, not on ticks.

/// The bit layout of `round` in heartbeats and their responses. The low 46 bits hold the round's number. The next 16
/// bits hold the length of the requested promise in clock units, or 0 if none is requested. A follower sets the top bit
/// to give the promise. A peer without lease support echoes the value, and so gives no promise.
package enum ReadRound {
    private static let numberBits: UInt64 = 46
    private static let promiseBit: UInt64 = 1 << 63
    static let lengthMax = 0xffff
    package static func number(_ round: UInt64) -> UInt64 { round & ((1 << numberBits) - 1) }
    package static func length(_ round: UInt64) -> Int64 { Int64((round >> numberBits) & UInt64(lengthMax)) }
    package static func isPromise(_ round: UInt64) -> Bool { round & promiseBit != 0 }
    package static func grantingPromise(_ round: UInt64) -> UInt64 { round | promiseBit }
    package static func requestingPromise(_ number: UInt64, length: Int64) -> UInt64 {
        number | (UInt64(max(0, length)) << numberBits)
    }
}

/// Counters of lease events, for status reports and the simulator.
package struct LeaseCounters: Hashable, Sendable {
    /// The reads that were answered without a round of heartbeats.
    package var reads: UInt64 = 0
    /// Leases that still held when the leader asked a peer to campaign.
    package var endedByTransfer: UInt64 = 0
    /// Votes and pre-votes that were refused only because of a promise.
    package var refusals: UInt64 = 0
    /// The number of times that a leader discarded its promises because its clock went backwards.
    package var endedByClock: UInt64 = 0
}

extension RaftSettings {
    /// The length of a follower's promise.
    var promiseUnits: Int64 { Int64(electionTicksMin) * Int64(tickUnits) }

    /// The length of the lease: the part of a promise on which the leader relies.
    var leaseUnits: Int64 {
        Int64(electionTicksMin - leaseMarginTicks) * Int64(tickUnits) * Int64(100 - leaseDriftPercent) / 100
    }

    /// The most that one clock report takes off a follower's promise.
    var marginUnits: Int64 { Int64(leaseMarginTicks) * Int64(tickUnits) }

    /// Whether the lease settings are consistent: heartbeats must renew a lease before it ends, and the connection-loss
    /// hint, which would break promises, must be off.
    var hasValidLeaseSettings: Bool {
        guard leaseReads else { return true }
        return !usesConnectionLossHint && (1...1000).contains(tickUnits)
            && (1...ReadRound.lengthMax / tickUnits).contains(electionTicksMin)
            && (1..<electionTicksMin).contains(leaseMarginTicks) && (0..<100).contains(leaseDriftPercent)
            && leaseUnits > Int64(heartbeatTicks) * Int64(tickUnits)
    }
}

extension RaftCore {
    /// Reports the shell's clock, which has `tickUnits` units per tick and keeps running while the process is stopped
    /// or the machine sleeps. Call it before each `step` and after `readIndex`: a lease serves only the reads that
    /// arrived before the last report.
    package mutating func update(clock now: Int64) {
        guard settings.leaseReads || promiseUnitsLeft > 0 else { return }
        if isLeader { leaderState.reads.countAtLastClockReport = leaderState.reads.pending.count }
        // The first report has nothing to compare with, and an unchanged clock takes nothing off the promise.
        guard let last = clock, now != last else { return clock = now }
        clock = now
        guard now > last else { return forgetPromises() }
        let (passed, didOverflow) = now.subtractingReportingOverflow(last)
        // At most `marginUnits` count, so that a jump of the clock cannot end the promise too early.
        promiseUnitsLeft -= min(promiseUnitsLeft, settings.marginUnits, didOverflow ? .max : passed)
    }

    /// Discards the followers' promises after the clock went backwards, because their end times are no longer known.
    private mutating func forgetPromises() {
        guard isLeader else { return }
        leaseCounters.endedByClock += 1
        leaderState.reads.roundStarts = []
        for position in leaderState.progress.indices { leaderState.progress[position].promisedUntil = .min }
    }

    /// The time on the leader's clock before which no other peer can be elected; nil if this peer cannot have a lease.
    /// Only promises from the current configuration count, and a joint phase needs both quorums.
    package var leaseEnd: Int64? {
        // `termStart` is the leader's first entry. The commit index may be out of date until that is committed.
        guard settings.leaseReads, case .leader(let state) = role, !state.hasAskedToCampaign,
            commitIndex >= state.termStart
        else { return nil }
        return configuration.quorumValue { peer in
            peer == id ? .max : state.position(of: peer).map { state.progress[$0].promisedUntil } ?? .min
        }
    }

    /// True while reads need no round of heartbeats.
    package var hasLease: Bool {
        guard let clock, let leaseEnd else { return false }
        return clock < leaseEnd
    }

    /// Whether this peer may vote, because no lease promise binds it. If one does, the refusal is counted.
    mutating func leaseAllowsVoting() -> Bool {
        if promiseUnitsLeft > 0 { leaseCounters.refusals += 1 }
        return promiseUnitsLeft == 0
    }

    /// Gives the requested promise if possible, and returns the `round` for the heartbeat response. A promise longer
    /// than `promiseUnits` is refused, because a restarted peer waits only that long.
    mutating func givePromise(_ round: UInt64) -> UInt64 {
        let length = ReadRound.length(round)
        guard settings.leaseReads, clock != nil, length > 0, length <= settings.promiseUnits else {
            // Echo the round with the promise bit cleared.
            return round & ~ReadRound.grantingPromise(0)
        }
        // One unit more, because the clock is reported in whole units.
        promiseUnitsLeft = max(promiseUnitsLeft, length + 1)
        return ReadRound.grantingPromise(round)
    }

    /// Returns the `round` for the next heartbeat. With leases each heartbeat gets a new number and asks for a promise,
    /// so it also serves as a read round.
    mutating func nextHeartbeatRound() -> UInt64 {
        guard settings.leaseReads else { return leaderState.reads.round }
        leaderState.reads.round += 1
        leaderState.reads.needsNewRound = false
        let round = leaderState.reads.round
        guard let clock, !leaderState.hasAskedToCampaign else { return round }
        let oldest = clock &- settings.leaseUnits
        leaderState.reads.roundStarts.removeAll { $0.clock <= oldest }
        if leaderState.reads.roundStarts.count >= LeaderReads.roundStartsMax {
            leaderState.reads.roundStarts.removeFirst()
        }
        leaderState.reads.roundStarts.append((round, clock))
        return ReadRound.requestingPromise(round, length: settings.promiseUnits)
    }

    /// On the leader: extends the promise of the follower at `position`, if its heartbeat response gave one.
    mutating func recordPromise(_ response: UInt64, at position: Int) {
        let round = ReadRound.number(response)
        guard settings.leaseReads, ReadRound.isPromise(response), ReadRound.length(response) == settings.promiseUnits,
            let roundStart = leaderState.reads.roundStarts.first(where: { $0.round == round })?.clock
        else { return }
        let until = roundStart &+ settings.leaseUnits
        leaderState.progress[position].promisedUntil = max(leaderState.progress[position].promisedUntil, until)
    }

    /// Answers the reads that arrived before the last clock report, if the lease holds.
    mutating func serveLeaseReads() {
        guard settings.leaseReads, leaderState.reads.countAtLastClockReport > 0, hasLease else { return }
        let served = Array(leaderState.reads.pending.prefix(leaderState.reads.countAtLastClockReport))
        leaderState.reads.pending.removeFirst(served.count)
        leaderState.reads.countAtLastClockReport = 0
        leaderState.reads.needsNewRound = leaderState.reads.pending.contains { $0.round > leaderState.reads.round }
        leaseCounters.reads += UInt64(served.count)
        for read in served { answer(read.origin, index: read.index) }
    }
}
