// Read-only views of `RaftCore` for tests, the simulator and status reports.

extension RaftCore {
    /// The entry at an index; nil when it is compacted or does not exist.
    package func entry(at index: LogIndex) -> Entry? { log.entry(at: index) }

    /// The term of the entry at an index. The last compacted entry still has a term.
    package func term(at index: LogIndex) -> Term? { log.term(at: index) }

    /// Hands every entry after `index` to `body`, in order.
    package func forEachEntry(after index: LogIndex, _ body: (Entry) -> Void) { log.forEach(after: index, body) }

    /// The ticks until the next timeout if no input comes before; 1 during an election or a transfer. The caller may
    /// deliver these ticks late, all at once.
    package var ticksUntilNextTimeout: Int {
        guard fault == nil, earlyCampaignDelay == nil else { return 1 }
        switch role {
        case .follower(let state):
            return state.leader == nil ? 1 : max(1, electionTimeout + extraTimeoutTicks - electionElapsed)
        case .leader(let state):
            if state.hasRoundToWiden { return 1 }
            return state.transfer == nil ? max(1, settings.heartbeatTicks - state.heartbeatElapsed) : 1
        case .preCandidate, .candidate: return 1
        }
    }

    /// The remaining time of this peer's promise not to campaign or vote (lease reads), in the units of
    /// `update(clock:)`.
    package var remainingPromiseUnits: Int64 { promiseUnitsLeft }

    /// The state that must be durable.
    package var hardState: HardState { HardState(term: term, vote: vote, commit: commitIndex) }

    /// A leader's view of one follower.
    package struct FollowerStatus: Hashable, Sendable {
        /// `probe`: the leader is searching for the point where the logs match. `replicate`: it streams entries.
        /// `snapshot`: it is sending a snapshot.
        package enum State: UInt8, Sendable { case probe, replicate, snapshot }
        package var id: PeerID
        package var match: LogIndex
        package var next: LogIndex
        package var state: State
        /// Whether the follower was heard from since the last quorum check.
        package var isActive: Bool
    }

    /// The status of each follower; empty if this peer does not lead.
    package var followers: [FollowerStatus] {
        guard case .leader(let state) = role else { return [] }
        return state.progress.map { progress in
            let kind: FollowerStatus.State =
                switch progress.state {
                case .probe: .probe
                case .replicate: .replicate
                case .snapshot: .snapshot
                }
            return FollowerStatus(
                id: progress.id, match: progress.match, next: progress.next, state: kind, isActive: progress.isActive)
        }
    }

    /// The peer to which leadership is being transferred.
    package var transferTargetID: PeerID? {
        guard case .leader(let state) = role else { return nil }
        return state.transfer?.target
    }

    /// A description of the first local invariant that is broken; nil if all hold.
    package var brokenInvariant: String? {
        if let broken = fault ?? forkDescription { return broken }
        let order: [(name: String, index: LogIndex)] = [
            ("compacted", log.base.index), ("snapshot", snapshot.index), ("applied", appliedIndex)
        ]
        for (low, high) in zip(order, order.dropFirst()) where low.index > high.index && installingSnapshot == nil {
            return "\(low.name) \(low.index) > \(high.name) \(high.index)"
        }
        if appliedIndex > commitIndex { return "applied \(appliedIndex) > committed \(commitIndex)" }
        if commitIndex > log.last.index { return "committed \(commitIndex) > last \(log.last.index)" }
        if log.durable > log.last.index { return "durable \(log.durable) > last \(log.last.index)" }
        return nil
    }
}
