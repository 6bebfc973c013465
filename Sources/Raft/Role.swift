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
    /// The first answer of a peer counts.
    mutating func record(_ granted: Bool, from peer: PeerID) {
        if answers[peer] == nil { answers[peer] = granted }
    }
}

struct LeaderState: Sendable {
    /// The first entry of this leader.
    let termStart: LogIndex
    /// All other members and the peers in `leaving`, ordered by ID.
    var progress: [Progress]
    var leaving: [Leaving] = []
    var heartbeatElapsed = 0
    var quorumElapsed = 0
    /// The ticks since this peer became leader, including those in which it was stopped.
    var elapsed = 0
    /// The read round whose confirmation will prove that this peer still leads; nil if that is not in doubt.
    var proof: UInt64?
    var transfer: Transfer?
    var uncommittedBytes: Int
    var reads = LeaderReads()
    /// A voter with data is out of reach: the witness's acknowledgements count.
    var isWitnessEngaged = false
    /// This leader asked a peer to campaign. The campaign may begin at any time, and it overrides promises.
    var hasAskedToCampaign = false

    func position(of peer: PeerID) -> Int? { progress.firstIndex { $0.id == peer } }
    func isLeaving(_ peer: PeerID) -> Bool { leaving.contains { $0.peer == peer } }
}

/// A removed peer. It still receives the log up to the entry that removed it.
struct Leaving: Sendable {
    var peer: PeerID
    var index: LogIndex
    /// Ticks since that entry was committed.
    var elapsed = 0
}

/// A hand-over in progress.
struct Transfer: Sendable {
    var target: PeerID
    var elapsed = 0
}

/// Reads that wait for a leader's confirmation. A round is one heartbeat with a fresh number; an answer to it proves
/// that this leader still led after the round began, so it serves every read that was taken before.
struct LeaderReads: Sendable {
    enum Origin: Sendable {
        case local(ReadID)
        case peer(PeerID, context: UInt64)
    }
    struct Pending: Sendable {
        var origin: Origin
        var index: LogIndex
        var round: UInt64
    }
    /// The reads that arrived before the leader committed an entry in its term, when the commit index was not known
    /// yet.
    var early: [Origin] = []
    var pending: [Pending] = []
    /// The last round that was begun.
    var round: UInt64 = 0
    var confirmed: UInt64 = 0
    /// Whether reads are waiting for a round that has not begun.
    var wantsRound = false
    /// How many of `pending` were taken before the last clock report.
    var told = 0
    /// When rounds that asked for a promise began, oldest first.
    var begun: [(round: UInt64, clock: Int64)] = []
    static let begunMax = 64
    var count: Int { early.count + pending.count }
}

/// Reads of a peer that does not lead.
struct ForwardedReads: Sendable {
    struct Batch: Sendable {
        var context: UInt64
        var ids: [ReadID]
    }
    var waiting: [ReadID] = []
    /// The batches that are not answered yet, in order of their contexts.
    var sent: [Batch] = []
    /// Ticks since the last request.
    var silentTicks = 0
    var asksAgain = false
    /// The context of the next request. It starts at random, so that answers to requests from before a restart match
    /// nothing.
    var nextContext: UInt64
    var count: Int { sent.reduce(waiting.count) { $0 + $1.ids.count } }
}
