// Publishes the replica's status for other threads, after each round of the loop.
import KVCore
import Raft
import Synchronization

extension ReplicaLoop {
    /// Reads the core without copying it. The `inout` access is exclusive. Without that, the compiler would copy the
    /// large `core` property, and retain all its references, for each call into another module.
    @inline(never)
    func readCore<Value>(_ read: (inout ReplicaCore) -> Value) -> Value { read(&core) }

    /// Updates the published numbers in place, and names and members only if they changed. `core` is `inout` to avoid a
    /// copy, as in `readCore`.
    func publishStatus(_ core: inout ReplicaCore) {
        let numbers = core.numbers
        counters.appliedTotal = numbers.appliedIndex.rawValue
        counters.changes = core.changes
        counters.readsByLeaseTotal = core.raft.leaseCounters.reads
        status.withLock { status in
            if status.leader != numbers.leader || hasNewMembers { updateMembers(&status, numbers.leader) }
            copy(numbers, of: &core, into: &status)
        }
        hasNewMembers = false
        publishService(&core)
    }

    /// Also runs before a round's outputs, so that a request which they release finds the lapse that has held it.
    func publishService(_ core: inout ReplicaCore) {
        let obstacle = core.judgeReads(), term = core.raft.term
        let hasBegun = status.withLock { $0.service.observe(obstacle, term: term, revision: $0.revision, now: .now) }
        if hasBegun { for observe in interruptionObservers { observe() } }
    }

    private func updateMembers(_ status: inout ReplicaStatus, _ leader: PeerID?) {
        status.leader = leader
        status.members = members
        for i in status.members.indices where status.members[i].id == leader { status.members[i].isLeader = true }
        status.leaderName = leader == configuration.id ? configuration.name : members.first { $0.id == leader }?.name
    }

    private func copy(_ numbers: ReplicaCore.Numbers, of core: inout ReplicaCore, into status: inout ReplicaStatus) {
        switch numbers.role {
        case .leader: status.role = .leader
        case .candidate: status.role = .candidate
        case .follower: status.role = numbers.isLearner ? .learner : .follower
        }
        status.term = numbers.term
        status.commitIndex = numbers.commitIndex
        status.appliedIndex = numbers.appliedIndex
        status.revision = numbers.revision
        status.compactRevision = numbers.compactRevision
        status.leaderlessSince = numbers.leader == nil ? status.leaderlessSince ?? .now : nil
        status.syncSeconds = Double(core.raft.sustainedSyncTicks) * Double(core.limits.tickMilliseconds) / 1000
        status.writeDelayMilliseconds = Int64(core.raft.writeDelayTicks) * core.limits.tickMilliseconds
        status.stateTroubles = numbers.stateTroubles
        // `lag` is the number of committed entries that are not applied yet. A quarantined state is wrong or damaged.
        status.isBehind = numbers.isQuarantined || core.isLoadingState || numbers.lag > 1000
        status.keyCount = numbers.keyCount
        status.stateBytes = numbers.stateBytes
        status.stateBytesMax = core.limits.stateBytesMax
        status.logBytes = core.raft.logBytes
        status.transfers = core.transfers
        status.watchCount = numbers.watchCount
        status.leaseCount = numbers.leaseCount
        status.refusesGrowth = numbers.refusesGrowth
        status.entryVersion = numbers.entryVersion
        status.pendingProposals = outcomes.count
        status.isWitnessCounting = core.raft.isWitnessEngaged
        // `mayHaveLostItsDisk` is true from a start with an empty disk until the member has caught up.
        status.hasJoined =
            numbers.appliedIndex > .zero && !(configuration.joins && core.raft.mayHaveLostItsDisk)
            && core.raft.configuration.contains(configuration.id)
        status.counters = counters
    }
}
