// Detects members whose state differs although their logs agree, for example after a bit flip or a bug. Replicas send
// the leader a hash of their state after every `entriesPerStateHash` entries, after each leader's first entry, and
// after each entry that only records log time. A replica that loaded its state from disk requests such an entry.
//
// The majority's hash counts as correct. A replica with another hash is quarantined: it stops applying, serving and
// leading, and fetches the leader's state. If no hash has a majority, only an alarm is raised, until a later comparison
// finds one.
//
// Log time is the store's replicated clock, and an entry that only records it is called a tick. A witness stores no
// data, so it takes no part. The shell is the event loop that does the I/O. A time of `.min` means "never".
import Raft

/// A problem with the replicated state, which the shell logs and reports.
package enum StateAlarm: Hashable, Sendable {
    /// This replica's state is damaged or differs from the majority's, and is being replaced.
    case diverged(LogIndex)
    /// No hash has a majority. The array has each voter's hash in the order of their IDs, or 0 if it reported none.
    case noMajority(LogIndex, [UInt64])
}

/// A state that differs from the majority's. It may be the only copy of another history. It is a class for the same
/// reason as `ReplicaSave`.
package final class DivergedState: Sendable {
    package let state: StateMachine
    /// The members at the state's applied index.
    package let configuration: Configuration

    init(_ state: StateMachine, _ configuration: Configuration) {
        self.state = state
        self.configuration = configuration
    }
}

/// The hashes after the last few compared entries.
struct StateAgreement: Sendable {
    /// The number of compared entries whose hashes are kept.
    static let checkpointsMax = 16
    /// This replica's own hashes.
    private var own: [(index: LogIndex, hash: UInt64)] = []
    /// On the leader: the state hashes that the members reported, by entry, oldest first.
    private var reports: [(index: LogIndex, hashes: [PeerID: UInt64], hasRaisedAlarm: Bool)] = []
    /// On the leader: the last report of each member that has acknowledged no entry in this term yet.
    var earlyReports: [PeerID: (index: LogIndex, hash: UInt64)] = [:]
    /// On the leader: the entry at which no majority agreed on a hash, if none has agreed since.
    private(set) var undecidedAt: LogIndex?
    /// The time since which this replica's state is quarantined; nil while the state is good.
    var quarantinedAt: Int64?
    /// When this replica last asked the leader for its state.
    var stateRequestedAt: Int64 = .min
    /// The state was loaded from disk and has not been compared since.
    var needsComparison = false
    var comparisonRequestedAt: Int64 = .min

    mutating func remember(_ index: LogIndex, _ hash: UInt64) {
        own.append((index, hash))
        if own.count > Self.checkpointsMax { own.removeFirst() }
    }

    func hash(at index: LogIndex) -> UInt64? { own.last { $0.index == index }?.hash }

    /// Forgets everything, after the state was replaced.
    mutating func reset() { self = StateAgreement() }

    mutating func forgetReports() {
        reports = []
        earlyReports = [:]
        undecidedAt = nil
    }

    /// Records a member's hash at an index, and returns the verdict on all hashes that are known for that index.
    mutating func add(
        _ index: LogIndex, _ hash: UInt64, from peer: PeerID, _ members: Configuration
    ) -> Verdict {
        guard let position = position(of: index) else { return .none }
        reports[position].hashes[peer] = hash
        let hashes = reports[position].hashes
        let candidates = Set(members.allVoters.compactMap { hashes[$0] }).sorted()
        // Count each distinct hash like an election, in which a member votes yes if it reported that hash.
        let outcomes = candidates.map { candidate in members.outcome { hashes[$0].map { $0 == candidate } } }
        if let winner = outcomes.firstIndex(of: .won) {
            let majorityHash = candidates[winner]
            if let undecided = undecidedAt, undecided <= index { undecidedAt = nil }
            return .majority(majorityHash, against: hashes.keys.sorted().filter { hashes[$0] != majorityHash })
        }
        guard !candidates.isEmpty, outcomes.allSatisfy({ $0 == .lost }), !reports[position].hasRaisedAlarm else {
            return .none
        }
        reports[position].hasRaisedAlarm = true
        undecidedAt = index
        return .noMajority(members.allVoters.map { hashes[$0] ?? 0 })
    }

    /// The position of `index` in `reports`, where it is added if needed. Nil if the list is full of later indexes.
    private mutating func position(of index: LogIndex) -> Int? {
        if let existing = reports.firstIndex(where: { $0.index == index }) { return existing }
        if reports.count >= Self.checkpointsMax {
            guard reports[0].index < index else { return nil }
            reports.removeFirst()
        }
        let position = reports.firstIndex { $0.index > index } ?? reports.count
        reports.insert((index, [:], false), at: position)
        return position
    }

    enum Verdict {
        /// Nothing new is decided.
        case none
        /// A majority has this hash. The listed members reported another one.
        case majority(UInt64, against: [PeerID])
        case noMajority([UInt64])
    }
}

extension ReplicaCore {
    static var stateRequestIntervalMilliseconds: Int64 { 500 }
    static var comparisonRequestIntervalMilliseconds: Int64 { 5000 }
    /// The maximum size of an entry that only records log time.
    private static var tickBytesMax: Int { 128 }

    /// Whether the state is quarantined. The replica then does not apply entries or serve requests, and avoids leading,
    /// until it has received a new state.
    package var isQuarantined: Bool { stateAgreement.quarantinedAt != nil }

    /// Reports the state's hash to the leader if `entry` is one after which all replicas do so. A leader's first entry
    /// is such an entry, so a new leader learns at once which states differ.
    mutating func reportStateHash(after entry: Entry, isTick: Bool) {
        guard isCompared(entry, isTick: isTick), !raft.settings.isWitness else { return }
        let index = state.appliedIndex, hash = state.stateHash
        stateAgreement.remember(index, hash)
        if raft.isLeader { return receiveStateHash(index, hash, from: id) }
        guard let leader = raft.leader else { return }
        stateAgreement.needsComparison = false
        output.messages.append(Envelope(to: leader, .stateReport(index, hash: hash)))
    }

    /// Whether all replicas report their hash after this entry. An `.empty` entry is a leader's first.
    private func isCompared(_ entry: Entry, isTick: Bool) -> Bool {
        entry.index.rawValue % limits.entriesPerStateHash == 0 || entry.kind == .empty || isTick
    }

    /// The same for an index. The entry is looked up in the log, and decoded only if it is small enough to be a tick.
    private func isCompared(_ index: LogIndex) -> Bool {
        guard index.rawValue % limits.entriesPerStateHash != 0 else { return true }
        guard let entry = raft.entry(at: index) else { return false }
        return isCompared(entry, isTick: entry.data.count <= Self.tickBytesMax && DecodedEntry(entry).isTick)
    }

    /// Asks the leader to compare all members' states, if this state has not been compared since it was loaded. The
    /// request is an ordinary report at the applied index; the leader starts a comparison if it has no hash for that
    /// index.
    mutating func requestComparisonIfNeeded() {
        guard stateAgreement.needsComparison, !isQuarantined, !raft.settings.isWitness, let leader = raft.leader,
            leader != id,
            stateAgreement.comparisonRequestedAt == .min
                || now - stateAgreement.comparisonRequestedAt >= Self.comparisonRequestIntervalMilliseconds
        else { return }
        stateAgreement.comparisonRequestedAt = now
        // Remembers the hash, to compare it with the majority's when that arrives.
        if stateAgreement.hash(at: state.appliedIndex) == nil {
            stateAgreement.remember(state.appliedIndex, state.stateHash)
        }
        output.messages.append(Envelope(to: leader, .stateReport(state.appliedIndex, hash: state.stateHash)))
    }

    /// On the leader: records a member's hash, and sends the majority's hash to every member that differs from it.
    mutating func receiveStateHash(_ index: LogIndex, _ hash: UInt64, from peer: PeerID) {
        let members = raft.configuration.withoutWitness
        guard raft.isLeader, members.contains(peer) else { return }
        raft.peersWithoutState.remove(peer)
        // A report at any other index is a request for a comparison (see `requestComparisonIfNeeded`).
        guard isCompared(index) else {
            leaderTasks.needsStateComparison = true
            return
        }
        // Until the logs have matched, the member may hold another history, even under the same terms.
        guard !raft.followers.contains(where: { $0.id == peer && $0.match == .zero }) else {
            return stateAgreement.earlyReports[peer] = (index, hash)
        }
        if index <= state.appliedIndex, peer != id, stateAgreement.hash(at: index) == nil {
            leaderTasks.needsStateComparison = true
        }
        switch stateAgreement.add(index, hash, from: peer, members) {
        case .none: break
        case .noMajority(let hashes): output.alarms.append(.noMajority(index, hashes))
        case .majority(let majorityHash, let minority):
            for member in minority where member != id {
                output.messages.append(Envelope(to: member, .stateVerdict(index, hash: majorityHash)))
            }
            if minority.contains(id) { receiveVerdict(index, majorityHash) }
        }
    }

    /// On the leader: takes up the reports of members whose logs have matched since they reported.
    mutating func receiveEarlyReports() {
        guard !stateAgreement.earlyReports.isEmpty else { return }
        for follower in raft.followers where follower.match > .zero {
            guard let report = stateAgreement.earlyReports.removeValue(forKey: follower.id) else { continue }
            receiveStateHash(report.index, report.hash, from: follower.id)
        }
    }

    /// Compares the majority's hash at an index with this replica's own, and quarantines the state if they differ.
    mutating func receiveVerdict(_ index: LogIndex, _ hash: UInt64) {
        // Until this log has an entry of the leader's term, that leader may turn out to have another history. The
        // states are compared again after that entry.
        guard raft.isLeader || raft.term(at: raft.commitIndex) == raft.term else { return }
        // While another state is being installed, a mismatch of the old one does not count.
        guard !isQuarantined, installSaveID == nil, stagedState == nil, let own = stateAgreement.hash(at: index),
            own != hash
        else {
            return
        }
        distrustState(at: index)
    }

    /// Quarantines the state, and has the shell mark the database as invalid. The database holds the same wrong state
    /// with valid checksums, so the next start could not detect the problem otherwise.
    package mutating func distrustState(at index: LogIndex) {
        guard !isQuarantined else { return }
        stateAgreement.quarantinedAt = now
        output.alarms.append(.diverged(index))
        output.invalidatesStateDatabase = true
        if !isLoadingState { output.divergedState = DivergedState(state, committedConfiguration) }
        committed.drop()
        cancelSnapshotTransfers()
        raft.suspendApplying()
    }

    /// Quarantines a state that was found damaged on disk.
    mutating func quarantineAtStart() {
        stateAgreement.quarantinedAt = now
        output.alarms.append(.diverged(state.appliedIndex))
        raft.suspendApplying()
    }

    /// Requests the leader's state, and repeats the request until it arrives.
    mutating func requestStateIfQuarantined() {
        guard isQuarantined, snapshotReceiver == nil, stagedState == nil, let leader = raft.leader, leader != id,
            now - max(stateAgreement.stateRequestedAt, 0) >= Self.stateRequestIntervalMilliseconds
                || stateAgreement.stateRequestedAt == .min
        else { return }
        stateAgreement.stateRequestedAt = now
        output.messages.append(Envelope(to: leader, .stateWanted))
    }

    /// On the leader: sends its state to a quarantined member that asked for it.
    mutating func sendState(to peer: PeerID) {
        guard raft.isLeader, !lacksState, raft.configuration.contains(peer),
            !snapshotSenders.contains(where: { $0.peer == peer })
        else { return }
        beginSnapshot(to: peer, isRepair: true)
    }

    /// For simulations: corrupts the state like a bit flip in memory. With `isWritten`, the corruption also reaches the
    /// database, as part of the last unwritten revision. Returns false if the corruption would not persist.
    @discardableResult
    package mutating func flipState(isWritten: Bool = false) -> Bool {
        guard committed.execution == nil, !isLoadingState else { return false }
        state.flip(isWritten: isWritten)
        return true
    }
}

extension StateMachine {
    /// A key that no client uses.
    package static let flippedKey = Key([0xff, 0xff])

    mutating func flip(isWritten: Bool) {
        let old = tree.get(Self.flippedKey)
        let version = (old?.version ?? 0) &+ 1
        let record = KeyValue(
            key: Self.flippedKey, value: [], createRevision: revision, modRevision: revision, version: version)
        tree.put(record)
        account(added: record, removed: old)
        guard isWritten, let last = unsaved.events.indices.last else { return }
        unsaved.events[last].events.append(KVEvent(kind: .put, current: record, previous: old))
    }
}
