// A replica with which a test meddles: it runs other work before the next transaction, lags, or ends all watches.
import KVCore
import KVReplica
import Objects
import Raft
import Synchronization

final class MeddledStore: ReplicatedStore {
    private let replica: Replica
    private let before = Mutex<(@Sendable () async -> Void)?>(nil)
    private let watches = Mutex<[WatchID: @Sendable (WatchDelivery) -> Void]>([:])
    private let held = Mutex<[@Sendable () -> Void]?>(nil)
    private let oldView = Mutex<KVView?>(nil)
    private let lapseCount = Atomic<UInt64>(0)
    private let stalledAt = Mutex<Revision?>(nil)
    private let beforeRead = Mutex<(@Sendable () async -> Void)?>(nil)

    init(_ replica: Replica) { self.replica = replica }

    func beforeNextProposal(_ f: @escaping @Sendable () async -> Void) { before.withLock { $0 = f } }

    func beforeNextBarrier(_ f: @escaping @Sendable () async -> Void) { beforeRead.withLock { $0 = f } }

    /// As when the master was out of contact for so long that a balancer may have given it up.
    func lapse() { lapseCount.add(1, ordering: .relaxed) }

    /// As when the master stands still during `others`, and has not read its sockets since.
    func stall(during others: () async throws -> Void) async rethrows {
        let revision = replica.view().revision
        try await others()
        lapse()
        stalledAt.withLock { $0 = revision }
    }

    /// Shows the present state until the next ReadIndex.
    func lag() { oldView.withLock { $0 = replica.view() } }

    var watchCount: Int { watches.withLock { $0.count } }

    /// Keeps back the deliveries of all watches until `releaseDeliveries`.
    func holdDeliveries() { held.withLock { $0 = [] } }

    func releaseDeliveries() { held.withLock { for deliver in $0.take() ?? [] { deliver() } } }

    /// Ends all watches, as when a snapshot replaces the state.
    func reset() {
        let ended = watches.withLock { watches in
            defer { watches = [:] }
            return watches
        }
        for (watch, deliver) in ended {
            replica.cancel(watch)
            deliver(.reset)
        }
    }

    func propose(_ txn: Txn, fence: Term?, _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void) {
        guard let meddle = before.withLock({ $0.take() }) else { return replica.propose(txn, fence: fence, done) }
        Task {
            await meddle()
            replica.propose(txn, fence: fence, done)
        }
    }

    func barrier(_ done: @escaping @Sendable (Result<Void, ProposeError>) -> Void) {
        oldView.withLock { $0 = nil }
        guard let meddle = beforeRead.withLock({ $0.take() }) else { return replica.barrier(done) }
        Task {
            await meddle()
            replica.barrier(done)
        }
    }
    func view() -> KVView { oldView.withLock { $0 } ?? replica.view() }
    func view(
        at revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<KVView, HistoryError>) -> Void
    ) { replica.view(at: revision, range, done) }
    func watch(_ range: KeyRange, after: Revision?, _ deliver: @escaping @Sendable (WatchDelivery) -> Void) -> WatchID {
        let watch = replica.watch(range, after: after) { [self] delivery in
            let isHeld = held.withLock { $0?.append { deliver(delivery) } != nil }
            if !isHeld { deliver(delivery) }
        }
        watches.withLock { $0[watch] = deliver }
        return watch
    }
    func cancel(_ watch: WatchID) {
        watches.withLock { $0[watch] = nil }
        replica.cancel(watch)
    }
    func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID {
        try await replica.grantLease(.none, ttlSeconds: ttlSeconds).id
    }
    var interruption: Interruption? { replica.interruption }
    var lapses: UInt64 { lapseCount.load(ordering: .relaxed) }
    var revisionBeforeStall: Revision? { stalledAt.withLock { $0 } }
    var isBehind: Bool { replica.isBehind }
    var isQuarantined: Bool { replica.isQuarantined }
    var refusesGrowth: Bool { replica.refusesGrowth }
}
