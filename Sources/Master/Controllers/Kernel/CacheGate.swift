// Keeps controllers from acting on a cache that lacks writes which they must see. Such a cache has a closed gate. An
// attempt that reads it can write nothing afterwards, and its loop waits until the gate opens. So the kinds that a
// controller needs are those that it reads, and no list of them can be incomplete.

import API
import Synchronization

/// The revision that one cache must show before a controller may act on it.
package final class CacheGate: Sendable {
    let resource: GroupVersionResource
    private let cache: any InformerCache
    private let required: Mutex<UInt64> = Mutex(0)
    /// Changes only under the lock of `required`. Each read of a cache loads it.
    private let closed: Atomic<Bool> = Atomic(false)

    init(_ resource: GroupVersionResource, _ cache: any InformerCache) {
        (self.resource, self.cache) = (resource, cache)
    }

    var isClosed: Bool { closed.load(ordering: .acquiring) }

    /// A cache without its first list shows no revision.
    func shows(_ revision: UInt64) -> Bool { UInt64(cache.resourceVersion).map { $0 >= revision } ?? false }

    func close(unlessItShows revision: UInt64) {
        guard !shows(revision) else { return }
        required.withLock { required in
            required = max(required, revision)
            closed.store(true, ordering: .releasing)
        }
    }

    /// Returns whether the gate was closed and is open now.
    func openIfCaughtUp() -> Bool {
        required.withLock { required in
            guard isClosed, shows(required) else { return false }
            closed.store(false, ordering: .releasing)
            return true
        }
    }

    /// Call this before each read of the cache.
    func noteRead() { if isClosed { StaleReads.current?.note(self) } }
}

/// The caches that one attempt of a loop has read while their gates were closed.
final class StaleReads: Sendable {
    @TaskLocal static var current: StaleReads?
    /// Nil after the attempt, because a task that it has started may outlive it.
    private let gates: Mutex<[CacheGate]?> = Mutex([])

    /// Throws if the calling task's attempt has read such a cache.
    static func requireNone() throws(StatusError) {
        guard let gate = current?.gates.withLock({ $0?.first }) else { return }
        throw Status.serviceUnavailable("the cache of \(gate.resource.groupResource) has not caught up")
    }

    fileprivate func note(_ gate: CacheGate) {
        gates.withLock { if $0?.contains(where: { $0 === gate }) == false { $0?.append(gate) } }
    }

    /// Ends the attempt, and returns the gates of its stale reads.
    func end() -> [CacheGate] { gates.withLock { $0.take() ?? [] } }
}

/// The gates of all caches of a master's controllers.
final class CacheGates: Sendable {
    /// So long all wait for the slowest cache. Afterwards only the controllers that read it do.
    private static let patience: Duration = .seconds(2)
    /// Bookmarks are requested again at this interval, because a watch that started later missed the last one.
    private static let bookmarkInterval: Duration = .milliseconds(500)
    private static let pollInterval: Duration = .milliseconds(5)

    private struct State {
        /// Whether a task runs `openGates`.
        var isOpening: Bool = false
        var isStopped: Bool = false
        var handlers: [@Sendable () -> Void] = []
    }

    private let client: any ObjectClient
    private let gates: [CacheGate]
    private let state: Mutex<State> = Mutex(State())

    init(_ client: any ObjectClient, _ gates: [CacheGate]) { (self.client, self.gates) = (client, gates) }

    /// Registers a handler that is called after a gate has opened.
    func onOpen(_ handler: @escaping @Sendable () -> Void) { state.withLock { $0.handlers.append(handler) } }

    func stop() { state.withLock { $0.isStopped = true } }

    /// When this returns, each cache shows everything that was written before the call, or its gate is closed until it
    /// does. It returns earlier only if the task is cancelled or the caches are stopped.
    func catchUp() async {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        guard let revision = await awaitRevision() else { return }
        let start: ContinuousClock.Instant = .now
        var requested: ContinuousClock.Instant = start
        while gates.contains(where: { !$0.isClosed && !$0.shows(revision) }), .now < start + Self.patience {
            guard await pause(Self.pollInterval) else { return }
            guard .now >= requested + Self.bookmarkInterval else { continue }
            _ = await requestBookmarks()
            requested = .now
        }
        for gate in gates { gate.close(unlessItShows: revision) }
        let mustStart: Bool = state.withLock {
            gates.contains(where: \.isClosed) && !exchange(&$0.isOpening, with: true)
        }
        if mustStart { Task.detached { await self.openGates() } }
    }

    /// Runs until all gates are open.
    private func openGates() async {
        while await pause(Self.bookmarkInterval) {
            if gates.count(where: { $0.openIfCaughtUp() }) > 0 {
                for handler in state.withLock({ $0.handlers }) { handler() }
            }
            let goesOn: Bool = state.withLock { state in
                state.isOpening = gates.contains(where: \.isClosed)
                return state.isOpening
            }
            guard goesOn else { return }
            _ = await requestBookmarks()
        }
    }

    private func awaitRevision() async -> UInt64? {
        repeat {
            if let revision = await requestBookmarks() { return revision }
        } while await pause(Self.bookmarkInterval)
        return nil
    }

    /// Advances the caches, also those whose collection has not changed. Returns the store's revision, or nil without
    /// a majority.
    private func requestBookmarks() async -> UInt64? {
        do throws(StatusError) { return UInt64(try await client.requestBookmarks()) } catch { return nil }
    }

    /// Returns false if the task is cancelled or the caches are stopped.
    private func pause(_ duration: Duration) async -> Bool {
        do { try await Task.sleep(for: duration) } catch { return false }
        return state.withLock { !$0.isStopped }
    }
}
