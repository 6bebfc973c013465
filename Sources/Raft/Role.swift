// The Raft roles. Each case of `Role` holds the state that exists only in that role.

/// The role of a peer in its term.
enum Role: Sendable {
    case follower(FollowerState)
    /// Asks whether an election would succeed, without disturbing the leader.
    case preCandidate(Ballot)
    case candidate(Ballot)
    case leader(LeaderState)
}

struct FollowerState: Sendable {
    var leader: PeerID?
}

/// Answers to a campaign.
struct Ballot: Sendable {
    /// The leader asked for this campaign.
    var isTransfer = false
    private(set) var answers: [PeerID: Bool] = [:]
    /// On a pre-candidate whose campaign of this term has timed out: that campaign's answers. It can still be won.
    var lateVotes: [PeerID: Bool]?
    /// Records a peer's answer. Only its first answer counts.
    mutating func record(_ granted: Bool, from peer: PeerID) {
        if answers[peer] == nil { answers[peer] = granted }
    }
}

struct LeaderState: Sendable {
    /// The first entry of this leader, and the entry before it. Both may be compacted in the log.
    let opening: Entry
    let previous: EntryID
    /// The replication state of all other members and of the peers in `leaving`, ordered by ID.
    var progress: [Progress]
    var leaving: [LeavingPeer] = []
    /// The ticks since the last heartbeat.
    var heartbeatElapsed = 0
    /// The ticks since the last quorum check.
    var quorumElapsed = 0
    /// The ticks since this peer became leader, including those in which it was stopped.
    var elapsed = 0
    /// The read round whose confirmation will prove that this peer still leads; nil if that is not in doubt.
    var confirmationRound: UInt64?
    var transfer: Transfer?
    /// The size of the entries after the commit index, as the sum of `Entry.cost`.
    var uncommittedBytes: Int
    var reads = LeaderReads()
    /// Whether the acknowledgements of the witness (a voter that stores no commands) count, which they do while a voter
    /// with data is unreachable.
    var isWitnessEngaged = false
    /// Whether this leader has asked a peer to campaign. That campaign may begin at any time, and the followers vote in
    /// it despite their lease promises (see `RaftCore+Lease.swift`).
    var hasAskedToCampaign = false

    var termStart: LogIndex { opening.index }

    /// Whether the latest round is unconfirmed, and some followers have not been asked.
    var hasRoundToWiden: Bool { reads.confirmed < reads.round && progress.contains { $0.isLeftOutOfRound } }

    func position(of peer: PeerID) -> Int? { progress.firstIndex { $0.id == peer } }
    func isLeaving(_ peer: PeerID) -> Bool { leaving.contains { $0.peer == peer } }
}

/// A removed peer. It still receives the log up to the entry that removed it.
struct LeavingPeer: Sendable {
    var peer: PeerID
    var index: LogIndex
    /// The ticks since the entry at `index`, which removed the peer, was committed.
    var elapsed = 0
}

/// A leadership transfer in progress.
struct Transfer: Sendable {
    var target: PeerID
    /// The ticks since the transfer began.
    var elapsed = 0
}

/// The reads that wait until the leadership is confirmed. A round is a heartbeat with a new number. Responses from a
/// quorum prove that this peer still led after the round began, which confirms every read that arrived before.
struct LeaderReads: Sendable {
    enum Origin: Sendable {
        case local(ReadID)
        /// A follower's request. `context` identifies it, and the response echoes it.
        case peer(PeerID, context: UInt64)
    }
    /// A read that is answered with `index` once a quorum has answered `round`.
    struct Pending: Sendable {
        var origin: Origin
        var index: LogIndex
        var round: UInt64
    }
    /// The reads that arrived before the leader committed an entry in its term, when the commit index was not known
    /// yet.
    var beforeFirstCommit: [Origin] = []
    var pending: [Pending] = []
    /// The last round that was begun.
    var round: UInt64 = 0
    /// The last round that a quorum has answered.
    var confirmed: UInt64 = 0
    /// Whether reads are waiting for a round that has not begun.
    var needsNewRound = false
    /// The number of reads at the front of `pending` that arrived before the last clock report. A lease may serve
    /// these.
    var countAtLastClockReport = 0
    /// The start times of the rounds that asked for a lease promise, oldest first.
    var roundStarts: [(round: UInt64, clock: Int64)] = []
    static let roundStartsMax = 64
    var count: Int { beforeFirstCommit.count + pending.count }
}

/// The reads for which a follower asks its leader for a read index.
struct ForwardedReads: Sendable {
    /// The reads of one request. `context` is the number of the request, which the leader echoes.
    struct Batch: Sendable {
        var context: UInt64
        var ids: [ReadID]
        /// The commit index when the request was sent. No leader of the same history answers with less.
        var commit: LogIndex
    }
    /// The reads that were not sent to the leader yet.
    var waiting: [ReadID] = []
    /// The batches that are not answered yet, in order of their contexts.
    var sent: [Batch] = []
    /// Ticks since the last request.
    var silentTicks = 0
    /// Whether a request must be repeated because no response came.
    var needsRetry = false
    /// The context of the next request. It starts at random, so that answers to requests from before a restart match
    /// nothing.
    var nextContext: UInt64
    var count: Int { sent.reduce(waiting.count) { $0 + $1.ids.count } }
}
