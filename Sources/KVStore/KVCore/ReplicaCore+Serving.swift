// Decides whether a member serves: it does while its reads are being confirmed (decision 0070). The member times one
// ReadIndex at a time, and asks for one itself when no client does. The result never decides whether a read is safe.
import Raft

/// What keeps a member's reads from being confirmed.
package enum ReadObstacle: Hashable, Sendable {
    case noLeader
    /// The others may have elected another leader, and no majority has confirmed this member's since.
    case doubt
    /// The member hears a leader, but its ReadIndex gets no answer.
    case noAnswer
    /// The member's state is missing, wrong or far behind the leader's, as while it fetches a snapshot.
    case oldState
    /// The member's disk hangs or is far slower than the others' (decision 0039).
    case slowDisk
}

/// The timed ReadIndex, and what the earlier ones have shown.
struct ReadTimer: Sendable {
    struct Timed: Sendable {
        let id: ReadID
        /// The leader's answer; nil until it has arrived.
        var index: LogIndex?
        var ageMilliseconds: Int64 = 0
        /// The time since the read last made progress, or waited for this member's own disk or CPU.
        var stalledMilliseconds: Int64 = 0
    }

    var timed: Timed?
    var judgedAt: Int64?
    /// When the last timed read was confirmed; nil if the next one is due at once.
    var confirmedAt: Int64?
    var isProbeDue: Bool = false
    /// The time that the leader's recent answers took, at most `holdMilliseconds`.
    var answerMilliseconds: Int64 = 0
    /// Whether another leader was reported since the last answer.
    var isDoubted: Bool = false
    /// Why a read was overdue. Only a confirmed read clears it; a new leader does not.
    var overdue: ReadObstacle?
    var trailedAt: Int64?
}

extension ReplicaCore {
    /// A member without clients asks for a ReadIndex at this interval.
    private static var probeMilliseconds: Int64 { 1000 }
    /// A disk counts as slow for so long after it last trailed, which bridges the end of a slow sync.
    private static var trailingMilliseconds: Int64 { 1000 }

    /// Returns what keeps reads from being confirmed; nil if this member serves. Call it after `advance`, and after the
    /// outputs. A replica on which it is never called sends no ReadIndex of its own.
    package mutating func judgeReads() -> ReadObstacle? {
        guard !raft.settings.isWitness else { return readObstacle }
        // A stall of this process says nothing about the others, and their answer may already be waiting.
        let step = min(now - (reads.timer.judgedAt ?? now), 2 * milliseconds(raft.settings.heartbeatTicks))
        reads.timer.judgedAt = now
        if raft.isTrailing { reads.timer.trailedAt = now }
        ageTimedRead(by: step)
        timeLatestRead()
        reads.timer.isProbeDue = reads.timer.timed == nil && needsProbe
        return readObstacle
    }

    /// Reports the claim that other members have a newer leader. The claim may be false, so it only shortens the wait
    /// for the next answer.
    package mutating func doubtLeader() { reads.timer.isDoubted = true }

    var readObstacle: ReadObstacle? {
        if let trailedAt = reads.timer.trailedAt, now - trailedAt < Self.trailingMilliseconds { return .slowDisk }
        guard let leader = raft.leader else { return .noLeader }
        guard !raft.settings.isWitness else { return nil }
        if let overdue = reads.timer.overdue { return overdue }
        if lacksState || (snapshotReceiver?.peer == leader && reads.timer.timed?.index != nil) { return .oldState }
        return raft.mayBeDeposed || isDoubtUnanswered ? .doubt : nil
    }

    /// Whether waiting requests are likely to wait in vain. Those of a member with a slow disk may still end.
    var areRequestsStuck: Bool {
        guard readObstacle == .slowDisk else { return readObstacle != nil }
        return raft.leader == nil || reads.timer.overdue != nil
    }

    /// Starts to time the latest ReadIndex, unless one is being timed.
    mutating func timeLatestRead() {
        guard reads.timer.timed == nil, reads.requested[ReadID(reads.lastID)] != nil else { return }
        reads.timer.timed = ReadTimer.Timed(id: ReadID(reads.lastID))
    }

    mutating func noteAnswer(_ result: ReadResult) {
        guard let timed = reads.timer.timed, timed.id == result.id else { return }
        guard result.index != nil else { return (reads.timer.timed, reads.timer.confirmedAt) = (nil, nil) }
        reads.timer.answerMilliseconds = min(
            limits.holdMilliseconds, max(timed.ageMilliseconds, reads.timer.answerMilliseconds / 2))
        reads.timer.timed = ReadTimer.Timed(id: timed.id, index: result.index)
        reads.timer.isDoubted = false
    }

    private func milliseconds(_ ticks: Int) -> Int64 { Int64(ticks) * limits.tickMilliseconds }

    /// An acting leader needs no probe, because its heartbeats confirm it (`mayBeDeposed`).
    private var needsProbe: Bool {
        if reads.timer.overdue != nil || reads.timer.isDoubted { return true }
        if case .leading? = reportedRole { return false }
        return reads.timer.confirmedAt.map { now - $0 >= Self.probeMilliseconds } ?? true
    }

    private var isDoubtUnanswered: Bool {
        guard reads.timer.isDoubted, let timed = reads.timer.timed, timed.index == nil else { return false }
        return timed.ageMilliseconds > milliseconds(raft.settings.electionTicksMin) + 2 * reads.timer.answerMilliseconds
    }

    /// How long a read may stall. It grows on slow links and disks: a new leader answers only after its first commit.
    private var patienceMilliseconds: Int64 {
        limits.patienceMilliseconds + 2 * reads.timer.answerMilliseconds + 2
            * milliseconds(Int(raft.sustainedSyncTicks))
    }

    private mutating func ageTimedRead(by step: Int64) {
        guard var timed = reads.timer.timed else { return }
        if let index = timed.index, index <= state.appliedIndex, !lacksState {
            (reads.timer.timed, reads.timer.overdue, reads.timer.confirmedAt) = (nil, nil, now)
            return
        }
        timed.ageMilliseconds += step
        timed.stalledMilliseconds =
            timed.index.map { isWorking(towards: $0) } == true ? 0 : timed.stalledMilliseconds + step
        reads.timer.timed = timed
        if timed.stalledMilliseconds > patienceMilliseconds || timed.ageMilliseconds > limits.requestTimeoutMilliseconds
        {
            reads.timer.overdue = timed.index == nil ? .noAnswer : .oldState
        }
    }

    /// Whether this member has the entries up to `index`, and is saving or applying them.
    private func isWorking(towards index: LogIndex) -> Bool {
        raft.lastIndex >= index && installSaveID == nil && (raft.hasUnsaved || lag > 0)
    }
}

extension ReplicaLimits {
    /// How long reads may go unconfirmed before a member's clients should leave. It outlasts most elections.
    package var patienceMilliseconds: Int64 { holdMilliseconds / 2 }
}
