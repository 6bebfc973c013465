// Tells every member which members have a corrupt state. A member reports its own corruption to the leader. The leader
// broadcasts the list, and whether the states lack a majority. The reports are not in the Raft log; each expires after
// three seconds.
import Raft

/// The members that are known to have a wrong state.
package struct StateTroubles: Hashable, Sendable {
    /// The members whose state is wrong, in ascending order.
    package var wrong: [PeerID]
    /// Whether no majority agrees on a state. Some states are wrong then, but it is not known which.
    package var isUndecided: Bool

    package init(wrong: [PeerID] = [], isUndecided: Bool = false) {
        self.wrong = wrong
        self.isUndecided = isUndecided
    }

    package var isEmpty: Bool { wrong.isEmpty && !isUndecided }

    /// Adds a member to `wrong` or removes it. A member uses this to override what others reported about it.
    fileprivate mutating func set(_ peer: PeerID, isWrong: Bool) {
        guard wrong.contains(peer) != isWrong else { return }
        wrong.removeAll { $0 == peer }
        if isWrong { wrong = (wrong + [peer]).sorted() }
    }
}

/// Reports of wrong states.
struct TroubleReports: Sendable {
    static let reportIntervalMilliseconds: Int64 = 1000
    static let freshMilliseconds = 3 * reportIntervalMilliseconds
    /// On the leader: the members that reported their own state as wrong, and when each report expires.
    private var others: [PeerID: Int64] = [:]
    /// On a follower: the leader's latest report.
    private var heard = StateTroubles()
    private var heardUntil = Int64.min
    /// The last report that was sent, and when.
    var told = StateTroubles()
    var toldAt = Int64.min

    mutating func hear(isWrong: Bool, from peer: PeerID, at now: Int64) {
        others[peer] = isWrong ? now + Self.freshMilliseconds : nil
    }

    mutating func hear(_ troubles: StateTroubles, at now: Int64) {
        heard = troubles
        heardUntil = now + Self.freshMilliseconds
    }

    func ofOthers(at now: Int64) -> [PeerID] {
        others.isEmpty ? [] : others.filter { now < $0.value }.keys.sorted()
    }

    func fromLeader(at now: Int64) -> StateTroubles { now < heardUntil ? heard : StateTroubles() }

    /// Forgets the reports after a change of leadership, so that everything is reported again.
    mutating func forget() {
        others = [:]
        (told, toldAt) = (StateTroubles(), .min)
    }
}

extension ReplicaCore {
    /// The members with a wrong state, as far as known here.
    package var stateTroubles: StateTroubles {
        var known =
            raft.isLeader
            ? StateTroubles(wrong: troubles.ofOthers(at: now), isUndecided: agreement.undecidedAt != nil)
            : troubles.fromLeader(at: now)
        known.set(id, isWrong: isQuarantined)
        return known
    }

    /// Sends the reports on wrong states; called on each tick. A follower reports to the leader every second while its
    /// state is wrong, and once more when it is repaired. The leader reports to all members in the same way.
    mutating func reportTroubles() {
        guard let leader = raft.leader else { return }
        let isLeading = leader == id
        let news = isLeading ? stateTroubles : StateTroubles(wrong: isQuarantined ? [id] : [])
        let hasChanged = news != troubles.told
        guard hasChanged || (!news.isEmpty && now - troubles.toldAt >= TroubleReports.reportIntervalMilliseconds) else {
            return
        }
        (troubles.told, troubles.toldAt) = (news, now)
        for peer in isLeading ? raft.configuration.withData.peers : [leader] where peer != id {
            output.messages.append(Envelope(to: peer, .stateTroubles(news)))
        }
    }

    /// Handles a report: on the leader, a member's report about itself; on a follower, the leader's report about all
    /// members.
    mutating func hear(_ news: StateTroubles, from peer: PeerID) {
        if raft.isLeader {
            guard raft.configuration.withData.contains(peer) else { return }
            troubles.hear(isWrong: news.wrong.contains(peer), from: peer, at: now)
        } else if peer == raft.leader {
            var news = news
            news.wrong.removeAll { !raft.configuration.contains($0) }
            troubles.hear(news, at: now)
        }
    }
}
