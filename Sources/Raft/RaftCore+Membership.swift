// Membership changes and leadership transfer: joint consensus (Raft §6), learners, and transfer (Raft thesis §3.10). A
// configuration takes effect when it is appended, and is reverted if its entry is truncated.

extension RaftCore {
    /// The configuration in force: the latest one in the log, committed or not.
    package var configuration: Configuration { configurations[configurations.count - 1].value }
    package var configurationIndex: LogIndex { configurations[configurations.count - 1].index }

    /// The configuration at an index; nil if that part of the log is compacted.
    package func configuration(at index: LogIndex) -> Configuration? {
        configurations.last { $0.index <= index }?.value
    }

    /// Starts a membership change to `target`, whose `outgoing` is ignored. A change of voters takes two entries, and
    /// the leader appends the second one by itself. A new voter must be a learner that has caught up.
    package mutating func proposeConfiguration(_ target: Configuration) throws(ConfigurationRefusal) -> Appended {
        guard isLeader, fault == nil else { throw .notLeader(leader) }
        try check(target)
        let current = configuration
        let isJoint = target.voters != current.voters
        let next = Configuration(
            voters: target.voters, outgoing: isJoint ? current.voters : [], learners: target.learners,
            witness: target.witness ?? current.witness
        ).following(current)
        guard next != current else { throw .unchanged }
        appendConfiguration(next)
        return Appended(term: term, first: log.last.index, last: log.last.index)
    }

    private func check(_ target: Configuration) throws(ConfigurationRefusal) {
        guard !configuration.isJoint, configurationIndex <= commitIndex, commitIndex >= leading.termStart,
            leading.transfer == nil
        else { throw .changeInProgress }
        guard !target.voters.isEmpty else { throw .noVoters }
        guard target.peers.count <= Configuration.peersMax else { throw .tooManyPeers }
        if let used = target.peers.first(where: configuration.former.contains) { throw .usedID(used) }
        guard placesWitness(target) else { throw .witnessMisplaced }
        for voter in target.voters where !configuration.isVoter(voter) {
            guard let position = leading.position(of: voter), leading.progress[position].isActive,
                leading.progress[position].match > .zero,
                commitIndex.distance(after: leading.progress[position].counted) <= settings.promotionLagMax
            else { throw .notCaughtUp(voter) }
        }
    }

    private mutating func appendConfiguration(_ next: Configuration) {
        appendOwn(Entry(term: term, index: log.last.index.next, kind: .configuration, data: next.encode()))
    }

    /// Finishes a membership change after its entry is committed: ends the joint phase, or resigns if this leader is no
    /// longer a voter.
    mutating func advanceConfiguration() {
        guard configurationIndex <= commitIndex else { return }
        if configuration.isJoint {
            let settled = Configuration(
                voters: configuration.voters, learners: configuration.learners, witness: configuration.witness)
            appendConfiguration(settled.following(configuration))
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
    private mutating func trackPeers() {
        guard isLeader else { return }
        let members = configuration.peers
        let old = leading.progress
        for progress in old where !members.contains(progress.id) && !leading.isLeaving(progress.id) {
            leading.leaving.append(Leaving(peer: progress.id, index: configurationIndex))
        }
        leading.leaving.removeAll { members.contains($0.peer) }
        let next = log.last.index
        leading.isWitnessEngaged = leading.isWitnessEngaged && configuration.witness != nil
        leading.progress = (members + leading.leaving.map(\.peer)).sorted().filter { $0 != id }.map { peer in
            var progress = old.first { $0.id == peer } ?? Progress(id: peer, next: next, isActive: true)
            progress.isWitness = progress.isWitness || configuration.witness == peer
            return progress
        }
        if let target = leading.transfer?.target, !configuration.isVoter(target) { leading.transfer = nil }
    }

    /// Stops tracking a removed peer once it knows of its removal, or `electionTicksMax` ticks after the commit. Until
    /// then the peer receives the log, because a peer that missed its removal would keep asking for votes.
    mutating func tickLeaving() {
        guard !leading.leaving.isEmpty else { return }
        let (state, commit, patience) = (leading, commitIndex, settings.electionTicksMax)
        leading.leaving = state.leaving.compactMap { leaving in
            guard commit >= leaving.index else { return leaving }
            let isTold = state.position(of: leaving.peer).map {
                state.progress[$0].match >= leaving.index && state.progress[$0].commitSent >= leaving.index
            }
            guard isTold != true, leaving.elapsed < patience else { return nil }
            return Leaving(peer: leaving.peer, index: leaving.index, elapsed: leaving.elapsed + 1)
        }
        let kept = configuration.peers + leading.leaving.map(\.peer)
        leading.progress.removeAll { !kept.contains($0.id) }
    }
}

extension RaftCore {
    /// Appends an entry on a leader or a follower. A configuration entry takes effect at once.
    mutating func appendToLog(_ entry: Entry) {
        log.append(settings.isWitness ? entry.stripped : entry)
        guard entry.kind == .configuration, let value = Configuration(decoding: entry.data) else { return }
        configurations.append((entry.index, value))
        guard knowsItsRole() else { return }
        trackPeers()
    }

    mutating func truncate(from index: LogIndex) {
        log.truncate(from: index)
        for position in saves.indices {
            saves[position].through = saves[position].through.map { min($0, index.previous) }
        }
        while configurations.count > 1, configurationIndex >= index { configurations.removeLast() }
    }

    mutating func readConfigurations(after index: LogIndex) {
        var found: [(index: LogIndex, value: Configuration)] = []
        log.forEach(after: index) { entry in
            guard entry.kind == .configuration, let value = Configuration(decoding: entry.data) else { return }
            found.append((entry.index, value))
        }
        configurations += found
    }
}

extension RaftCore {
    /// Transfers leadership to `target`, or by default to the most up-to-date voter. Proposals are refused until the
    /// target has taken over, or until the attempt is given up after `electionTicksMin` ticks.
    package mutating func transferLeadership(to target: PeerID? = nil) throws(TransferRefusal) {
        guard isLeader, fault == nil else { throw .notLeader(leader) }
        guard let peer = target ?? transferTarget, peer != id, configuration.dataVoters.contains(peer),
            leading.position(of: peer) != nil
        else { throw .noTarget }
        leading.transfer = Transfer(target: peer)
        finishTransfer()
    }

    /// The reachable voter with the longest log, preferably one that has loaded its state. A leader that is still
    /// loading its own state never chooses a voter that is loading too.
    private var transferTarget: PeerID? {
        let able = leading.progress.filter {
            $0.isActive && $0.isReplicating && configuration.dataVoters.contains($0.id) && $0.counted >= commitIndex
        }
        let ready = able.filter { !peersWithoutState.contains($0.id) }
        return (ready.isEmpty && !isAwaitingState ? able : ready)
            .max { ($0.match, $1.id) < ($1.match, $0.id) }?.id
    }

    /// Asks the target to campaign once it has the whole log.
    mutating func finishTransfer() {
        guard isLeader, let target = leading.transfer?.target, let position = leading.position(of: target),
            leading.progress[position].match == log.last.index
        else { return }
        askToCampaign(target)
    }

    /// Hands leadership over at once, because this leader's disk hangs or its state is unusable: the target needs only
    /// the committed entries.
    mutating func handOver() {
        guard leading.transfer == nil, let target = transferTarget else { return }
        leading.transfer = Transfer(target: target)
        askToCampaign(target)
    }

    /// Tells the target to campaign now. Such a campaign overrides leader stickiness and lease promises.
    private mutating func askToCampaign(_ target: PeerID) {
        if hasLease { leaseFigures.endedByTransfer += 1 }
        leading.hasAskedToCampaign = true
        send(to: target, .timeoutNow)
    }
}
