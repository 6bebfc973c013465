// The leader's background tasks: advance log time, expire leases and idle sessions, compact history, and add
// the initial members to the member directory. Each proposal carries the leader's term, so that it has no effect once
// the leader is deposed.
import Raft

/// The schedule of the tasks, and the leader's source of log time (the store's replicated clock).
struct LeaderTasks: Sendable {
    /// The interval between two rounds of the tasks.
    static let periodMilliseconds: Int64 = 500
    /// The interval at which log time is recorded while leases exist, and at which the witness gets the member
    /// directory.
    static let logTimeIntervalMilliseconds: Int64 = 5000
    /// The interval between progress notices to watchers.
    static let progressIntervalMilliseconds: Int64 = 1000
    /// The maximum number of leases that one command expires.
    static let leasesPerExpiryMax = 1024
    /// The term that this replica leads; nil while it does not.
    private(set) var term: Term?
    /// The log time at the moment when this leader began.
    private var logTimeAtTermStart: Int64 = 0
    /// The leader's own clock at that moment.
    private var clockAtTermStart: Int64
    // The times at which the tasks are next due.
    var nextRound: Int64
    var nextCompaction: Int64
    var nextLogTimeEntry: Int64
    var nextDirectory: Int64
    /// The revisions that were current at earlier times, for compaction by age.
    var revisions = RevisionSamples()
    /// The revision up to which the policy allows history to be removed, until this member has proposed that.
    var compactionTarget: Revision?
    /// When watchers were last sent a progress notice.
    var progressSentAt: Int64 = 0
    /// Whether some member's state has not been compared since it was read from disk.
    var needsStateComparison = false

    init(now: Int64) {
        clockAtTermStart = now
        nextRound = now
        nextCompaction = now
        nextLogTimeEntry = now
        nextDirectory = now
    }

    /// Restarts log time from its last value when a term as leader begins. Call it before the leader timestamps an
    /// entry. The current partial millisecond is not counted, or many short terms would add up and expire leases early.
    mutating func leadershipChanged(leading term: Term?, logTime: Int64, now: Int64) {
        if term != nil, term != self.term {
            logTimeAtTermStart = logTime
            clockAtTermStart = now + 1
            nextRound = now
            nextLogTimeEntry = now + Self.logTimeIntervalMilliseconds
        }
        self.term = term
    }

    /// The log time of an entry that is appended now. `logTime` is that of the applied state, and a lower bound.
    func currentLogTime(_ logTime: Int64, now: Int64) -> Int64 {
        max(logTime, logTimeAtTermStart &+ max(0, now - clockAtTermStart))
    }
}

extension ReplicaCore {
    /// Starts or stops counting log time if leadership has changed. A new leader counts on from the latest time in its
    /// log. The applied state may be hours behind that, and log time would stand still until the count had caught up.
    mutating func updateLogTimeSource() {
        let term = raft.isLeader ? raft.term : nil
        guard term != leaderTasks.term else { return }
        var latest = state.logTime
        if raft.isLeader {
            raft.forEachEntry(after: state.appliedIndex) { latest = max(latest, DecodedEntry.logTime(of: $0) ?? 0) }
        }
        leaderTasks.leadershipChanged(leading: term, logTime: latest, now: now)
    }

    /// Runs the tasks that are due; called on each tick. A follower only sends progress notices to its watchers and
    /// samples its revision.
    mutating func runLeaderTasks() {
        if now - leaderTasks.progressSentAt >= LeaderTasks.progressIntervalMilliseconds, !isLoadingState {
            leaderTasks.progressSentAt = now
            output.notices += watchHub.progress(state.revision)
        }
        if !isLoadingState { updateCompactionTarget() }
        // `reportedRole` is `.leading` only once this leader has applied all entries of earlier leaders.
        guard raft.isLeader, case .leading? = reportedRole, now >= leaderTasks.nextRound else { return }
        leaderTasks.nextRound = now + LeaderTasks.periodMilliseconds
        let currentLogTime = leaderTasks.currentLogTime(state.logTime, now: now)
        expireLeases(currentLogTime)
        expireIdleSessions(currentLogTime)
        recordLogTime(currentLogTime)
        proposeStateComparison()
        compactHistory()
        registerInitialMembers()
        // Proposes a newer entry format version if all members support it.
        raiseVersion()
        if now >= leaderTasks.nextDirectory {
            leaderTasks.nextDirectory = now + LeaderTasks.logTimeIntervalMilliseconds
            // A witness stores no commands, so it cannot learn the members' addresses from the log.
            sendDirectoryToWitness()
        }
    }

    private mutating func expireLeases(_ currentLogTime: Int64) {
        let ids = state.leases.expired(at: currentLogTime)
        guard !ids.isEmpty, !isLeaderTaskPending({ if case .expireLeases = $0 { true } else { false } }) else { return }
        proposeLeaderTask(.expireLeases(Array(ids.prefix(LeaderTasks.leasesPerExpiryMax))))
    }

    private mutating func expireIdleSessions(_ currentLogTime: Int64) {
        let idle = min(
            limits.sessionIdleMilliseconds, state.sessions.isFull ? limits.sessionIdleWhenFullMilliseconds : .max)
        let ids = state.sessions.expired(at: currentLogTime, idle: idle)
        guard !ids.isEmpty, !isLeaderTaskPending({ if case .expireSessions = $0 { true } else { false } }) else {
            return
        }
        proposeLeaderTask(.expireSessions(ids, idleMilliseconds: idle))
    }

    /// While leases exist, regularly proposes `.tick`, a command that only records log time, so that a new leader
    /// resumes close to this value. Leases with more than ten minutes left can do with a tick a minute, which spares
    /// the disks of an idle cluster with Events.
    private mutating func recordLogTime(_ currentLogTime: Int64) {
        guard now >= leaderTasks.nextLogTimeEntry else { return }
        leaderTasks.nextLogTimeEntry = now + LeaderTasks.logTimeIntervalMilliseconds
        let unrecorded: Int64 = currentLogTime - state.logTime
        guard !state.leases.leases.isEmpty, unrecorded >= LeaderTasks.logTimeIntervalMilliseconds / 2 else { return }
        if unrecorded >= 60_000
            || state.leases.leases.values.contains(where: { $0.deadline - currentLogTime < 600_000 })
        {
            proposeLeaderTask(.tick)
        }
    }

    /// Proposes an entry after which all members report their state hashes. One such entry serves all requests for a
    /// comparison so far.
    private mutating func proposeStateComparison() {
        guard leaderTasks.needsStateComparison, !isLeaderTaskPending({ if case .tick = $0 { true } else { false } })
        else { return }
        leaderTasks.needsStateComparison = false
        proposeLeaderTask(.tick)
    }

    /// Applies the `CompactionPolicy`. Followers do this too: otherwise each new leader would wait for a whole period,
    /// and a cluster whose leader changes more often would never compact.
    private mutating func updateCompactionTarget() {
        guard now >= leaderTasks.nextCompaction else { return }
        leaderTasks.nextCompaction = now &+ limits.compaction.periodMilliseconds
        let target: Revision?
        switch limits.compaction {
        case .never: target = nil
        case .age(let age): target = leaderTasks.revisions.record(state.revision, now: now, age: age)
        case .revisions(let count): target = Revision(state.revision.rawValue &- max(0, count))
        }
        if let target { leaderTasks.compactionTarget = target }
    }

    private mutating func compactHistory() {
        guard let target = leaderTasks.compactionTarget else { return }
        leaderTasks.compactionTarget = nil
        if target > state.compactRevision { proposeLeaderTask(.compact(target)) }
    }

    /// Adds an initial member to the directory once it has stored an entry. From then on it must not start with an
    /// empty disk (`tookPart`).
    private mutating func registerInitialMembers() {
        let isPending = isLeaderTaskPending { if case .setMember = $0 { true } else { false } }
        guard !isPending else { return }
        for member in initialMembers where raft.configuration.contains(member.id) && state.members[member.id] == nil {
            if hasStoredEntry(member.id) { proposeLeaderTask(.setMember(member)) }
        }
    }

    /// Whether the peer is known to have stored at least one entry.
    private func hasStoredEntry(_ peer: PeerID) -> Bool {
        peer == id || raft.followers.contains { $0.id == peer && $0.match > .zero }
    }

    /// Whether a member may have stored entries: a former member, or a voter in the directory. Founding members enter
    /// the directory after their first stored entry, and later members are promoted after theirs. Nil while the state
    /// with the directory has not been read.
    package func tookPart(_ peer: PeerID) -> Bool? {
        guard !isLoadingState else { return nil }
        let configuration = raft.configuration
        return configuration.former.contains(peer) || (configuration.isVoter(peer) && state.members[peer] != nil)
    }
}
