// The settings of a Raft peer, in ticks (normally 10 ms), messages and bytes. `RaftCore.init` validates them.

/// Limits and timings of a peer.
package struct RaftSettings: Hashable, Sendable {
    /// A leader sends every peer a message at least this often.
    package var heartbeatTicks = 5
    /// A follower campaigns after a random time between the minimum and the maximum without hearing from its leader.
    /// For the minimum time it also refuses to vote for other peers.
    package var electionTicksMin = 15
    package var electionTicksMax = 30
    /// The limit on the extra time that a peer waits when it runs late itself (`RaftCore.extendTimeouts`).
    /// 0 disables that.
    package var extraTimeoutTicksMax = 50
    /// A leader whose save takes this long transfers leadership if the others save much faster. It steps down
    /// `electionTicksMin` ticks later, even if the transfer failed.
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
    /// The limit on the bytes that the leader has appended but not committed. It does not apply to a batch of proposals
    /// that arrives while everything is committed.
    package var uncommittedBytesMax = 64 << 20
    /// The size limit of one proposal.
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
    /// Whether this peer is a witness: it votes, stores no commands and never leads. This must never change for an ID,
    /// and must agree with `Configuration.witness`.
    package var isWitness = false
    /// Whether voters campaign without waiting for a timeout when the leader's process is known to be gone. See
    /// `RaftCore.connectionLost`.
    package var usesConnectionLossHint = true
    /// Whether the leader answers reads without a round of heartbeats while a quorum has promised to elect no other
    /// leader. It requires `usesConnectionLossHint` to be off, because the hint would break those promises.
    package var leaseReads = false
    /// Whether this peer may have given lease promises before its restart. It keeps them even if `leaseReads` is now
    /// off.
    package var mayHavePromised = false
    /// How much slower a leader's clock may be than that of a follower, in percent.
    package var leaseDriftPercent = 20
    /// The most, in ticks, that one clock report takes off a follower's promise. Part of the reported time may have
    /// passed before the promise was given, or the clock may have jumped. The leader shortens its lease by the same
    /// amount.
    package var leaseMarginTicks = 4
    /// The length of a tick in the units of `update(clock:)`, which are meant to be milliseconds.
    package var tickUnits = 10

    package init() {}

    package var isValid: Bool {
        heartbeatTicks > 0 && electionTicksMin > heartbeatTicks && electionTicksMax > electionTicksMin
            && extraTimeoutTicksMax >= 0
            && saveStallTicks > 0 && appendBytesMax > 0 && appendEntriesMax > 0 && inflightMessagesMax > 0
            && inflightBytesMax > 0 && readRoundsMax > 0 && readRetryTicks > 0 && hasValidLeaseSettings
    }
}
