// The complaints that must reveal each planted bug: by any other complaint it would only be found by accident.
import StoreSimulation

/// The complaint must contain one of these texts.
func complaints(of bug: PlantedBug) -> [String] {
    switch bug {
    case .acknowledgesBeforeSync, .commitsUnacknowledged, .commitsByNewHalf, .ignoresLogInVotes, .corruptIsShort,
        .takesReadErrorForEnd:
        ["is not durable on a quorum", "lacks committed", "was changed", "forgot"]
    // A member can notice by itself that a later leader contradicts what it has committed.
    case .commitsOldTerms:
        ["is not durable on a quorum", "lacks committed", "was changed", "forgot", "has another history at entry"]
    case .ignoresLogInPreVotes: ["gave a pre-vote to"]
    case .countsStaleVotes: ["has two leaders"]
    case .readsWithoutRound, .readsBeforeApplied: ["stale read"]
    case .dropsEvent, .windowHidesFloor, .filterMissesLast: ["and missed"]
    case .repeatsEvent: ["a watch repeats"]
    case .forgetsDamage, .truncatesBelowMark:
        ["takes its log for damaged", "was changed", "lacks committed", "is not durable on a quorum"]
    // Members that apply different entries also show different events.
    case .commitsTornEntries:
        [
            "takes its log for damaged", "was changed", "lacks committed", "is not durable on a quorum",
            "watches tell different things"
        ]
    case .appliesBeforeEffects, .sendsNoSessions, .sendsNoLeases: ["another state at", "watches tell different things"]
    case .trustsState: ["another state at", "watches tell different things", "uses a state that it had marked as wrong"]
    case .compactsAheadOfCheckpoint, .checkpointsWithoutSync, .forgetsUnfolded, .retriesStateSync:
        [
            "takes its state for damaged", "another state at", "watches tell different things",
            "the log begins after"
        ]
    case .forgetsVerdict: ["uses a state that it had marked as wrong"]
    case .guessesVersions: ["applied entries of version"]
    case .takesOldExecutions:
        [": lacks KeyValue", ": holds KeyValue", "another state at", "watches tell different things"]
    case .guardsBeforeProposing, .deletesAllButLast: ["should have done", "should answer", "no client requested it"]
    case .losesSecondOperation, .answersWrongPrevious: ["should answer", "should have done"]
    case .readsPresentForPast, .servesQuarantined: ["shows", "stale read"]
    case .dropsReadAnswers, .forgetsWatch, .trustsOldCopies: ["not useful again"]
    case .emptiedVotesAtOnce:
        ["and is taken for new", "is refused, and lost no data", "lacks committed", "is not durable on a quorum"]
    case .foundsByMajority:
        [
            "lacks committed", "is not durable on a quorum", "was changed", "has two leaders", "voted twice",
            "logs differ", "is refused, and lost no data"
        ]
    case .repeatsChunks: ["the wire carries"]
    case .sendsWholeMessages: ["has caused an election", "write has failed", "the wire carries"]
    case .dropsTransfers: ["no member takes over"]
    case .noFencing: ["had an effect outside of its term"]
    case .expiresByLocalClock: ["ended at log time", "too early"]
    case .forgetsPromises, .countsEchoes, .transfersUnderLease, .stopsClockInPause, .driftsBeyondBound:
        ["was elected while"]
    case .countsWitnessAlways: ["not useful again without one machine with data"]
    case .comparesOnlyTerms: ["has a blend", "is on no disk"]
    case .stopsAtDispute: ["no quorum serves"]
    case .forgetsLineage: ["is on no disk"]
    case .compactsOnlyByAge: ["the files of host"]
    case .freesInOneStep: ["writes do not resume after the deletions"]
    case .ignoresLateness: ["though no member failed"]
    case .sendsWitnessAll, .sendsWitnessUnsaved: ["which no member with data has on disk"]
    }
}
