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
    /// `fault` and returns false, because commands would be lost or would wrongly count as stored.
    mutating func knowsItsRole() -> Bool {
        guard configuration.contains(id), settings.isWitness != (configuration.witness == id) else { return true }
        fault =
            settings.isWitness
            ? "this peer is a witness and the cluster takes it for one with data"
            : "the cluster takes this peer for a witness, and it is none"
        return false
    }

    /// Whether `target` obeys the rules for witnesses: there is at most one, at least `dataVotersMin` voters have data,
    /// and no existing member becomes a witness or stops being one.
    func placesWitness(_ target: Configuration) -> Bool {
        let current = configuration
        if let old = current.witness, target.contains(old), target.witness != old { return false }
        guard let witness = target.witness else { return true }
        let isKnown = current.witness == witness
        guard isKnown || (current.witness == nil && !current.contains(witness)) else { return false }
        return target.voters.filter { $0 != witness }.count >= Configuration.dataVotersMin
    }

    /// Returns the last index that may be sent to a follower. A witness must not get ahead of the peers that may lead:
    /// if it had an entry that they all lost, it would refuse to vote for any of them. So a witness normally receives
    /// only committed entries. While it is engaged, it also receives the entries that lack only its acknowledgement,
    /// because those are durable on other peers.
    func sendLimit(_ peer: Progress) -> LogIndex {
        guard peer.isWitness else { return log.last.index }
        guard leading.isWitnessEngaged else { return commitIndex }
        return max(commitIndex, reachedIndex(witness: log.last.index) ?? .zero)
    }
}

extension RaftCore {
    /// Starts counting the witness's acknowledgements when a voter with data is unreachable, and stops when all such
    /// voters have caught up.
    mutating func engageWitness() {
        let members = configuration
        guard let witness = members.witness, members.isVoter(witness) else {
            return leading.isWitnessEngaged = false
        }
        let others = leading.progress.filter { $0.id != witness && members.isVoter($0.id) }
        if others.contains(where: { isOutOfReach($0) }) {
            leading.isWitnessEngaged = true
        } else if others.allSatisfy({
            $0.isReplicating && commitIndex.distance(after: $0.match) <= settings.promotionLagMax
        }) {
            leading.isWitnessEngaged = false
        }
    }

    /// True for a silent follower, and for one that cannot store entries because its log is damaged or its disk hangs.
    private func isOutOfReach(_ peer: Progress) -> Bool {
        peer.silentTicks >= settings.electionTicksMin || peer.isAmnesiac || peer.waitingTicks >= settings.saveStallTicks
    }

    /// Counts for each follower how long it has been silent, and how long it has acknowledged nothing new although it
    /// is behind.
    mutating func tickWitness() {
        guard configuration.witness != nil else { return }
        for position in leading.progress.indices {
            leading.progress[position].silentTicks += 1
            let isWaiting = leading.progress[position].match < log.durable
            leading.progress[position].waitingTicks = isWaiting ? leading.progress[position].waitingTicks + 1 : 0
        }
        engageAndCount()
    }

    /// Treats a follower as unreachable at once, after its connection broke and a new one was refused.
    mutating func noteSilence(of peer: PeerID) {
        guard let position = leading.position(of: peer) else { return }
        leading.progress[position].silentTicks = max(
            leading.progress[position].silentTicks, settings.electionTicksMin)
        engageAndCount()
    }

    private mutating func engageAndCount() {
        let wasEngaged = leading.isWitnessEngaged
        engageWitness()
        if leading.isWitnessEngaged, !wasEngaged { commitByCounting() }
    }
}
