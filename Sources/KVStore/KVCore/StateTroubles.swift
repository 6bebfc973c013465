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
    static let reportLifetimeMilliseconds = 3 * reportIntervalMilliseconds
    /// On the leader: the members that reported their own state as wrong, and when each report expires.
    private var reportExpiries: [PeerID: Int64] = [:]
    /// On a follower: the leader's latest report.
    private var leaderReport = StateTroubles()
    private var leaderReportExpiry = Int64.min
    /// The last report that was sent, and when.
    var lastSent = StateTroubles()
    var lastSentAt = Int64.min

    mutating func receive(isWrong: Bool, from peer: PeerID, at now: Int64) {
        reportExpiries[peer] = isWrong ? now + Self.reportLifetimeMilliseconds : nil
    }

    mutating func receive(_ troubles: StateTroubles, at now: Int64) {
        leaderReport = troubles
        leaderReportExpiry = now + Self.reportLifetimeMilliseconds
    }

    func wrongFollowers(at now: Int64) -> [PeerID] {
        reportExpiries.isEmpty ? [] : reportExpiries.filter { now < $0.value }.keys.sorted()
    }

    func fromLeader(at now: Int64) -> StateTroubles { now < leaderReportExpiry ? leaderReport : StateTroubles() }

    /// Forgets the reports after a change of leadership, so that everything is reported again.
    mutating func forget() {
        reportExpiries = [:]
        (lastSent, lastSentAt) = (StateTroubles(), .min)
    }
}

extension ReplicaCore {
    /// The members with a wrong state, as far as known here.
    package var stateTroubles: StateTroubles {
        var known =
            raft.isLeader
            ? StateTroubles(
                wrong: troubleReports.wrongFollowers(at: now), isUndecided: stateAgreement.undecidedAt != nil)
            : troubleReports.fromLeader(at: now)
        // `isQuarantined` means that this member knows its own state to be wrong.
        known.set(id, isWrong: isQuarantined)
        return known
    }

    /// Sends the reports on wrong states; called on each tick. A follower reports to the leader every second while its
    /// state is wrong, and once more when it is repaired. The leader reports to all members in the same way.
    mutating func reportTroubles() {
        guard let leader = raft.leader else { return }
        let isLeading = leader == id
        let report = isLeading ? stateTroubles : StateTroubles(wrong: isQuarantined ? [id] : [])
        let hasChanged = report != troubleReports.lastSent
        guard
            hasChanged
                || (!report.isEmpty && now - troubleReports.lastSentAt >= TroubleReports.reportIntervalMilliseconds)
        else {
            return
        }
        (troubleReports.lastSent, troubleReports.lastSentAt) = (report, now)
        for peer in isLeading ? raft.configuration.withoutWitness.peers : [leader] where peer != id {
            output.messages.append(Envelope(to: peer, .stateTroubles(report)))
        }
    }

    /// Handles a report: on the leader, a member's report about itself; on a follower, the leader's report about all
    /// members.
    mutating func receiveTroubles(_ report: StateTroubles, from peer: PeerID) {
        if raft.isLeader {
            guard raft.configuration.withoutWitness.contains(peer) else { return }
            troubleReports.receive(isWrong: report.wrong.contains(peer), from: peer, at: now)
        } else if peer == raft.leader {
            var report = report
            report.wrong.removeAll { !raft.configuration.contains($0) }
            troubleReports.receive(report, at: now)
        }
    }
}
