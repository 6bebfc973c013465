// Decides how much of the Raft log to keep: entries that are not yet durable in the state database, a tail for lagging
// followers, and the entries after a snapshot that was sent to a follower. Without the last, a follower of a busy
// leader would need one snapshot after another. All three are limited, so that a dead follower cannot fill the leader's
// memory.
import Raft

/// Keeps the log from being compacted beyond `index`, for a follower that is receiving or has received a snapshot.
struct LogHold: Sendable {
    let peer: PeerID
    /// The index up to which the follower has the log, or will have it after the snapshot.
    var index: LogIndex
    /// When the hold expires; nil while the snapshot is being sent.
    var until: Int64?
}

extension ReplicaCore {
    /// How long a hold lasts while the follower acknowledges nothing new, as it does while it installs the snapshot.
    static var holdMillisecondsMax: Int64 { 30_000 }

    /// Reports that the state database is synced up to this index. The log is then compacted, except for a tail for
    /// lagging followers.
    package mutating func stateDurable(at index: LogIndex) {
        raft.snapshotSaved(at: index)
        let isLarge = raft.logBytes > limits.largeLogBytes || diskRoom.isTight
        let longTail = LogIndex(index.rawValue - min(index.rawValue, limits.logTailEntries))
        let tail = applyLogHolds(isLarge ? shortTail(endingAt: index) : longTail)
        // Compact in batches: a log that is not large waits until a whole tail length can be dropped.
        guard isLarge || tail.distance(after: raft.compactIndex) >= limits.logTailEntries else { return }
        let before = raft.compactIndex, lineage = raft.compactedLineage
        let after = raft.compact(to: tail)
        if after > before { output.compactLog = after }
        if raft.compactedLineage != lineage { output.lineage = raft.compactedLineage }
    }

    /// Returns `tail`, lowered to the oldest index that a hold protects. Also updates the holds and drops expired ones.
    private mutating func applyLogHolds(_ tail: LogIndex) -> LogIndex {
        guard !logHolds.isEmpty else { return tail }
        guard raft.logBytes <= heldLogBytes else {
            logHolds = []
            return tail
        }
        let followers = raft.followers
        logHolds = logHolds.compactMap { hold in
            followers.first { $0.id == hold.peer }.flatMap { advanced(hold, to: $0.match, tail: tail) }
        }
        return logHolds.reduce(tail) { min($0, $1.index) }
    }

    /// Advances the hold to `match`, the last index that the peer has acknowledged. `tail` is the index up to which the
    /// log would be compacted without holds. Returns nil once the peer has reached `tail` or has stopped making
    /// progress.
    private func advanced(_ hold: LogHold, to match: LogIndex, tail: LogIndex) -> LogHold? {
        var hold = hold
        guard let until = hold.until else { return hold }
        if match > hold.index {
            hold.index = match
            hold.until = now + Self.holdMillisecondsMax
        } else if now >= until {
            return nil
        }
        return match >= hold.index && hold.index >= tail ? nil : hold
    }

    mutating func hold(for peer: PeerID, after index: LogIndex) {
        releaseLogHold(peer)
        logHolds.append(LogHold(peer: peer, index: index))
    }

    /// Starts the hold's timeout, after the whole snapshot has been sent.
    mutating func startHoldTimeout(for peer: PeerID) {
        guard let i = logHolds.firstIndex(where: { $0.peer == peer }) else { return }
        logHolds[i].until = now + Self.holdMillisecondsMax
    }

    mutating func releaseLogHold(_ peer: PeerID) { logHolds.removeAll { $0.peer == peer } }
}
