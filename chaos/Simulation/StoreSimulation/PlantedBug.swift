// Known mistakes of replicated stores. The twins around an unchanged replica make them. A simulation that misses one of
// them is worthless.

/// A mistake made on purpose.
package enum PlantedBug: String, CaseIterable, Sendable {
    /// The disk reports a save as durable when it has only begun.
    case acknowledgesBeforeSync
    /// Votes (and pre-votes) are given to candidates whose log is behind.
    case ignoresLogInVotes
    /// Pre-votes are given to candidates whose log is behind.
    case ignoresLogInPreVotes
    /// A vote of an earlier term counts in this one.
    case countsStaleVotes
    /// A leader answers reads from its state without asking a quorum.
    case readsWithoutRound
    /// A leader commits entries of older terms by counting (Raft, figure 8).
    case commitsOldTerms
    /// After a compaction a watcher misses an event, or gets one twice.
    case dropsEvent, repeatsEvent
    /// A log that lost its end is taken for a short one.
    case corruptIsShort
    /// An unreadable part of a log is taken for its end, as if the log had never been longer.
    case takesReadErrorForEnd
    /// The damage is forgotten at the second start. (This was a real bug.)
    case forgetsDamage
    /// After a torn save its commit index is there, and its entries are missing. (This was a real bug.)
    case commitsTornEntries
    /// Entries are cut off before the mark is lowered.
    case truncatesBelowMark
    /// The applied index is written before the effects of the entries, in its own transaction.
    case appliesBeforeEffects
    /// The log is compacted as far as the state is written, synced or not.
    case compactsAheadOfCheckpoint
    /// A checkpoint moves pages and syncs nothing.
    case checkpointsWithoutSync
    /// A failed sync of the state database is repeated, and its success is believed.
    case retriesStateSync
    /// At start the table of records is taken to be as new as the history.
    case forgetsUnfolded
    /// A state that was altered on the disk is served.
    case trustsState
    /// A majority's verdict on a state is not stored: after a restart the state is used again.
    case forgetsVerdict
    /// An older program misreads a newer entry.
    case guessesVersions
    /// A snapshot brings no sessions, or no leases.
    case sendsNoSessions, sendsNoLeases
    /// The result of a long command is taken for that of another one.
    case takesOldExecutions
    /// A watch that resumes before the window gets what the window has, and is not told that events are missing.
    case windowHidesFloor
    /// A watch of some keys misses events of the last one.
    case filterMissesLast
    /// The guards of a transaction are checked when it is proposed, not when it is applied.
    case guardsBeforeProposing
    /// The second operation of a transaction is not executed.
    case losesSecondOperation
    /// A deletion of several keys spares the last one.
    case deletesAllButLast
    /// A write returns a wrong previous value.
    case answersWrongPrevious
    /// A read at a past revision shows the present.
    case readsPresentForPast
    /// A quarantined state still answers local reads.
    case servesQuarantined
    /// A leader's answers to forwarded reads never arrive.
    case dropsReadAnswers
    /// A leader's request to campaign never arrives.
    case dropsTransfers
    /// A follower answers a read when it is confirmed, before it has applied the entries up to its index.
    case readsBeforeApplied
    /// Followers are told to commit entries that no peer has acknowledged yet.
    case commitsUnacknowledged
    /// During a change of members, a majority of the new ones alone commits.
    case commitsByNewHalf
    /// After a compaction a watch is forgotten, and its watcher is not told.
    case forgetsWatch
    /// A snapshot's chunk is sent again after half a second without an answer. (This was a real bug.)
    case repeatsChunks
    /// Heartbeats wait behind large messages. (This was a real bug.)
    case sendsWholeMessages
    /// A fence is not passed on.
    case noFencing
    /// A lease ends by the wall clock of the replica that checks it.
    case expiresByLocalClock
    /// A host that starts with an old copy of its directory is not told of its loss.
    case trustsOldCopies
    /// A voter whose data directory was emptied takes part at once under its old ID.
    case emptiedVotesAtOnce
    /// Hosts with empty data directories found a cluster as soon as they are a majority.
    case foundsByMajority
    /// A restarted host forgets its promises to the leader.
    case forgetsPromises
    /// A peer that returns a round's number is taken to have given a promise.
    case countsEchoes
    /// A leader asks a peer to campaign, and still relies on promises.
    case transfersUnderLease
    /// The clock for leases stands still while the process is paused.
    case stopsClockInPause
    /// Clocks drift by more than leases allow for.
    case driftsBeyondBound
    /// The witness counts for commits although all voters with data answer.
    case countsWitnessAlways
    /// The witness is sent all entries.
    case sendsWitnessAll
    /// While the witness counts, it is sent entries that the leader has not saved yet.
    case sendsWitnessUnsaved
    /// A member that runs late itself waits no longer for the others.
    case ignoresLateness
    /// After a rollback, an index and a term are taken to identify an entry. (This was a real bug.)
    case comparesOnlyTerms
    /// A member stops at a leader with another history, although that leader has no quorum. (This was a real bug.)
    case stopsAtDispute
    /// A start forgets the leaderships of the compacted log.
    case forgetsLineage
    /// History is limited only by its age. (This was a real bug.)
    case compactsOnlyByAge
    /// Space is freed in one transaction, and without a reserve. (This was a real bug.)
    case freesInOneStep

    /// Whether only a `SlowLink` can show it.
    var needsSlowLink: Bool { [.repeatsChunks, .sendsWholeMessages].contains(self) }

    /// Whether only a `Rollback` can show it.
    var needsRollback: Bool { [.comparesOnlyTerms, .stopsAtDispute, .forgetsLineage].contains(self) }
}
