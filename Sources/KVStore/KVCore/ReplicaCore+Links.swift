// What the transport reports about its connections, so that no timer acts on a stream that is still delivering.
import Raft

/// The connections with the leader, as they matter for forwarded proposals. Times are values of `ReplicaCore.now`.
struct LeaderLink: Sendable {
    var deliveredAt: Int64 = .min
    var brokeAt: Int64 = .min

    /// The time from which a proposal counts as unanswered. It waits while large messages travel, because it or its
    /// entry may be among them or behind them.
    func quietSince(forwardedAt time: Int64) -> Int64 { time > brokeAt ? max(time, deliveredAt) : time }
}

extension ReplicaCore {
    /// Reports that the transport dropped messages to this peer.
    package mutating func unreachable(_ peer: PeerID) {
        raft.peerUnreachable(peer)
        if peer == raft.leader { leaderLink.brokeAt = now }
    }

    /// Reports that a fragment has come from this peer in a lane, or a receipt (nil).
    package mutating func noteDelivery(from peer: PeerID, in lane: PeerLane?) {
        if peer == raft.leader { leaderLink.deliveredAt = now }
        if lane == .state, snapshotReceiver?.peer == peer { snapshotReceiver?.hear(at: now) }
        guard lane == nil else { return }
        for i in snapshotSenders.indices where snapshotSenders[i].peer == peer { snapshotSenders[i].lastHeardAt = now }
        if logHolds.contains(where: { $0.peer == peer && $0.until != nil }) { startHoldTimeout(for: peer) }
    }

    /// The snapshots that this replica is sending.
    package var transfers: [TransferProgress] { snapshotSenders.map(\.progress) }
}
