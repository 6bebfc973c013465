// The store of one master process: it follows the shared log with a delay, and answers as `Replica` does, with the same
// time limits. A stopped member stays stopped; a restarted master gets a new one.
import KVCore
import KVReplica
import Objects
import Raft

final class StoreMember: ReplicatedStore, @unchecked Sendable {
    private static let limits = ReplicaLimits()

    private struct Watch {
        var id: WatchID
        var range: KeyRange
        var after: Revision
        var deliver: @Sendable (WatchDelivery) -> Void
    }

    let machine: Machine
    /// Gets the term when this member begins to lead, and nil when it has stopped leading.
    var onLeadership: (Term?) -> Void = { _ in }
    /// A planted mistake may change each transaction.
    var alter: (Txn) -> Txn = { $0 }
    var isCutOff = false { didSet { changed() } }
    /// The member's disk hangs: it votes and applies nothing.
    var isStalled = false { didSet { follow() } }
    private(set) var isStopped = false
    private(set) var applied: KVView
    private let log: SharedLog
    private var watches: [Watch] = []
    private var watchCount: UInt64 = 0
    private var waiters: [(revision: Revision, done: () -> Void)] = []
    private var isFollowing = false
    private var leadingTerm: Term?

    init(_ log: SharedLog, on machine: Machine) {
        (self.log, self.machine) = (log, machine)
        applied = log.newest
    }

    var isReachable: Bool { !isStopped && !isCutOff }
    private var hasLeader: Bool { isReachable && log.leader != nil }

    func stop() {
        isStopped = true
        changed()
        endWatches(.ended(.stopped))
    }

    private func changed() {
        log.reconsider()
        follow()
    }

    // MARK: applying

    /// Applies the revisions that this member lacks, after a short delay.
    func follow() {
        guard !isFollowing else { return }
        isFollowing = true
        timeline.after(timeline.chance.number(0...2)) { [self] in
            isFollowing = false
            if isReachable && !isStalled { machine.run { catchUp() } }
        }
    }

    private func catchUp() {
        if applied.revision < log.oldest {
            applied = log.newest
            endWatches(.reset)
        }
        while let commit = log.commit(applied.revision.next) {
            applied = commit.view
            for watch in watches { deliver(commit, to: watch) }
        }
        let due = waiters.filter { $0.revision <= applied.revision }
        waiters.removeAll { $0.revision <= applied.revision }
        for waiter in due { waiter.done() }
    }

    private func deliver(_ commit: Commit, to watch: Watch) {
        let events = commit.events.filter { watch.range.contains($0.current.key) }
        guard commit.view.revision > watch.after, !events.isEmpty else { return }
        watch.deliver(.events(revision: commit.view.revision, events))
    }

    private func endWatches(_ reason: WatchDelivery) {
        let ended = watches
        watches = []
        for watch in ended { watch.deliver(reason) }
    }

    /// Calls `done` once this member has everything that is committed now.
    private func whenCurrent(_ done: @escaping () -> Void) {
        waiters.append((log.revision, done))
        follow()
    }

    // MARK: leadership

    func gainLeadership(_ term: Term) {
        whenCurrent { [self] in
            guard log.term == term else { return }
            if leadingTerm != nil { onLeadership(nil) }
            leadingTerm = term
            onLeadership(term)
        }
    }

    func loseLeadership(after delay: Milliseconds) {
        guard let term = leadingTerm else { return }
        timeline.after(delay) { [self] in
            guard leadingTerm == term else { return }
            leadingTerm = nil
            machine.run { onLeadership(nil) }
        }
    }

    // MARK: requests

    /// Holds a request until there is a leader, and answers it exactly once within the store's time limit.
    private func request<Value>(
        late: ProposeError, _ done: @escaping (Result<Value, ProposeError>) -> Void,
        _ work: @escaping (_ answer: @escaping (Result<Value, ProposeError>) -> Void) -> Void
    ) {
        var isAnswered = false
        func answer(_ result: Result<Value, ProposeError>) {
            guard !isAnswered else { return }
            isAnswered = true
            done(result)
        }
        func attempt(until end: Milliseconds) {
            if isStopped { return answer(.failure(.stopped)) }
            if hasLeader { return work(answer) }
            guard timeline.now < end else { return answer(.failure(.noLeader)) }
            timeline.after(20) { attempt(until: end) }
        }
        timeline.after(Self.limits.requestTimeoutMilliseconds) { answer(.failure(late)) }
        timeline.after(timeline.chance.number(0...2)) { attempt(until: timeline.now + Self.limits.holdMilliseconds) }
    }

    private func execute(_ command: Command, fence: Term?, _ done: @escaping (Result<Outcome, ProposeError>) -> Void) {
        let writer = Writer.current
        request(late: .unknownOutcome, done) { [self] answer in
            log.append(command, fence: fence, by: writer) { result in self.whenCurrent { answer(result) } }
        }
    }

    func propose(_ txn: Txn, fence: Term?, _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void) {
        execute(.txn(alter(txn)), fence: fence) { result in
            switch result {
            case .success(.txn(let answer)): done(.success(answer))
            case .success(.refused(let refusal)): done(.failure(.refused(refusal)))
            case .success(let other): preconditionFailure("a transaction was answered with \(other)")
            case .failure(let error): done(.failure(error))
            }
        }
    }

    func barrier(_ done: @escaping @Sendable (Result<Void, ProposeError>) -> Void) {
        request(late: .noLeader, done) { [self] answer in whenCurrent { answer(.success(())) } }
    }

    func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID {
        let result: Result<Outcome, ProposeError> = await withCheckedContinuation { continuation in
            execute(.grantLease(.none, ttlMilliseconds: ttlSeconds * 1000), fence: nil) {
                continuation.resume(returning: $0)
            }
        }
        guard case .lease(let lease, let lifetime) = try result.get() else { throw .overloaded }
        timeline.after(lifetime) { [log] in log.append(.revokeLease(lease), fence: nil, by: Writer.current) { _ in } }
        return lease
    }

    func view() -> KVView { applied }

    func view(
        at revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<KVView, HistoryError>) -> Void
    ) {
        guard revision <= applied.revision else { return done(.failure(.refused(.future(applied.revision)))) }
        guard let commit = log.commit(revision) else { return done(.failure(.refused(.compacted(log.oldest)))) }
        done(.success(commit.view))
    }

    func watch(_ range: KeyRange, after: Revision?, _ deliver: @escaping @Sendable (WatchDelivery) -> Void) -> WatchID {
        watchCount += 1
        let watch = Watch(
            id: WatchID(rawValue: watchCount), range: range, after: after ?? applied.revision, deliver: deliver)
        if isStopped {
            deliver(.ended(.stopped))
        } else if watch.after < log.oldest {
            deliver(.compacted(log.oldest))
        } else {
            for revision in stride(from: watch.after.rawValue + 1, through: applied.revision.rawValue, by: 1) {
                if let commit = log.commit(Revision(revision)) { self.deliver(commit, to: watch) }
            }
            if watch.after <= applied.revision { deliver(.progress(applied.revision)) }
            watches.append(watch)
        }
        return watch.id
    }

    /// Tells each watch how far this member is, as `Replica` does from time to time.
    func tellProgress() {
        for watch in watches where watch.after <= applied.revision { watch.deliver(.progress(applied.revision)) }
    }

    func cancel(_ watch: WatchID) { watches.removeAll { $0.id == watch } }

    var interruption: Interruption? { hasLeader ? nil : Interruption(.noLeader, since: .now, patience: .zero) }
    var lapses: UInt64 { 0 }
    var revisionBeforeStall: Revision? { nil }
    var isBehind: Bool { false }
    var isQuarantined: Bool { false }
    var refusesGrowth: Bool { false }
}
