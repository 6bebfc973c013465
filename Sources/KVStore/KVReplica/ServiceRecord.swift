// The one signal that says whether a member serves (decision 0070), made from the core's `ReadObstacle` and the time.
// Balancers, the shared address, health checks and the dismissal of clients all read it. No I/O.
import KVCore
import Raft

/// A time in which a member's reads are not confirmed.
package struct Interruption: Hashable, Sendable {
    /// The present cause. It may change during an interruption.
    package fileprivate(set) var obstacle: ReadObstacle
    package let since: ContinuousClock.Instant
    /// From this time on the interruption is an *outage*: the member no longer expects it to end soon.
    package fileprivate(set) var outageAt: ContinuousClock.Instant

    package init(_ obstacle: ReadObstacle, since: ContinuousClock.Instant, patience: Duration) {
        (self.obstacle, self.since, outageAt) = (obstacle, since, since + patience)
    }

    /// Completes a sentence about a master.
    package var reason: String {
        switch obstacle {
        case .noLeader, .doubt: "it reaches no leader"
        case .noAnswer: "it hears its leader, but gets no answer from it"
        case .oldState: "it has not caught up with the cluster's state"
        case .slowDisk: "its disk hangs, or is far slower than the others'"
        }
    }
}

package struct ServiceRecord: Sendable {
    /// A balancer closes the connections of a master that is silent for 100 ms during an election, or else for 600 ms.
    /// The second limit is lower here, because a follower notices a silence up to 300 ms late.
    private static let silenceInElectionMax: Duration = .milliseconds(100)
    private static let silenceMax: Duration = .milliseconds(400)
    /// How long the process may run after a stall before it has read the requests that waited in its sockets.
    private static let backlogTime: Duration = .seconds(1)

    /// A time in which this process stood still.
    private struct Stall {
        let revisionBefore: Revision
        /// The rest of `backlogTime`. A further stall does not use it up.
        var timeLeft: Duration = ServiceRecord.backlogTime
        var isLapse = false
    }

    private let patience: Duration
    private let heartbeat: Duration
    private let electionTimeout: Duration
    /// nil while the member serves.
    package private(set) var interruption: Interruption?
    /// Grows whenever a balancer may have taken this member's clients away without telling it.
    package private(set) var lapses: UInt64 = 0
    private var servedTerm: Term = .zero
    private var observedAt: ContinuousClock.Instant
    /// Since when the member has had no contact with a majority.
    private var silentSince: ContinuousClock.Instant?
    /// The last time at which a silence had lasted for `silenceInElectionMax`.
    private var lastSilence: ContinuousClock.Instant?
    /// The stalls whose requests may still be unread, the oldest first.
    private var stalls: [Stall] = []

    /// The revision before the oldest lapse in which a request that is read now may have waited in a socket; nil if
    /// there is no such lapse.
    package var revisionBeforeStall: Revision? { stalls.first(where: \.isLapse)?.revisionBefore }

    /// A member starts without a leader.
    package init(limits: ReplicaLimits, settings: RaftSettings, now: ContinuousClock.Instant) {
        patience = .milliseconds(limits.patienceMilliseconds)
        heartbeat = .milliseconds(Int64(settings.heartbeatTicks) * limits.tickMilliseconds)
        electionTimeout = .milliseconds(Int64(settings.electionTicksMin) * limits.tickMilliseconds)
        (interruption, observedAt) = (Interruption(.noLeader, since: now, patience: patience), now)
    }

    /// Call this in every round of the replica's loop, with the revision that was published last. Returns whether an
    /// interruption has begun.
    @discardableResult
    package mutating func observe(
        _ obstacle: ReadObstacle?, term: Term, revision: Revision, now: ContinuousClock.Instant
    ) -> Bool {
        recordStall(after: revision, now: now)
        countLapse(obstacle, term: term, now: now)
        observedAt = now
        guard let obstacle else {
            (interruption, servedTerm) = (nil, term)
            return false
        }
        let hasBegun = interruption == nil
        var current = interruption ?? Interruption(obstacle, since: now, patience: patience)
        current.obstacle = obstacle
        // The core reports these only after a second or more.
        if obstacle == .noAnswer || obstacle == .slowDisk { current.outageAt = min(current.outageAt, now) }
        interruption = current
        return hasBegun
    }

    /// Forgets old stalls, and adds one if this round is late. A member that has never served has no clients yet.
    private mutating func recordStall(after revision: Revision, now: ContinuousClock.Instant) {
        let gap = now - observedAt
        if !stalls.isEmpty {
            for i in stalls.indices { stalls[i].timeLeft -= min(gap, heartbeat) }
            stalls.removeAll { $0.timeLeft <= .zero }
        }
        guard gap - heartbeat >= Self.silenceInElectionMax, servedTerm != .zero else { return }
        stalls.append(Stall(revisionBefore: revision))
    }

    /// A silence is a time without a majority, or one in which this process stood still.
    private mutating func countLapse(_ obstacle: ReadObstacle?, term: Term, now: ContinuousClock.Instant) {
        let isSilent = obstacle == .noLeader || obstacle == .doubt || obstacle == .noAnswer
        // Only a transfer of leadership raises the term before a timeout has passed.
        if isSilent, silentSince == nil { silentSince = term == servedTerm ? now - electionTimeout : now }
        let silence = max(now - observedAt - heartbeat, now - (silentSince ?? now))
        if !isSilent { silentSince = nil }
        if silence >= Self.silenceInElectionMax { lastSilence = now }
        guard let lastSilence, now - lastSilence <= Self.silenceMax else { return }
        guard silence >= Self.silenceMax || term != servedTerm else { return }
        lapses += 1
        for i in stalls.indices { stalls[i].isLapse = true }
    }
}
