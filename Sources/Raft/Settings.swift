// The settings of a Raft peer, in ticks (normally 10 ms), messages and bytes. `RaftCore.init` validates them.

/// Limits and timings of a peer.
package struct RaftSettings: Hashable, Sendable {
    /// A leader sends every peer a message at least this often.
    package var heartbeatTicks = 5
    /// A follower waits a random time in this range for its leader, then campaigns; for the minimum it refuses to vote
    /// for others.
    package var electionTicksMin = 15
    package var electionTicksMax = 30
    /// The limit on the extra time that a peer waits when it runs late itself (`RaftCore.wait`); 0 disables that.
    package var patienceTicksMax = 50
    /// A leader whose save takes longer hands over; and stops leading `electionTicksMin` later, handed over or not.
    package var saveStallTicks = 50
    /// The ticks after which an unanswered forwarded read is sent again, with a new context. A late answer is still
    /// accepted.
    package var readRetryTicks = 10
    /// The size limit of one append message.
    package var appendBytesMax = 1 << 20
    package var appendEntriesMax = 4096
    /// The limit on the messages that one follower has not yet acknowledged.
    package var inflightMessagesMax = 256
    package var inflightBytesMax = 16 << 20
    /// The limit on the bytes that the leader has appended but not committed. If there are none, a proposal of any size
    /// is accepted.
    package var uncommittedBytesMax = 64 << 20
    package var entryBytesMax = 32 << 20
    /// The size limit of the entries that one `Ready` hands out to apply.
    package var applyBytesMax = 8 << 20
    /// The limit on the reads that wait on this peer.
    package var readsMax = 65_536
    /// The limit on unconfirmed ReadIndex rounds; later reads gather in the next one.
    package var readRoundsMax = 8
    /// How far a learner may lag behind the commit index and still be promoted.
    package var promotionLagMax: UInt64 = 1000
    /// Whether committed entries are handed out before this peer has saved them. They are already durable on a quorum.
    package var appliesBeforeSave = false
    /// This peer keeps no commands, votes and never leads. Fixed for the life of its id: the members' configuration
    /// must agree (`Configuration.witness`).
    package var isWitness = false
    /// A reset connection to the leader and a refused new one end leader stickiness at once (`connectionLost`).
    package var usesConnectionLossHint = true
    /// A leader answers reads without asking a quorum while a quorum's promises to elect no other leader hold. Every
    /// other peer gives such promises and keeps them. Excludes the connection-loss hint, which would break promises.
    package var leaseReads = false
    /// This peer may have given promises before its restart: it keeps them, whatever its settings are now.
    package var mayHavePromised = false
    /// How much slower a leader's clock may be than that of a follower, in percent.
    package var leaseDriftPercent = 20
    /// The most, in ticks, by which one clock report shortens a peer's promise: part of the reported time may have
    /// passed before the promise was given, or the clock may have jumped. A leader relies on promises for this much
    /// less.
    package var leaseMarginTicks = 4
    /// The length of a tick in the units of `tell(clock:)`, which are meant to be milliseconds.
    package var tickUnits = 10

    package init() {}

    package var isValid: Bool {
        heartbeatTicks > 0 && electionTicksMin > heartbeatTicks && electionTicksMax > electionTicksMin
            && patienceTicksMax >= 0
            && saveStallTicks > 0 && appendBytesMax > 0 && appendEntriesMax > 0 && inflightMessagesMax > 0
            && inflightBytesMax > 0 && readRoundsMax > 0 && readRetryTicks > 0 && hasSaneLease
    }
}
