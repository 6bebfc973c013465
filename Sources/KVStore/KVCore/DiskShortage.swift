// Tracks low disk space across the members. A member that is low on space reports it to the leader. While the members
// with enough space are not a quorum, the leader tells all members to refuse proposals that grow the state. Committed
// entries are always applied, so that the members stay identical. A leader that is low on space transfers leadership.
// The reports are not in the Raft log; each expires after three seconds.
import Raft

/// Tracks which members are low on disk space, as far as this member knows.
struct DiskShortage: Sendable {
    /// The interval at which a report of low space is repeated.
    static let reportIntervalMilliseconds: Int64 = 1000
    /// The time for which a report stays valid.
    static let freshMilliseconds = 3 * reportIntervalMilliseconds
    /// The time between two attempts to transfer leadership because of low space.
    static let handOverMilliseconds: Int64 = 5000
    /// How long a leader waits before it transfers leadership, so that other members can report low space first.
    static let hearMilliseconds = 2 * reportIntervalMilliseconds
    /// Whether this member's own disk is low on space.
    var isLow = false
    /// On the leader: the other members that are low on space, and when their reports expire.
    private var others: [PeerID: Int64] = [:]
    /// On a follower: the time until which growth is refused, by order of the leader.
    var refusesUntil: Int64 = .min
    /// The last report that was sent, and when.
    var told = false
    var toldAt: Int64 = .min
    var nextHandOver: Int64 = .min

    mutating func hear(_ isLow: Bool, from peer: PeerID, at now: Int64) {
        others[peer] = isLow ? now + Self.freshMilliseconds : nil
    }

    func isLow(_ peer: PeerID, own: PeerID, at now: Int64) -> Bool {
        peer == own ? isLow : others[peer].map { now < $0 } ?? false
    }

    /// Whether any member is low on space. It is cheap, because every proposal checks it.
    var isAnyLow: Bool { isLow || !others.isEmpty }

    /// Forgets the reports after a change of leadership.
    mutating func forget(at now: Int64) {
        others = [:]
        nextHandOver = now + Self.hearMilliseconds
        (told, toldAt) = (false, .min)
    }
}

extension ReplicaCore {
    /// Called by the shell to report whether this member's disk is low on space.
    package mutating func diskRoomChanged(isLow: Bool) {
        shortage.isLow = isLow
        shortage.nextHandOver = max(shortage.nextHandOver, now + DiskShortage.hearMilliseconds)
    }

    /// True while proposals that make the state grow are refused here: the state is at its limit, or too many disks are
    /// nearly full.
    package var refusesGrowth: Bool {
        state.stateBytes > limits.stateBytesMax || now < shortage.refusesUntil || (raft.isLeader && isShortOfRoom)
    }

    /// On the leader: whether the members with enough space are fewer than a quorum.
    private var isShortOfRoom: Bool {
        shortage.isAnyLow && raft.configuration.withData.outcome { !shortage.isLow($0, own: id, at: now) } != .won
    }

    /// Sends the reports on disk space; called on each tick. A follower reports to the leader every second while its
    /// disk is low, and once more when it has space again. In the same way the leader tells all members whether to
    /// refuse growth.
    mutating func reportDiskSpace() {
        guard let leader = raft.leader else { return }
        let isLeading = leader == id, message: Bool = isLeading ? isShortOfRoom : shortage.isLow
        if isLeading {
            shortage.refusesUntil = .min
            handOverForRoom()
        }
        let hasChanged = message != shortage.told
        guard hasChanged || (message && now - shortage.toldAt >= DiskShortage.reportIntervalMilliseconds) else {
            return
        }
        (shortage.told, shortage.toldAt) = (message, now)
        guard isLeading else { return output.messages.append(Envelope(to: leader, .diskLow(message))) }
        for peer in raft.configuration.withData.peers where peer != id {
            output.messages.append(Envelope(to: peer, .growthRefused(message)))
        }
    }

    mutating func hearRoom(_ isLow: Bool, from peer: PeerID) {
        guard raft.isLeader, raft.configuration.contains(peer) else { return }
        shortage.hear(isLow, from: peer, at: now)
    }

    mutating func hearRefusal(_ isRefused: Bool, from peer: PeerID) {
        guard peer == raft.leader else { return }
        shortage.refusesUntil = isRefused ? now + DiskShortage.freshMilliseconds : .min
    }

    /// Transfers leadership from a leader that is low on space to the most up-to-date voter that is not.
    private mutating func handOverForRoom() {
        guard shortage.isLow, now >= shortage.nextHandOver, raft.transferTargetID == nil else { return }
        let able = raft.followers.filter { follower in
            follower.isActive && follower.state == .replicate
                && raft.configuration.withData.isVoter(follower.id)
                && !shortage.isLow(follower.id, own: id, at: now)
        }
        guard let best = able.max(by: { ($0.match, $1.id) < ($1.match, $0.id) }) else { return }
        shortage.nextHandOver = now + DiskShortage.handOverMilliseconds
        do throws(TransferRefusal) { try raft.transferLeadership(to: best.id) } catch {
            shortage.nextHandOver = now + DiskShortage.reportIntervalMilliseconds
        }
    }
}
