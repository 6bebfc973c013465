// The errors of proposals, and a replica's status for metrics and `tern status`. These are plain values, copied out
// under a lock; the consensus logic never reads them.
import KVCore
import Raft

/// Why a proposal has no result.
package enum ProposeError: Error, Sendable, Hashable {
    /// Nothing was proposed, or certainly nothing will be committed: the caller may try again.
    case noLeader
    /// The proposal may or may not be applied, now or later.
    case unknownOutcome
    case tooLarge(bytes: Int)
    /// Too many requests wait, or history cannot be read now. Nothing was proposed.
    case overloaded
    /// The proposal was not executed, because the term given as its fence has ended.
    case fenced
    /// The state is at its size limit, or too many disks are nearly full.
    case noSpace
    case stopped
    /// Committed, but the state machine refused it.
    case refused(Refusal)
}

/// A member, as the replicated configuration and directory know it.
package struct ReplicaMember: Hashable, Sendable {
    package enum Role: String, Sendable { case voter, learner }
    package var id: PeerID
    package var name: String
    package var host: String
    package var port: Int
    package var role: Role
    package var isLeader: Bool
    /// The member's addresses for clients, as it reported them.
    package var clientURLs: [String]
    /// Whether the member was added as a permanent learner.
    package var staysLearner: Bool
    /// Whether the member is a witness, which votes but stores no keys.
    package var isWitness: Bool
    package init(
        id: PeerID, name: String, host: String, port: Int, role: Role, isLeader: Bool, clientURLs: [String] = [],
        staysLearner: Bool = false, isWitness: Bool = false
    ) {
        self.isWitness = isWitness
        self.clientURLs = clientURLs
        self.staysLearner = staysLearner
        self.id = id
        self.name = name
        self.host = host
        self.port = port
        self.role = role
        self.isLeader = isLeader
    }
}

/// One replica's view of itself and the cluster.
package struct ReplicaStatus: Sendable {
    package enum Role: String, Sendable { case follower, candidate, leader, learner }
    package var id: PeerID
    package var name: String
    package var role = Role.follower
    package var term = Term.zero
    package var leader: PeerID?
    package var leaderName: String?
    package var commitIndex = LogIndex.zero
    package var appliedIndex = LogIndex.zero
    package var revision = Revision(1)
    package var compactRevision = Revision.zero
    /// The time since which no leader has been known; nil while there is one.
    package var leaderlessSince: ContinuousClock.Instant?
    var service: ServiceRecord
    /// Why this member does not serve; nil while its reads are being confirmed.
    package var interruption: Interruption? { service.interruption }
    /// See `RaftCore.writeDelayTicks`.
    package var writeDelayMilliseconds: Int64 = 0
    /// See `RaftCore.sustainedSyncTicks`.
    package var syncSeconds: Double = 0
    /// Whether more than 1000 committed entries are not applied yet, or the state is quarantined or still being read.
    package var isBehind = false
    /// The members with a wrong state, as far as this member knows.
    package var stateTroubles = StateTroubles()
    /// Whether this replica's state differs from the majority's, so that the leader's state is being fetched.
    package var isQuarantined: Bool { stateTroubles.wrong.contains(id) }
    package var members: [ReplicaMember] = []
    /// Whether this replica is a member and has received the cluster's state, even an outdated one. Otherwise it has
    /// nothing to serve.
    package var hasJoined = false
    package var keyCount = 0
    package var stateBytes = 0
    /// The size above which writes that make the state grow are refused.
    package var stateBytesMax: Int = 0
    package var logBytes = 0
    /// This member votes and stores no keys.
    package let isWitness: Bool
    /// On the leader: whether the witness counts for commits in place of an unreachable voter with data.
    package var isWitnessCounting = false
    package var watchCount = 0
    /// Proposals of clients that wait for their outcome.
    package var pendingProposals = 0
    package var leaseCount = 0
    /// Whether writes that grow the state are refused, because it is at its limit or too many disks are nearly full.
    package var refusesGrowth = false
    /// This member's disk is nearly full.
    package var isDiskLow = false
    package var diskFreeBytes = 0
    /// The size of the file system; 0 until it has been measured.
    package var diskTotalBytes: Int = 0
    /// See `ReplicaCore.isHistoryShort`.
    package var isHistoryShort: Bool = false
    /// Why this member acknowledges nothing; nil while its files are whole.
    package var fileTrouble: StoreFileTrouble?
    /// The last loss after which the files were written again from memory.
    package var restoredFiles: (cause: StoreFileTrouble, at: ContinuousClock.Instant)?
    /// On the leader: the snapshots that it is sending.
    package var transfers: [TransferProgress] = []
    /// The format of new log entries, which every member understands.
    package var entryVersion = EntryFormat.oldest
    package var counters = ReplicaCounters()

    init(_ configuration: ReplicaConfiguration) {
        (id, name, isWitness) = (configuration.id, configuration.name, configuration.raft.isWitness)
        service = ServiceRecord(limits: configuration.limits, settings: configuration.raft, now: .now)
    }
}

/// Counts since the start of the process.
package struct ReplicaCounters: Hashable, Sendable {
    package var proposalsTotal: UInt64 = 0
    package var proposalsFailedTotal: UInt64 = 0
    /// The applied index; unlike the other counts, it does not start at 0 with the process.
    package var appliedTotal: UInt64 = 0
    package var changes = ChangeCounts()
    package var savesTotal: UInt64 = 0
    package var saveSecondsSum: Double = 0
    /// Changes of the leader that this replica noticed.
    package var leaderChangesTotal: UInt64 = 0
    package var readsFailedTotal: UInt64 = 0
    /// Reads that this leader answered by its lease; reads that came together count as one.
    package var readsByLeaseTotal: UInt64 = 0
    /// Rounds of the loop, with all that was applied in them, that took more than a tenth of a second.
    package var slowRoundsTotal: UInt64 = 0
    package var snapshotsReceivedTotal: UInt64 = 0
    package var messagesSentTotal: UInt64 = 0
    package var messagesReceivedTotal: UInt64 = 0
    /// Connections that this replica made to others.
    package var connectionsTotal: UInt64 = 0
    package init() {}
}
