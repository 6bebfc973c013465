// The leader's background tasks ("duties"): advance log time, expire leases and idle sessions, compact history, and add
// the initial members to the member directory. Each proposal carries the leader's term, so that it has no effect once
// the leader is deposed.
import Raft

struct LeaderDuties: Sendable {
    /// The interval between two rounds of the tasks.
    static let periodMilliseconds: Int64 = 500
    /// The interval at which log time is recorded while leases exist, and at which the witness gets the member
    /// directory.
    static let timeMilliseconds: Int64 = 5000
    /// The term that this replica leads; nil while it does not.
    private var term: Term?
    /// The log time at the moment when this leader began.
    private var base: Int64 = 0
    /// The leader's own clock at that moment.
    private var baseNow: Int64
    var nextRound: Int64
    var nextCompaction: Int64
    var nextTime: Int64
    var nextDirectory: Int64
    var revisions = RevisionSamples()
    /// When watchers were last sent a progress notice.
    var toldProgress: Int64 = 0
    /// Whether some member's state has not been compared since it was read from disk.
    var isComparisonWanted = false

    init(now: Int64) {
        baseNow = now
        nextRound = now
        nextCompaction = now
        nextTime = now
        nextDirectory = now
    }

    /// Restarts log time from its last value when a term as leader begins. Call it before the leader timestamps an
    /// entry. The current partial millisecond is not counted, or many short terms would add up and expire leases early.
    mutating func leadershipChanged(leading term: Term?, logTime: Int64, now: Int64) {
        if term != nil, term != self.term {
            base = logTime
            baseNow = now + 1
            nextRound = now
            nextTime = now + Self.timeMilliseconds
            revisions = RevisionSamples()
        }
        self.term = term
    }

    /// The log time of an entry that is appended now.
    func stamp(_ logTime: Int64, now: Int64) -> Int64 { max(logTime, base &+ max(0, now - baseNow)) }
}

extension ReplicaCore {
    mutating func performDuties() {
        if now - duties.toldProgress >= 1000, !awaitsState {
            duties.toldProgress = now
            output.notices += hub.progress(state.revision)
        }
        guard raft.isLeader, case .leading? = reported, now >= duties.nextRound else { return }
        duties.nextRound = now + LeaderDuties.periodMilliseconds
        let stamp = duties.stamp(state.logTime, now: now)
        endLeases(stamp)
        endSessions(stamp)
        recordLogTime(stamp)
        compareStates()
        compactHistory()
        enterMembers()
        raiseVersion()
        if now >= duties.nextDirectory {
            duties.nextDirectory = now + LeaderDuties.timeMilliseconds
            tellWitness()
        }
    }

    private mutating func endLeases(_ stamp: Int64) {
        let ids = state.leases.expired(at: stamp)
        guard !ids.isEmpty, !isDutyPending({ if case .expireLeases = $0 { true } else { false } }) else { return }
        proposeDuty(.expireLeases(Array(ids.prefix(1024))))
    }

    private mutating func endSessions(_ stamp: Int64) {
        let idle = min(
            limits.sessionIdleMilliseconds, state.sessions.isFull ? limits.crowdedIdleMilliseconds : .max)
        let ids = state.sessions.expired(at: stamp, idle: idle)
        guard !ids.isEmpty, !isDutyPending({ if case .expireSessions = $0 { true } else { false } }) else { return }
        proposeDuty(.expireSessions(ids, idleMilliseconds: idle))
    }

    /// While leases exist, records log time in the log regularly, so that a new leader resumes close to this value.
    private mutating func recordLogTime(_ stamp: Int64) {
        guard now >= duties.nextTime else { return }
        duties.nextTime = now + LeaderDuties.timeMilliseconds
        if !state.leases.leases.isEmpty, stamp - state.logTime >= LeaderDuties.timeMilliseconds / 2 {
            proposeDuty(.tick)
        }
    }

    /// Proposes an entry after which all members report their state hashes. One such entry serves all requests for a
    /// comparison so far.
    private mutating func compareStates() {
        guard duties.isComparisonWanted, !isDutyPending({ if case .tick = $0 { true } else { false } }) else { return }
        duties.isComparisonWanted = false
        proposeDuty(.tick)
    }

    /// Proposes a compaction when the `CompactionPolicy` calls for one.
    private mutating func compactHistory() {
        guard now >= duties.nextCompaction else { return }
        duties.nextCompaction = now &+ limits.compaction.periodMilliseconds
        let target: Revision?
        switch limits.compaction {
        case .never: target = nil
        case .age(let age): target = duties.revisions.note(state.revision, now: now, age: age)
        case .revisions(let count): target = Revision(state.revision.rawValue &- max(0, count))
        }
        if let target, target > state.compactRevision { proposeDuty(.compact(target)) }
    }

    /// Adds an initial member to the directory once it has stored an entry. From then on it must not start with an
    /// empty disk (`tookPart`).
    private mutating func enterMembers() {
        let isPending = isDutyPending { if case .setMember = $0 { true } else { false } }
        guard !isPending else { return }
        for member in initialMembers where raft.configuration.contains(member.id) && state.members[member.id] == nil {
            if hasKept(member.id) { proposeDuty(.setMember(member)) }
        }
    }

    /// Whether the peer is known to have stored at least one entry.
    private func hasKept(_ peer: PeerID) -> Bool {
        peer == id || raft.followers.contains { $0.id == peer && $0.match > .zero }
    }

    /// Whether a member may have stored entries: a former member, or a voter in the directory. Founding members enter
    /// the directory after their first stored entry, and later members are promoted after theirs. Nil while the state
    /// with the directory has not been read.
    package func tookPart(_ peer: PeerID) -> Bool? {
        guard !awaitsState else { return nil }
        let configuration = raft.configuration
        return configuration.former.contains(peer) || configuration.isVoter(peer) && state.members[peer] != nil
    }
}
