// The leader's replication state for one follower. It sends one probe at a time until the logs are known to match, then
// pipelines entries within limits, and pauses while a snapshot is in flight.

/// One follower, as its leader sees it.
struct Progress: Sendable {
    enum State: Sendable, Equatable {
        /// The leader does not know where the logs match. It sends one append, then waits for its response or for a
        /// heartbeat response.
        case probe(isSent: Bool)
        /// The logs match. The leader advances `next` as it sends entries, without waiting for responses.
        case replicate(Inflights)
        /// A snapshot that covers at least the index `pending` is being sent.
        case snapshot(pending: LogIndex)
    }
    let id: PeerID
    /// The index up to which the peer has acknowledged entries as durable.
    var match = LogIndex.zero
    /// The index of the next entry to send.
    var next: LogIndex
    var state = State.probe(isSent: false)
    /// Whether the peer is a witness, which stores no commands. Stays set while the peer is being removed.
    var isWitness = false
    /// Whether the peer was heard from since the last quorum check.
    var isActive: Bool
    /// The number of the latest round of heartbeats that the peer has answered. Rounds confirm reads (ReadIndex).
    var round: UInt64 = 0
    /// Whether the peer was in the quorum that confirmed the last round. The next round for reads goes to such peers.
    var isInReadQuorum: Bool = false
    /// Whether the peer was left out of the latest round, and has been sent no heartbeat since.
    var isLeftOutOfRound: Bool = false
    /// The time on the leader's clock until which the follower has promised not to campaign or to vote for another
    /// peer. Used for lease reads.
    var promisedUntil = Int64.min
    /// The commit index that was last sent to this peer.
    var commitSent = LogIndex.zero
    /// Whether the peer's log was damaged, so that its acknowledgements do not count.
    var hasLostItsLog = false
    /// The peer's latest request for a recovery index.
    var recovery: RecoveryRequest?
    /// The tick at which a heartbeat response last made the leader probe this peer or send it an empty append.
    var lastProbeTick: UInt64?
    var largeProbe: LargeProbe?
    /// The ticks since the peer was last heard from; counted only if the cluster has a witness.
    var silentTicks = 0
    /// When the peer was last heard from, in ticks since the leader was elected (`LeaderState.elapsed`).
    var lastHeardAt = 0
    /// The ticks in which the peer acknowledged nothing new although entries were outstanding; counted only if the
    /// cluster has a witness.
    var stalledTicks = 0

    init(id: PeerID, next: LogIndex, isActive: Bool) {
        self.id = id
        self.next = next
        self.isActive = isActive
    }

    /// The index that counts toward the commit quorum: `match`, or zero while the peer's log is damaged.
    var matchForQuorum: LogIndex { hasLostItsLog ? .zero : match }

    var isReplicating: Bool {
        if case .replicate = state { return true }
        return false
    }
}

extension Progress {
    /// Switches to probing, starting at `index` but not before the first unacknowledged entry.
    mutating func probe(from index: LogIndex, isSent: Bool = false) {
        next = max(index, match.next)
        state = .probe(isSent: isSent)
        largeProbe?.isInFlight = false
    }

    /// Records that the peer has acknowledged the entries up to `index`. `base` is the leader's last compacted index.
    mutating func accept(_ index: LogIndex, base: LogIndex) {
        if index > match { stalledTicks = 0 }
        match = max(match, index)
        let hasAcknowledgedAllSent = next <= match.next
        let isBeforeProbe: Bool = next == match.next
        next = max(next, match.next)
        switch state {
        case .probe:
            // An index below the probed one answers an older message, for example the first of two snapshots.
            if hasAcknowledgedAllSent { beginReplicating(isBeforeProbe: isBeforeProbe) }
        case .replicate(var inflights):
            // The temporary state releases the enum's reference to `inflights`, so that the change copies no array.
            state = .probe(isSent: true)
            inflights.free(through: index)
            state = .replicate(inflights)
        case .snapshot:
            // The leader's log has all entries that the peer still lacks, so it need not wait for the snapshot.
            if match >= base { state = .replicate(Inflights()) }
        }
    }

    /// Ends probing. If the peer has acknowledged just the entries before a large probe, that probe counts as sent. If
    /// it has more, it may ignore the probe, as it does any append that begins below its commit index.
    private mutating func beginReplicating(isBeforeProbe: Bool) {
        var inflights = Inflights()
        if let sent = largeProbe, sent.isInFlight, isBeforeProbe {
            inflights.add(last: sent.last, bytes: sent.bytes)
            next = sent.last.next
        }
        state = .replicate(inflights)
        largeProbe?.isInFlight = false
    }

    /// Handles a rejected append: the entry at `index` did not match, and the logs may match up to `hint`. A stale
    /// rejection changes nothing. If the rejection gives no new information, the next probe waits for a heartbeat.
    /// `committed` is the leader's commit index.
    mutating func reject(_ index: LogIndex, hint: LogIndex, hasLostItsLog: Bool, committed: LogIndex) {
        // The peer reports that it lost entries, so its earlier acknowledgements are void.
        if hasLostItsLog && hint < match { match = .zero }
        switch state {
        case .snapshot: return
        case .replicate:
            guard index > match, largeProbe?.answersQuestion(byRejectionAt: index) != true else { return }
            probe(from: min(index, hint.next))
        case .probe:
            if largeProbe?.isLost(byRejectionAt: index) == true { return probe(from: min(next, hint.next)) }
            guard index == next.previous else { return }
            // The follower lost entries that it had acknowledged, so they no longer count. `match` still covers the
            // committed entries: heartbeats then carry their index until the follower notices and reports the loss.
            if index == match && hint < match { match = min(match, committed) }
            let last = next
            probe(from: min(index, hint.next), isSent: true)
            if next < last { state = .probe(isSent: false) }
        }
    }
}

/// The appends in flight to one follower, oldest first.
struct Inflights: Sendable, Equatable {
    private struct InflightAppend: Sendable, Equatable {
        var last: LogIndex
        var bytes: Int
    }
    private var appends: [InflightAppend] = []
    /// The position in `appends` of the oldest unacknowledged append.
    private var head = 0
    /// Acknowledged appends are removed from the array in batches, once there are more than this.
    private static let acknowledgedKeptMax = 64
    private(set) var bytes = 0

    var count: Int { appends.count - head }

    mutating func add(last: LogIndex, bytes: Int) {
        appends.append(InflightAppend(last: last, bytes: bytes))
        self.bytes += bytes
    }

    mutating func free(through index: LogIndex) {
        while head < appends.count, appends[head].last <= index {
            bytes -= appends[head].bytes
            head += 1
        }
        if head == appends.count {
            appends.removeAll(keepingCapacity: true)
            head = 0
        } else if head > Self.acknowledgedKeptMax {
            appends.removeFirst(head)
            head = 0
        }
    }

    func isFull(_ settings: RaftSettings) -> Bool {
        count >= settings.inflightMessagesMax || bytes >= settings.inflightBytesMax
    }
}
