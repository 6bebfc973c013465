// Membership changes and leadership transfer: joint consensus (Raft §6), learners, and transfer (Raft thesis §3.10). A
// configuration takes effect when it is appended, and is reverted if its entry is truncated.
//
// `leaderState.progress` has the leader's replication state for each follower, and `leaderState.termStart` is the index
// of the leader's first entry. A witness is a member that votes but stores no commands.

extension RaftCore {
    /// The configuration in force: the latest one in the log, committed or not.
    package var configuration: Configuration { configurations[configurations.count - 1].value }
    /// The index from which `configuration` applies.
    package var configurationIndex: LogIndex { configurations[configurations.count - 1].index }

    /// The configuration at an index; nil if that part of the log is compacted.
    package func configuration(at index: LogIndex) -> Configuration? {
        configurations.last { $0.index <= index }?.value
    }

    /// Starts a membership change to `target`, whose `outgoing` is ignored. A change of voters takes two entries, and
    /// the leader appends the second one by itself. A new voter must be a learner that has caught up.
    package mutating func proposeConfiguration(_ target: Configuration) throws(ConfigurationRefusal) -> Appended {
        guard isLeader, fault == nil else { throw .notLeader(leader) }
        try validateChange(target)
        let current = configuration
        let isJoint = target.voters != current.voters
        let next = Configuration(
            voters: target.voters, outgoing: isJoint ? current.voters : [], learners: target.learners,
            witness: target.witness ?? current.witness
        ).asSuccessor(of: current)
        guard next != current else { throw .unchanged }
        appendConfiguration(next)
        return Appended(term: term, first: log.last.index, last: log.last.index)
    }

    private func validateChange(_ target: Configuration) throws(ConfigurationRefusal) {
        guard !configuration.isJoint, configurationIndex <= commitIndex, commitIndex >= leaderState.termStart,
            leaderState.transfer == nil
        else { throw .changeInProgress }
        guard !target.voters.isEmpty else { throw .noVoters }
        guard target.peers.count <= Configuration.peersMax else { throw .tooManyPeers }
        if let used = target.peers.first(where: configuration.former.contains) { throw .usedID(used) }
        guard obeysWitnessRules(target) else { throw .witnessMisplaced }
        for voter in target.voters where !configuration.isVoter(voter) {
            guard let position = leaderState.position(of: voter), leaderState.progress[position].isActive,
                leaderState.progress[position].matchForQuorum > .zero,
                commitIndex.distance(after: leaderState.progress[position].matchForQuorum) <= settings.promotionLagMax
            else { throw .notCaughtUp(voter) }
        }
    }

    private mutating func appendConfiguration(_ next: Configuration) {
        appendAsLeader(Entry(term: term, index: log.last.index.next, kind: .configuration, data: next.encode()))
    }

    /// Finishes a membership change after its entry is committed: ends the joint phase, or resigns if this leader is no
    /// longer a voter.
    mutating func advanceConfiguration() {
        guard configurationIndex <= commitIndex else { return }
        if configuration.isJoint {
            let finalConfiguration = Configuration(
                voters: configuration.voters, learners: configuration.learners, witness: configuration.witness)
            appendConfiguration(finalConfiguration.asSuccessor(of: configuration))
        } else if !configuration.isVoter(id) {
            resign()
        }
    }

    /// Sends all followers the commit index, asks the most advanced voter to take over, and becomes a follower.
    private mutating func resign() {
        replicate()
        if let target = transferTarget { askToCampaign(target) }
        becomeFollower(term: term, leader: nil)
    }

    /// Updates the list of followers. Removed peers stay in it until they know of their removal.
    private mutating func updateProgressList() {
        guard isLeader else { return }
        let members = configuration.peers
        let old = leaderState.progress
        for progress in old where !members.contains(progress.id) && !leaderState.isLeaving(progress.id) {
            leaderState.leaving.append(LeavingPeer(peer: progress.id, index: configurationIndex))
        }
        leaderState.leaving.removeAll { members.contains($0.peer) }
        // A new peer is probed with the last entry, which is the configuration that added it.
        let next = log.last.index
        leaderState.isWitnessEngaged = leaderState.isWitnessEngaged && configuration.witness != nil
        leaderState.progress = (members + leaderState.leaving.map(\.peer)).sorted().filter { $0 != id }.map { peer in
            var progress = old.first { $0.id == peer } ?? Progress(id: peer, next: next, isActive: true)
            progress.isWitness = progress.isWitness || configuration.witness == peer
            return progress
        }
        if let target = leaderState.transfer?.target, !configuration.isVoter(target) { leaderState.transfer = nil }
    }

    /// Stops tracking a removed peer once it knows of its removal, or `electionTicksMax` ticks after the commit. Until
    /// then the peer receives the log, because a peer that missed its removal would keep asking for votes.
    mutating func tickLeaving() {
        guard !leaderState.leaving.isEmpty else { return }
        let (state, commit, timeoutTicks) = (leaderState, commitIndex, settings.electionTicksMax)
        leaderState.leaving = state.leaving.compactMap { leaving in
            guard commit >= leaving.index else { return leaving }
            let knowsOfRemoval = state.position(of: leaving.peer).map {
                state.progress[$0].match >= leaving.index && state.progress[$0].commitSent >= leaving.index
            }
            guard knowsOfRemoval != true, leaving.elapsed < timeoutTicks else { return nil }
            return LeavingPeer(peer: leaving.peer, index: leaving.index, elapsed: leaving.elapsed + 1)
        }
        let trackedPeers = configuration.peers + leaderState.leaving.map(\.peer)
        leaderState.progress.removeAll { !trackedPeers.contains($0.id) }
    }
}

extension RaftCore {
    /// Appends an entry on a leader or a follower. A configuration entry takes effect at once.
    mutating func appendToLog(_ entry: Entry) {
        log.append(settings.isWitness ? entry.stripped : entry)
        guard entry.kind == .configuration, let value = Configuration(decoding: entry.data) else { return }
        configurations.append((entry.index, value))
        // Sets `fault` if the new configuration and the settings disagree on whether this peer is a witness.
        guard verifyWitnessRole() else { return }
        updateProgressList()
    }

    /// Drops the entries from `index` on, and reverts the configurations among them.
    mutating func truncate(from index: LogIndex) {
        log.truncate(from: index)
        // A running save makes durable only those of its entries that are still in the log.
        for position in pendingSaves.indices {
            pendingSaves[position].through = pendingSaves[position].through.map { min($0, index.previous) }
        }
        while configurations.count > 1, configurationIndex >= index { configurations.removeLast() }
    }

    /// At startup: adds the configuration entries after `index` to `configurations`.
    mutating func readConfigurations(after index: LogIndex) {
        var decoded: [(index: LogIndex, value: Configuration)] = []
        log.forEach(after: index) { entry in
            guard entry.kind == .configuration, let value = Configuration(decoding: entry.data) else { return }
            decoded.append((entry.index, value))
        }
        configurations += decoded
    }
}

extension RaftCore {
    /// Transfers leadership to `target`, or by default to the most up-to-date voter. Proposals are refused until the
    /// target has taken over, or until the attempt is given up after `electionTicksMin` ticks.
    package mutating func transferLeadership(to target: PeerID? = nil) throws(TransferRefusal) {
        guard isLeader, fault == nil else { throw .notLeader(leader) }
        guard let peer = target ?? transferTarget, peer != id, configuration.dataVoters.contains(peer),
            leaderState.position(of: peer) != nil
        else { throw .noTarget }
        leaderState.transfer = Transfer(target: peer)
        continueTransfer()
    }

    /// The reachable voter with the longest log, preferably one that has loaded its state. A leader that is still
    /// loading its own state never chooses a voter that is loading too.
    private var transferTarget: PeerID? {
        let eligible = leaderState.progress.filter {
            $0.isActive && $0.isReplicating && configuration.dataVoters.contains($0.id)
                && $0.matchForQuorum >= commitIndex
        }
        let withState = eligible.filter { !peersWithoutState.contains($0.id) }
        // Among equally long logs the lowest ID wins.
        return (withState.isEmpty && !isLoadingState ? eligible : withState)
            .max { ($0.match, $1.id) < ($1.match, $0.id) }?.id
    }

    /// Asks the target to campaign once it has the whole log.
    mutating func continueTransfer() {
        guard isLeader, let target = leaderState.transfer?.target, let position = leaderState.position(of: target),
            leaderState.progress[position].match == log.last.index
        else { return }
        askToCampaign(target)
    }

    /// Hands leadership over at once, because this leader's disk hangs or its state is unusable: the target needs only
    /// the committed entries.
    mutating func transferLeadershipAtOnce() {
        guard leaderState.transfer == nil, let target = transferTarget else { return }
        leaderState.transfer = Transfer(target: target)
        askToCampaign(target)
    }

    /// Tells the target to campaign now. The others vote in such a campaign even if they have a recent leader or have
    /// promised, for lease reads, not to vote.
    private mutating func askToCampaign(_ target: PeerID) {
        if hasLease { leaseCounters.endedByTransfer += 1 }
        leaderState.hasAskedToCampaign = true
        send(to: target, .timeoutNow)
    }
}
