// The leader's replication state for one follower. It sends one probe at a time until the logs are known to match, then
// pipelines entries within limits, and pauses while a snapshot is in flight.

/// One follower, as its leader sees it.
struct Progress: Sendable {
    enum State: Sendable, Equatable {
        /// The place where the logs agree is not known; one message per answer or heartbeat.
        case probe(isSent: Bool)
        /// Optimistic: `next` moves on as entries are sent.
        case replicate(Inflights)
        /// The shell streams a snapshot of at least `pending`.
        case snapshot(pending: LogIndex)
    }
    let id: PeerID
    /// The index up to which the peer has acknowledged entries as durable.
    var match = LogIndex.zero
    /// The first index that is sent next.
    var next: LogIndex
    var state = State.probe(isSent: false)
    /// Whether the peer is a witness, which stores no commands. Stays set while the peer is being removed.
    var isWitness = false
    /// Whether the peer was heard from since the last quorum check.
    var isActive: Bool
    /// The latest ReadIndex round that it answered.
    var round: UInt64 = 0
    /// The follower promised neither to campaign nor to vote for another peer before the leader's clock shows this.
    var promisedUntil = Int64.min
    /// The commit index that was last sent to this peer.
    var commitSent = LogIndex.zero
    /// Whether the peer's log was damaged, so that its acknowledgements do not count.
    var isAmnesiac = false
    /// The tick at which the leader last asked whether entries in flight had arrived.
    var askedTick: UInt64?
    /// The ticks since the peer was last heard from; counted only if the cluster has a witness.
    var silentTicks = 0
    /// `LeaderState.elapsed` when it was last heard from.
    var heardAt = 0
    /// The ticks in which the peer acknowledged nothing new although entries were outstanding.
    var waitingTicks = 0

    init(id: PeerID, next: LogIndex, isActive: Bool) {
        self.id = id
        self.next = next
        self.isActive = isActive
    }

    /// The index that counts for commits.
    var counted: LogIndex { isAmnesiac ? .zero : match }

    var isReplicating: Bool {
        if case .replicate = state { return true }
        return false
    }
}

extension Progress {
    mutating func probe(from index: LogIndex, isSent: Bool = false) {
        next = max(index, match.next)
        state = .probe(isSent: isSent)
    }

    /// Entries up to `index` are acknowledged.
    mutating func accept(_ index: LogIndex, base: LogIndex) {
        if index > match { waitingTicks = 0 }
        match = max(match, index)
        let hasAll = next <= match.next
        next = max(next, match.next)
        switch state {
        case .probe:
            // An index below the probed one answers an older message, for example the first of two snapshots.
            if hasAll { state = .replicate(Inflights()) }
        case .replicate(var inflights):
            state = .probe(isSent: true)
            inflights.free(through: index)
            state = .replicate(inflights)
        case .snapshot:
            if match >= base { state = .replicate(Inflights()) }
        }
    }

    /// Handles a rejected append: `index` did not match, and the logs can agree up to `hint`. A late answer changes
    /// nothing. After an answer with nothing new, the next probe waits for the next heartbeat.
    mutating func reject(_ index: LogIndex, hint: LogIndex, isAmnesiac: Bool, committed: LogIndex) {
        if isAmnesiac && hint < match { match = .zero }
        switch state {
        case .snapshot: return
        case .replicate:
            guard index > match else { return }
            probe(from: min(index, hint.next))
        case .probe:
            guard index == next.previous else { return }
            // The follower lost entries that it had acknowledged: they count no more. `match` keeps committed ones, so
            // that heartbeats name their index until the follower reports the loss (`isAmnesiac`).
            if index == match && hint < match { match = min(match, committed) }
            let last = next
            probe(from: min(index, hint.next), isSent: true)
            if next < last { state = .probe(isSent: false) }
        }
    }
}

/// The appends in flight to one follower, oldest first.
struct Inflights: Sendable, Equatable {
    private struct Flight: Sendable, Equatable {
        var last: LogIndex
        var bytes: Int
    }
    private var flights: [Flight] = []
    private var head = 0
    private(set) var bytes = 0

    var count: Int { flights.count - head }

    mutating func add(last: LogIndex, bytes: Int) {
        flights.append(Flight(last: last, bytes: bytes))
        self.bytes += bytes
    }

    mutating func free(through index: LogIndex) {
        while head < flights.count, flights[head].last <= index {
            bytes -= flights[head].bytes
            head += 1
        }
        if head == flights.count {
            flights.removeAll(keepingCapacity: true)
            head = 0
        } else if head > 64 {
            flights.removeFirst(head)
            head = 0
        }
    }

    func isFull(_ settings: RaftSettings) -> Bool {
        count >= settings.inflightMessagesMax || bytes >= settings.inflightBytesMax
    }
}
