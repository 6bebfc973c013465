// The rules for a witness: a member that votes but stores the log without its commands. It keeps the index and term of
// each entry, and complete configurations, which is enough to vote and to match logs. It never leads, because it has no
// commands to send (docs/decisions/0009). Its acknowledgement does not mean that the data is stored, so the leader
// counts it ("engages" the witness) only while a voter with data is unreachable.

extension RaftCore {
    /// True while this peer leads and counts the witness's acknowledgements.
    package var isWitnessEngaged: Bool {
        if case .leader(let state) = role { return state.isWitnessEngaged }
        return false
    }

    /// Checks that this peer's settings and the cluster's configuration agree on whether it is a witness. If not, sets
    /// `fault`, which stops this peer, and returns false: commands would be lost or would wrongly count as stored.
    mutating func verifyWitnessRole() -> Bool {
        guard configuration.contains(id), settings.isWitness != (configuration.witness == id) else { return true }
        fault =
            settings.isWitness
            ? "this peer is a witness and the cluster takes it for one with data"
            : "the cluster takes this peer for a witness, but it is configured to store data"
        return false
    }

    /// Whether `target` obeys the rules for witnesses: there is at most one, at least `dataVotersMin` voters have data,
    /// and no existing member becomes a witness or stops being one.
    func obeysWitnessRules(_ target: Configuration) -> Bool {
        let current = configuration
        if let old = current.witness, target.contains(old), target.witness != old { return false }
        guard let witness = target.witness else { return true }
        let isCurrentWitness = current.witness == witness
        guard isCurrentWitness || (current.witness == nil && !current.contains(witness)) else { return false }
        return target.voters.filter { $0 != witness }.count >= Configuration.dataVotersMin
    }

    /// Returns the last index that may be sent to a follower. A witness must not get ahead of the peers that may lead:
    /// if it had an entry that they all lost, it would refuse to vote for any of them. So a witness normally receives
    /// only committed entries. While it is engaged, it also receives the entries that lack only its acknowledgement,
    /// because those are durable on other peers.
    func sendLimit(_ peer: Progress) -> LogIndex {
        guard peer.isWitness else { return log.last.index }
        guard leaderState.isWitnessEngaged else { return commitIndex }
        // The index that a quorum would hold if the witness had the whole log.
        return max(commitIndex, quorumIndex(witness: log.last.index) ?? .zero)
    }
}

extension RaftCore {
    /// Starts counting the witness's acknowledgements when a voter with data is unreachable, and stops when all such
    /// voters have caught up.
    mutating func updateWitnessEngagement() {
        let members = configuration
        guard let witness = members.witness, members.isVoter(witness) else {
            return leaderState.isWitnessEngaged = false
        }
        let others = leaderState.progress.filter { $0.id != witness && members.isVoter($0.id) }
        if others.contains(where: { isUnavailable($0) }) {
            leaderState.isWitnessEngaged = true
        } else if others.allSatisfy({
            $0.isReplicating && commitIndex.distance(after: $0.match) <= settings.promotionLagMax
        }) {
            leaderState.isWitnessEngaged = false
        }
    }

    /// True for a silent follower, and for one that cannot store entries because its log is damaged or its disk hangs.
    private func isUnavailable(_ peer: Progress) -> Bool {
        peer.silentTicks >= settings.electionTicksMin || peer.hasLostItsLog
            || peer.stalledTicks >= settings.saveStallTicks
    }

    /// Counts for each follower how long it has been silent, and how long it has acknowledged nothing new although it
    /// is behind.
    mutating func tickWitness() {
        guard configuration.witness != nil else { return }
        for position in leaderState.progress.indices {
            leaderState.progress[position].silentTicks += 1
            let isWaiting = leaderState.progress[position].match < log.durable
            leaderState.progress[position].stalledTicks =
                isWaiting ? leaderState.progress[position].stalledTicks + 1 : 0
        }
        updateWitnessAndCommit()
    }

    /// Treats a follower as unreachable at once, after its connection broke and a new one was refused.
    mutating func markUnreachable(_ peer: PeerID) {
        guard let position = leaderState.position(of: peer) else { return }
        leaderState.progress[position].silentTicks = max(
            leaderState.progress[position].silentTicks, settings.electionTicksMin)
        updateWitnessAndCommit()
    }

    private mutating func updateWitnessAndCommit() {
        let wasEngaged = leaderState.isWitnessEngaged
        updateWitnessEngagement()
        if leaderState.isWitnessEngaged, !wasEngaged { advanceCommitIndex() }
    }
}
