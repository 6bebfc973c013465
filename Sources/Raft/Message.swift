// The Raft messages between peers. The transport may lose, repeat, delay and reorder them. A received message may be
// malformed, so `isWellFormed` is checked first. The shell is the caller that does the I/O.

/// A message between two peers. `term` is the sender's term. In a pre-vote request and its grant, it is the term in
/// which the candidate would campaign.
package struct Message: Hashable, Sendable {
    package var from: PeerID
    package var to: PeerID
    package var term: Term
    package var body: Body

    package init(from: PeerID, to: PeerID, term: Term, _ body: Body) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    package enum Body: Hashable, Sendable {
        /// "Would you vote for me?" Changes nothing at the receiver (Raft thesis §9.6).
        /// `last` is the last entry of the candidate's log, here and in `vote`.
        case preVote(last: EntryID)
        case preVoteResponse(granted: Bool)
        /// `isTransfer` means that the leader asked for this campaign, so the receiver may vote even if it has heard
        /// from that leader recently.
        case vote(last: EntryID, isTransfer: Bool)
        case voteResponse(granted: Bool)
        case append(Append)
        case appendResponse(AppendResponse)
        /// Keeps followers from campaigning. `commit` never exceeds the index that the receiver acknowledged. The
        /// response echoes `round`, which tells the leader which heartbeat was answered and so which reads are
        /// confirmed.
        case heartbeat(commit: LogIndex, round: UInt64)
        case heartbeatResponse(round: UInt64)
        /// Announces a new commit index between heartbeats. It has no response.
        case commit(LogIndex)
        /// A follower asks for a read index. Each request has a new `context`, which the response echoes.
        case readIndex(context: UInt64)
        case readIndexResponse(context: UInt64, index: LogIndex)
        /// Stands for a whole snapshot. The sending shell streams its state in chunks. When the receiving shell has all
        /// chunks, it passes this message to `step`. The metadata then describes the state that was really sent, which
        /// may be newer than the requested one.
        case installSnapshot(SnapshotMetadata)
        /// Tells the receiver to campaign at once, because the leader is transferring leadership to it.
        case timeoutNow
    }

    /// The AppendEntries request: the receiver appends `entries` after the entry `previous`.
    package struct Append: Hashable, Sendable {
        package var previous: EntryID
        package var entries: [Entry]
        package var commit: LogIndex
        package init(previous: EntryID, entries: [Entry], commit: LogIndex) {
            self.previous = previous
            self.entries = entries
            self.commit = commit
        }
    }

    /// The response to an append. On success, `index` is the last entry that the follower has durably stored. In a
    /// rejection, it is the index of the `previous` entry that did not match.
    package struct AppendResponse: Hashable, Sendable {
        package var index: LogIndex
        /// For a rejection: the last entry at which the logs can still agree, where the leader should try next.
        package var rejection: EntryID?
        /// The sender has lost log entries and is fetching them again, so its acknowledgements do not count yet.
        package var hasLostItsLog: Bool
        package init(index: LogIndex, rejection: EntryID? = nil, hasLostItsLog: Bool = false) {
            self.index = index
            self.rejection = rejection
            self.hasLostItsLog = hasLostItsLog
        }
    }
}

/// Describes a snapshot: the last entry that it covers, and the members at that entry.
package struct SnapshotMetadata: Hashable, Sendable {
    package var index: LogIndex
    package var term: Term
    package var configuration: Configuration
    package init(index: LogIndex, term: Term, configuration: Configuration) {
        self.index = index
        self.term = term
        self.configuration = configuration
    }
    package var id: EntryID { EntryID(index: index, term: term) }
}

extension Message {
    /// Whether this is a message that only leaders send.
    var isLeaderMessage: Bool {
        switch body {
        case .append, .heartbeat, .commit, .installSnapshot, .timeoutNow: true
        default: false
        }
    }

    /// False for a message that no correct peer sends: counters out of range, entries out of order, undecodable
    /// configurations.
    package var isWellFormed: Bool {
        guard term.rawValue <= counterMax else { return false }
        switch body {
        case .preVote(let last): return last.isWellFormed(in: term)
        case .vote(let last, _): return last.isWellFormed(in: term)
        case .append(let append): return append.isWellFormed(in: term)
        case .appendResponse(let response):
            return response.index.rawValue <= counterMax && (response.rejection?.index.rawValue ?? 0) <= counterMax
        case .heartbeat(let commit, _), .commit(let commit), .readIndexResponse(_, let commit):
            return commit.rawValue <= counterMax
        case .installSnapshot(let metadata):
            return metadata.id.isWellFormed(in: term) && metadata.index > .zero
                && !metadata.configuration.voters.isEmpty
        case .preVoteResponse, .voteResponse, .heartbeatResponse, .readIndex, .timeoutNow: return true
        }
    }
}

extension EntryID {
    func isWellFormed(in term: Term) -> Bool { index.rawValue <= counterMax && self.term <= term }
}

extension Message.Append {
    func isWellFormed(in term: Term) -> Bool {
        guard previous.isWellFormed(in: term), commit.rawValue <= counterMax else { return false }
        var last = previous
        for entry in entries {
            guard entry.index == last.index.next, entry.term >= last.term, entry.term <= term else { return false }
            if entry.kind == .configuration, Configuration(decoding: entry.data) == nil { return false }
            last = EntryID(index: entry.index, term: entry.term)
        }
        return last.index.rawValue <= counterMax
    }
}
