// A witness votes, and stores the log without its commands: index and term of each entry, and complete configurations.
// That is enough to vote and to match logs. It never leads, because it has no commands to send (docs/decisions/0009).
// Its acknowledgement does not mean that the data is stored, so the leader counts it only while a voter with data is
// out of reach.

extension RaftCore {
    /// True while this peer leads and counts the witness's acknowledgements.
    package var isWitnessEngaged: Bool {
        if case .leader(let state) = role { return state.isWitnessEngaged }
        return false
    }

    /// Checks that this peer's settings and the cluster's configuration agree on whether it is a witness. Sets `fault`
    /// otherwise: commands would be lost, or count as stored when they are not.
    mutating func knowsItsRole() -> Bool {
        guard configuration.contains(id), settings.isWitness != (configuration.witness == id) else { return true }
        fault =
            settings.isWitness
            ? "this peer is a witness and the cluster takes it for one with data"
            : "the cluster takes this peer for a witness, and it is none"
        return false
    }

    /// Whether `target` has at most one witness, beside at least `dataVotersMin` voters with data, and turns no member
    /// into a witness or back.
    func placesWitness(_ target: Configuration) -> Bool {
        let current = configuration
        if let old = current.witness, target.contains(old), target.witness != old { return false }
        guard let witness = target.witness else { return true }
        let isKnown = current.witness == witness
        guard isKnown || (current.witness == nil && !current.contains(witness)) else { return false }
        return target.voters.filter { $0 != witness }.count >= Configuration.dataVotersMin
    }

    /// The last index that a follower is sent. A witness must not get ahead of the peers that may lead: if it had an
    /// entry that they all lost, it would refuse to vote for any of them, even while it is being removed. While its
    /// acknowledgements do not count, it receives committed entries; otherwise also those that only lack its
    /// acknowledgement, which are durable on other peers.
    func sendLimit(_ peer: Progress) -> LogIndex {
        guard peer.isWitness else { return log.last.index }
        guard leading.isWitnessEngaged else { return commitIndex }
        return max(commitIndex, reachedIndex(witness: log.last.index) ?? .zero)
    }
}

extension RaftCore {
    /// Begins to count the witness as soon as a voter with data is out of reach; ends when all of them keep up again.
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

    /// Counts the ticks since each follower answered, and since it was up to date.
    mutating func tickWitness() {
        guard configuration.witness != nil else { return }
        for position in leading.progress.indices {
            leading.progress[position].silentTicks += 1
            let isWaiting = leading.progress[position].match < log.durable
            leading.progress[position].waitingTicks = isWaiting ? leading.progress[position].waitingTicks + 1 : 0
        }
        engageAndCount()
    }

    /// The connection to a follower broke and another was refused.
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
