// Tracks low disk space across the members. A member that is low on space reports it to the leader. While the members
// with enough space are not a quorum, the leader tells all members to refuse proposals that grow the state. Committed
// entries are always applied, so that the members stay identical. A leader that is low on space transfers leadership.
// The reports are not in the Raft log; each expires after three seconds.
//
// Times are milliseconds of the replica's monotonic clock, and `.min` stands for "long ago". A witness stores no data,
// so its disk is left out (`withoutWitness`).
import Raft

/// Tracks which members are low on disk space, as far as this member knows.
struct DiskShortage: Sendable {
    /// The interval at which a report of low space is repeated.
    static let reportIntervalMilliseconds: Int64 = 1000
    /// The time for which a report stays valid.
    static let reportLifetimeMilliseconds = 3 * reportIntervalMilliseconds
    /// The time between two attempts to transfer leadership because of low space.
    static let transferRetryMilliseconds: Int64 = 5000
    /// How long a leader waits before it transfers leadership, so that other members can report low space first.
    static let transferDelayMilliseconds = 2 * reportIntervalMilliseconds
    /// Whether this member's own disk is low on space.
    var isLow = false
    /// On the leader: the other members that are low on space, and when their reports expire.
    private var reportExpiries: [PeerID: Int64] = [:]
    /// On a follower: the time until which growth is refused, by order of the leader.
    var refusesUntil: Int64 = .min
    /// The last report that was sent, and when.
    var lastSent = false
    var lastSentAt: Int64 = .min
    /// The earliest time at which a leader that is low on space tries to transfer leadership.
    var nextTransferAt: Int64 = .min
    /// The smallest size of the state at a deletion since its limit was set. The reserve for deletions begins there.
    var reserveStart: Int = .max

    mutating func record(_ isLow: Bool, from peer: PeerID, at now: Int64) {
        reportExpiries[peer] = isLow ? now + Self.reportLifetimeMilliseconds : nil
    }

    /// Whether `peer` is low on space. `own` is this member's ID.
    func isLow(_ peer: PeerID, own: PeerID, at now: Int64) -> Bool {
        peer == own ? isLow : reportExpiries[peer].map { now < $0 } ?? false
    }

    /// Whether any member is low on space. It is cheap, because every proposal checks it.
    var isAnyLow: Bool { isLow || !reportExpiries.isEmpty }

    /// Forgets the reports after a change of leadership.
    mutating func forget(at now: Int64) {
        reportExpiries = [:]
        nextTransferAt = now + Self.transferDelayMilliseconds
        (lastSent, lastSentAt) = (false, .min)
    }
}

extension ReplicaCore {
    /// Reports whether this member's disk is low on space.
    package mutating func diskSpaceChanged(isLow: Bool) {
        diskShortage.isLow = isLow
        diskShortage.nextTransferAt = max(diskShortage.nextTransferAt, now + DiskShortage.transferDelayMilliseconds)
    }

    /// True while proposals that make the state grow are refused here: the state is at its limit, or too many disks are
    /// nearly full.
    package var refusesGrowth: Bool { state.stateBytes > limits.stateBytesMax || lacksDiskSpace }

    /// Whether too many disks are nearly full.
    var lacksDiskSpace: Bool { now < diskShortage.refusesUntil || (raft.isLeader && lacksQuorumWithSpace) }

    /// Changes the state's limit. A state that is larger stays whole.
    package mutating func limitState(toBytes bytesMax: Int) {
        guard bytesMax != limits.stateBytesMax else { return }
        (limits.stateBytesMax, diskShortage.reserveStart) = (bytesMax, .max)
    }

    /// Whether the command may use the reserve for deletions: a sixteenth of the state's limit. It lies above that
    /// limit, or above a state that was larger before the limit was set.
    mutating func fitsReserve(_ command: Command) -> Bool {
        guard case .txn(let txn) = command, txn.isPartOfDeletion else { return false }
        diskShortage.reserveStart = min(diskShortage.reserveStart, state.stateBytes)
        return state.stateBytes - max(limits.stateBytesMax, diskShortage.reserveStart) <= limits.stateBytesMax / 16
    }

    /// On the leader: whether the members with enough space are fewer than a quorum. It is counted like an election in
    /// which they vote yes.
    private var lacksQuorumWithSpace: Bool {
        diskShortage.isAnyLow
            && raft.configuration.withoutWitness.outcome { !diskShortage.isLow($0, own: id, at: now) } != .won
    }

    /// Sends the reports on disk space; called on each tick. A follower reports to the leader every second while its
    /// disk is low, and once more when it has space again. In the same way the leader tells all members whether to
    /// refuse growth.
    mutating func reportDiskSpace() {
        guard let leader = raft.leader else { return }
        let isLeading = leader == id
        let isShort: Bool = isLeading ? lacksQuorumWithSpace : diskShortage.isLow
        if isLeading {
            diskShortage.refusesUntil = .min
            transferLeadershipIfLow()
        }
        let hasChanged = isShort != diskShortage.lastSent
        guard hasChanged || (isShort && now - diskShortage.lastSentAt >= DiskShortage.reportIntervalMilliseconds) else {
            return
        }
        (diskShortage.lastSent, diskShortage.lastSentAt) = (isShort, now)
        guard isLeading else { return output.messages.append(Envelope(to: leader, .diskLow(isShort))) }
        for peer in raft.configuration.withoutWitness.peers where peer != id {
            output.messages.append(Envelope(to: peer, .growthRefused(isShort)))
        }
    }

    mutating func receiveDiskReport(_ isLow: Bool, from peer: PeerID) {
        guard raft.isLeader, raft.configuration.contains(peer) else { return }
        diskShortage.record(isLow, from: peer, at: now)
    }

    mutating func receiveGrowthRefusal(_ isRefused: Bool, from peer: PeerID) {
        guard peer == raft.leader else { return }
        diskShortage.refusesUntil = isRefused ? now + DiskShortage.reportLifetimeMilliseconds : .min
    }

    /// Transfers leadership from a leader that is low on space to the most up-to-date voter that is not.
    private mutating func transferLeadershipIfLow() {
        guard diskShortage.isLow, now >= diskShortage.nextTransferAt, raft.transferTargetID == nil else { return }
        let eligible = raft.followers.filter { follower in
            follower.isActive && follower.state == .replicate
                && raft.configuration.withoutWitness.isVoter(follower.id)
                && !diskShortage.isLow(follower.id, own: id, at: now)
        }
        // Among equally long logs the lowest ID wins.
        guard let best = eligible.max(by: { ($0.match, $1.id) < ($1.match, $0.id) }) else { return }
        diskShortage.nextTransferAt = now + DiskShortage.transferRetryMilliseconds
        do throws(TransferRefusal) { try raft.transferLeadership(to: best.id) } catch {
            diskShortage.nextTransferAt = now + DiskShortage.reportIntervalMilliseconds
        }
    }
}
