// The public interface of the replicated store: propose, read, watch, and observe leadership. It is thread-safe: calls
// are posted to a mailbox that one event loop drains. The consensus logic is in `ReplicaCore`.
import KVCore
import Logging
import NIOCore
import NIOPosix
import Raft
import Synchronization
import System

/// One member of the replicated store.
package final class Replica: Sendable {
    package let configuration: ReplicaConfiguration
    let loop: ReplicaLoop
    private let group: MultiThreadedEventLoopGroup
    private let port = Atomic<Int>(0)
    private let lastWatchID = Atomic<UInt64>(0)
    /// Limits the concurrent reads of history from disk.
    package let historyReads = HistoryReads()
    /// Members that are being added again after they lost their disks.
    let readmitting = Mutex<Set<PeerID>>([])
    /// When the loss of the majority was last logged.
    let majorityLossLoggedAt = Mutex<ContinuousClock.Instant?>(nil)

    /// Opens (or makes) the data directory and reads its log. Throws when it is locked, damaged or unwritable.
    package init(_ requested: ReplicaConfiguration) throws {
        if let obstacle = try StoreMount.obstacle(to: requested.dataDirectory) { throw ConfigurationError(obstacle) }
        let configuration = try requested.withStoredIdentity()
        try configuration.validate()
        try configuration.writeWitnessIdentityIfNeeded()
        self.configuration = configuration
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        group.next().execute { WorkerThread.setNiceness(WorkerThread.urgentNiceness) }
        let mailbox = Mailbox(inputsMax: configuration.pendingProposalsMax)
        do { loop = try ReplicaLoop(configuration, group.next(), mailbox) } catch {
            group.shutdownGracefully { _ in }
            throw error
        }
    }

    /// Starts listening for peers, voting and acknowledging entries. Returns when the state has been read from disk and
    /// can be served. There may be no leader yet; `onLeadership` reports one.
    package func start() async throws {
        // Sets the handler for peers that lost their disks and ask to be added again.
        loop.readmission.withLock { readmission in
            readmission = .init { [weak self] peer in
                await self?.readmit(peer) ?? .refused("the member is shutting down")
            }
        }
        port.store(try await loop.start().get(), ordering: .relaxed)
        try await loop.whenStateIsLoaded().get()
    }

    /// Transfers leadership, answers waiting calls, and ends.
    package func stop() async {
        await handOverLeadership()
        await end(isGraceful: true)
    }

    /// Ends at once, as in a crash, without a transfer or a last write. For tests.
    package func halt() async { await end(isGraceful: false) }

    private func end(isGraceful: Bool) async {
        let endThreads: (@Sendable () -> Void)? = await loop.call(orElse: nil) { $0.end(isGraceful: isGraceful) }
        endThreads?()
        do { try await group.shutdownGracefully() } catch {
            configuration.logger.warning("cannot shut down the event loop", metadata: ["error": "\(error)"])
        }
    }

    /// The bound port of the peer listener; 0 without one.
    package var peerPort: Int { port.load(ordering: .relaxed) }

    // MARK: Metrics

    package var metrics: ReplicaMetrics { loop.metrics }

    /// Starts measuring the round-trip times to the peers. The results appear in `metrics` shortly afterwards.
    /// Here and below, the closure of a `.run` input gets the loop, or nil if the replica has ended.
    package func measurePeers() { loop.post(.run { $0?.measurePeers() }) }

    // MARK: Writes

    /// Executes the transaction at most once. With a `fence`, the transaction takes effect only if the leader appends
    /// it in that term.
    package func propose(_ txn: Txn, fence: Term? = nil) async throws(ProposeError) -> TxnResult {
        let result = await withUnsafeContinuation {
            (continuation: UnsafeContinuation<Result<TxnResult, ProposeError>, Never>) in
            propose(txn, fence: fence) { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// Proposes a transaction with a callback. `done` is called on the replica's thread and must be quick.
    package func propose(
        _ txn: Txn, fence: Term?, _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void
    ) {
        guard txn.mayReadPastRevision, !txn.pastRanges.isEmpty else { return proposeUnchanged(txn, fence: fence, done) }
        Task { done(await proposeWithPastReads(txn, fence: fence)) }
    }

    /// Proposes the transaction as it is. Reads at past revisions get empty results, which `proposeWithPastReads` fills
    /// in.
    func proposeUnchanged(
        _ txn: Txn, fence: Term?, auth: UInt64? = nil,
        _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void
    ) {
        loop.post(
            .propose(Command(txn, auth: auth), fence: fence) { result in
                switch ProposeError.checked(result) {
                case .success(.txn(let result)): done(.success(result))
                case .success: done(.failure(.unknownOutcome))
                case .failure(let error): done(.failure(error))
                }
            })
    }

    /// Removes history below the revision; refused when it is compacted already or in the future.
    package func compact(to revision: Revision) async throws(ProposeError) { _ = try await execute(.compact(revision)) }

    /// Grants a lease. If `id` is `.none`, the store picks one.
    package func grantLease(
        _ id: LeaseID, ttlSeconds: Int64
    ) async throws(ProposeError) -> (
        id: LeaseID, ttlSeconds: Int64
    ) {
        let seconds = min(max(ttlSeconds, 1), StateMachine.ttlMillisecondsMax / 1000)
        guard case .lease(let id, let ttl) = try await execute(.grantLease(id, ttlMilliseconds: seconds * 1000)) else {
            throw .unknownOutcome
        }
        return (id, ttl / 1000)
    }

    /// Renews the lease and returns its TTL in seconds. Throws `.leaseNotFound` if the lease is gone.
    package func keepAlive(_ id: LeaseID) async throws(ProposeError) -> Int64 {
        let result = await withUnsafeContinuation {
            (continuation: UnsafeContinuation<Result<Outcome, ReplicaFailure>, Never>) in
            loop.post(.keepAlive(id) { continuation.resume(returning: $0) })
        }
        // `.kept` has the remaining milliseconds of each renewed lease, and 0 for an unknown one.
        guard case .kept(let remainingTTLs) = try ProposeError.checked(result).get(), let ttl = remainingTTLs.first
        else {
            throw .unknownOutcome
        }
        guard ttl > 0 else { throw .refused(.leaseNotFound) }
        return ttl / 1000
    }

    /// Ends the lease and deletes its keys. Returns the store's revision right after that.
    @discardableResult
    package func revokeLease(_ id: LeaseID) async throws(ProposeError) -> Revision {
        guard case .done(let revision) = try await execute(.revokeLease(id)) else { throw .unknownOutcome }
        return revision
    }

    /// Returns a lease from the local state, and the current log time (the clock by which leases expire).
    package func lease(
        _ id: LeaseID
    ) async throws(ProposeError) -> (lease: Lease?, logTimeMilliseconds: Int64) {
        let result: (Lease?, Int64)? = await loop.call(orElse: nil) {
            ($0.core.state.leases[id], $0.core.state.logTime)
        }
        guard let result else { throw .stopped }
        return result
    }

    /// Returns all leases of the local state with their keys, and the current log time for computing remaining TTLs.
    package func leases() async throws(ProposeError) -> (leases: [Lease], logTimeMilliseconds: Int64) {
        let result: ([Lease], Int64)? = await loop.call(orElse: nil) {
            ($0.core.state.leases.sorted, $0.core.state.logTime)
        }
        guard let result else { throw .stopped }
        return result
    }

    /// Proposes a command and waits until it is applied.
    func execute(_ command: Command) async throws(ProposeError) -> Outcome {
        let result = await withUnsafeContinuation {
            (continuation: UnsafeContinuation<Result<Outcome, ReplicaFailure>, Never>) in
            loop.post(.propose(command, fence: nil) { continuation.resume(returning: $0) })
        }
        return try ProposeError.checked(result).get()
    }

    // MARK: Reads

    /// A linearizable read barrier: waits until `view()` shows everything that was committed before the call.
    package func barrier() async throws(ProposeError) {
        let result = await withUnsafeContinuation {
            (continuation: UnsafeContinuation<Result<Void, ProposeError>, Never>) in
            barrier { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// A read barrier with a callback. `done` is called on the replica's thread.
    package func barrier(_ done: @escaping @Sendable (Result<Void, ProposeError>) -> Void) {
        loop.post(.read { failure in done(failure.map { .failure(ProposeError($0)) } ?? .success(())) })
    }

    /// Checks that this replica's event loop responds, without contacting other members. `done` is called on the
    /// replica's thread.
    package func ping(_ done: @escaping @Sendable (ProposeError?) -> Void) {
        loop.post(.ping { failure in done(failure.map { ProposeError($0) }) })
    }

    /// The local state, from memory: cheap, from any thread.
    package func view() -> KVView { loop.published.withLock { $0.read().view } }

    /// The local state at an earlier revision, as far as recent history reaches.
    package func view(at revision: Revision) throws(ReadError) -> KVView {
        let generation = loop.generation.load(ordering: .acquiring)
        let snapshot = loop.published.withLock { $0.read() }
        if revision < snapshot.view.compactRevision { throw .compacted(snapshot.view.compactRevision) }
        let now = Clock.milliseconds()
        if let cached = loop.pastViews.withLock({ $0.find(revision, now: now) }) { return cached }
        let view = try snapshot.view(at: revision)
        loop.pastViews.withLock { views in
            // Does not cache a view of a state that a snapshot has replaced meanwhile.
            guard generation == loop.generation.load(ordering: .acquiring) else { return }
            views.add(revision, view, now: now)
        }
        return view
    }

    /// A hash of the whole logical state: equal on replicas that applied the same entries.
    package func stateHash() async -> (index: LogIndex, hash: UInt64) {
        await loop.call(orElse: (.zero, 0)) { ($0.core.state.appliedIndex, $0.core.state.stateHash) }
    }

    /// For tests: corrupts the state, as a flipped bit in memory would.
    package func flipState() async { await loop.call(orElse: ()) { $0.core.flipState() } }

    // MARK: Changes

    /// Delivers every change in the range after the revision (nil: from now), a revision at a time, in order and once.
    /// History that memory no longer holds comes from disk, with a `.progress` after each piece.
    package func watch(
        _ range: KeyRange, after: Revision?, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) -> WatchID { watch(range, after: after, reportsPieces: true, isWritable: { true }, deliver) }

    /// Starts a watch with backpressure: the replay from disk pauses while `isWritable` returns false. Without
    /// `reportsPieces`, the first `.progress` says that the watch has caught up.
    package func watch(
        _ range: KeyRange, after requested: Revision?, reportsPieces: Bool = false,
        isWritable: @escaping @Sendable () -> Bool, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) -> WatchID {
        // Revision 1 is the empty store and has no changes, so no watch needs to start before it.
        let after = requested.map { max($0, Revision(1)) }
        let id = WatchID(rawValue: lastWatchID.add(1, ordering: .relaxed).newValue)
        guard let after else {
            loop.post(.watch(id, range, after: nil, deliver, fromDisk: nil))
            return id
        }
        let fromDisk: @Sendable () -> Void = { [self] in
            replay(id, range, after: after, reportsPieces: reportsPieces, isWritable, deliver)
        }
        if isOnlyOnDisk(after) {
            fromDisk()
        } else {
            loop.post(.watch(id, range, after: after, deliver, fromDisk: fromDisk))
        }
        return id
    }

    /// Ends the watch; a delivery that is in progress may still arrive.
    package func cancel(_ watch: WatchID) {
        // Stops a replay from disk, if the watch is still in one.
        loop.replays.withLock { _ = $0.remove(watch) }
        loop.post(.cancel(watch))
    }

    /// Calls `body` on the replica's thread after all earlier inputs. Does not call `body` if the replica has ended.
    package func afterInputs(_ body: @escaping @Sendable () -> Void) { loop.post(.run { if $0 != nil { body() } }) }

    // MARK: Leadership

    package var status: ReplicaStatus { loop.status.withLock { $0 } }

    /// Equals `status.term`, without copying the whole status.
    package var term: Term { loop.status.withLock { $0.term } }

    /// Whether the state is quarantined: it differs from the majority's and must not be served.
    package var isQuarantined: Bool { loop.status.withLock { $0.isQuarantined } }

    /// Equals `status.hasJoined`, without copying the whole status.
    package var hasJoined: Bool { loop.status.withLock { $0.hasJoined } }

    /// Why this member does not serve; nil while its reads are being confirmed.
    package var interruption: Interruption? { loop.status.withLock { $0.interruption } }

    /// `term` and `interruption` of the same moment.
    package var service: (term: Term, interruption: Interruption?) {
        loop.status.withLock { ($0.term, $0.interruption) }
    }

    /// See `ServiceRecord.lapses`. A single member has none, because its clients can go nowhere else.
    package var lapses: UInt64 { loop.status.withLock { $0.members.count > 1 ? $0.service.lapses : 0 } }

    /// See `ServiceRecord.revisionBeforeStall`. It is nil for a single member, which has no lapses.
    package var revisionBeforeStall: Revision? {
        loop.status.withLock { $0.members.count > 1 ? $0.service.revisionBeforeStall : nil }
    }

    /// The observer is called on the replica's thread when an interruption begins, and at once during one.
    package func onInterruption(_ observe: @escaping @Sendable () -> Void) {
        loop.post(
            .run { loop in
                loop?.interruptionObservers.append(observe)
                if loop?.status.withLock({ $0.interruption }) != nil { observe() }
            })
    }

    /// See `ReplicaCore.doubtLeader`.
    package func doubtLeader() { loop.post(.run { $0?.core.doubtLeader() }) }

    /// Fails the requests that wait for a majority, unless reads are being confirmed again.
    package func abandonRequests() { loop.post(.run { $0?.core.abandonRequests() }) }

    /// Equals `status.leaderlessSince`, without copying the whole status.
    package var leaderlessSince: ContinuousClock.Instant? { loop.status.withLock { $0.leaderlessSince } }

    /// The observer gets the current leadership first, then each change, on the replica's thread.
    package func onLeadership(_ observe: @escaping @Sendable (ActingRole) -> Void) { loop.post(.observe(observe)) }
}

extension ReplicaLoop {
    /// Runs `body` on the event loop and returns its result. Returns `fallback` if the replica has ended.
    func call<T: Sendable>(orElse fallback: T, _ body: @escaping @Sendable (ReplicaLoop) -> T) async -> T {
        await withUnsafeContinuation { (continuation: UnsafeContinuation<T, Never>) in
            let input = ReplicaInput.run { loop in
                if let loop {
                    continuation.resume(returning: body(loop))
                } else {
                    continuation.resume(returning: fallback)
                }
            }
            switch mailbox.post(input) {
            case .queued: return
            // The first input of a batch must wake the loop; later ones find it woken.
            case .first: wake()
            case .overloaded, .stopped: continuation.resume(returning: fallback)
            }
        }
    }
}

extension ProposeError {
    init(_ failure: ReplicaFailure) {
        switch failure {
        case .noLeader: self = .noLeader
        case .unknownOutcome: self = .unknownOutcome
        case .tooLarge(let bytes): self = .tooLarge(bytes: bytes)
        case .overloaded: self = .overloaded
        case .noSpace: self = .noSpace
        case .stopped: self = .stopped
        }
    }

    /// Converts the result, and turns the outcomes `.refused` and `.fenced` into errors.
    static func checked(_ result: Result<Outcome, ReplicaFailure>) -> Result<Outcome, ProposeError> {
        switch result {
        case .failure(let failure): .failure(ProposeError(failure))
        case .success(.refused(let refusal)): .failure(.refused(refusal))
        case .success(.fenced): .failure(.fenced)
        case .success(let outcome): .success(outcome)
        }
    }
}

extension Replica {
    /// Quarantines this replica's state, as if a majority had reported another hash. The replica then fetches the
    /// leader's state.
    package func distrustState() async {
        await loop.call(orElse: ()) { loop in
            loop.core.distrustState(at: loop.core.state.appliedIndex)
            loop.processOutputs()
        }
    }

    /// Campaigns at once unless there is a leader. For tests whose members have no election timeout.
    package func campaign() async { await loop.call(orElse: ()) { if $0.core.raft.leader == nil { $0.campaign() } } }

    /// The log is compacted up to here; a follower that needs earlier entries is sent a snapshot.
    package func compactedLogIndex() async -> LogIndex { await loop.call(orElse: .zero) { $0.core.raft.compactIndex } }
}
