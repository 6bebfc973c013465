// Reads history that is no longer in memory from the state database: views of old revisions, and watches that start at
// one and switch to memory once they have caught up. The reads run on separate threads, a few revisions at a time, so
// they delay neither the event loop nor the log.
import KVCore
import KVDisk
import Logging
import NIOPosix
import Synchronization

/// Why history cannot be read.
package enum HistoryError: Error, Hashable, Sendable {
    case refused(ReadError)
    /// The disk failed, or lags too far behind the state in memory. The caller may retry.
    case unavailable(String)
}

extension Replica {
    /// The pause while a replay waits for history to be written, or for its client to read.
    private static let retryMilliseconds = 20
    /// A replay ends after it has waited this many times for history to be written.
    private static let retriesMax = 250

    /// Builds a view of the store at an earlier revision; only the keys in `range` are guaranteed to be correct. Uses
    /// the history in memory if it reaches back far enough, and otherwise the disk. `done` is called on the caller's
    /// thread or on a pool thread.
    package func view(
        at revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<KVView, HistoryError>) -> Void
    ) {
        let snapshot = loop.published.withLock { $0.read() }
        do throws(ReadError) {
            // Memory holds the changes after `windowFloor`.
            if revision >= snapshot.windowFloor { return done(.success(try view(at: revision))) }
            let past = try PastView(snapshot, at: revision, range)
            guard historyReads.beginView() else {
                return done(.failure(.unavailable("too many concurrent reads of old revisions")))
            }
            NIOThreadPool.singleton.submit { [self] state in
                guard case .active = state else {
                    historyReads.endView()
                    return done(.failure(.unavailable("stopped")))
                }
                let result = buildViewFromDisk(past)
                // Releases the slot first, so that a caller that asks again at once is not refused.
                historyReads.endView()
                done(result)
            }
        } catch { done(.failure(.refused(error))) }
    }

    /// Adds revisions from disk to a `PastView` until memory has the rest. `seen` is the last revision that was added,
    /// and `needsThrough` the last one that must come from disk.
    private func buildViewFromDisk(_ start: PastView) -> Result<KVView, HistoryError> {
        var past = start
        do throws(DiskError) {
            while let through = past.needsThrough {
                guard let store = loop.stateStore.withLock({ $0 }) else { return .failure(.unavailable("stopped")) }
                historyReads.countRead()
                // Fetched before the history, so that changes written in between are not mistaken for a gap.
                let written = store.writtenRevision
                let items = try store.history(after: past.seen, through: through)
                if items.isEmpty {
                    guard past.seen < written else { return .failure(.unavailable("not written yet")) }
                    return .failure(missingHistoryError(after: past.seen))
                }
                for item in items where !past.add(item) { return .failure(missingHistoryError(after: past.seen)) }
            }
        } catch {
            configuration.logger.error("cannot read history from disk", metadata: ["error": "\(error)"])
            return .failure(.unavailable("\(error)"))
        }
        guard let view = past.finish() else { return .failure(missingHistoryError(after: past.seen)) }
        return .success(view)
    }

    /// Returns the error for history that this member lacks. The history was compacted, or the member caught up from a
    /// snapshot, which contains only recent changes.
    private func missingHistoryError(after revision: Revision) -> HistoryError {
        .refused(.compacted(max(view().compactRevision, revision.next)))
    }

    /// Whether the changes after this revision are no longer in memory, but still on disk.
    func isOnlyOnDisk(_ after: Revision) -> Bool {
        let snapshot = loop.published.withLock { $0.read() }
        return ReplicaLoop.isOnlyOnDisk(after, floor: snapshot.windowFloor, compacted: snapshot.view.compactRevision)
    }

    /// Whether the watch still gets history from disk; false once it is cancelled.
    private func isReplaying(_ id: WatchID) -> Bool { loop.replays.withLock { $0.contains(id) } }

    /// Starts a watch whose first revisions must be read from disk.
    func replay(
        _ id: WatchID, _ range: KeyRange, after: Revision, _ isWritable: @escaping @Sendable () -> Bool,
        _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) {
        let isAdmitted = loop.replays.withLock { replays in
            guard replays.count < HistoryReads.replaysMax else { return false }
            return replays.insert(id).inserted
        }
        guard isAdmitted else { return deliver(.tooMany) }
        Task { [self] in
            let last = await replayFromDisk(id, range, after: after, isWritable, deliver)
            let isLast = loop.replays.withLock { replays in
                replays.remove(id)
                return replays.isEmpty
            }
            if isLast { loop.historyCache.withLock { $0.removeAll() } }
            if let last { await deliverOnLoop([last], deliver) }
        }
    }

    /// Sends a watch its history from disk, piece by piece. Returns the final delivery if the watch must end. Returns
    /// nil if the watch has caught up and continues from memory, or was cancelled.
    private func replayFromDisk(
        _ id: WatchID, _ range: KeyRange, after: Revision, _ isWritable: @escaping @Sendable () -> Bool,
        _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) async -> WatchDelivery? {
        // The last revision that was delivered; the next piece must begin with `next.next`.
        var next = after
        var retries = 0
        while isReplaying(id) {
            let floor = loop.published.withLock { $0.snapshot.windowFloor }
            if next >= floor {
                if await continueFromMemory(id, range, after: next, deliver) { return nil }
                if loop.isMailboxClosed { return .ended(.stopped) }
                continue
            }
            let readResult = await readPiece(id, range, after: next, through: floor)
            guard isReplaying(id) else { return nil }
            guard case .success(let nextPiece) = readResult else {
                return .ended(loop.isMailboxClosed ? .stopped : .unreadable)
            }
            guard let piece = nextPiece else {
                retries += 1
                if next.next < view().compactRevision { return .compacted(view().compactRevision) }
                guard retries < Self.retriesMax, await pause() else { return .ended(.unreadable) }
                continue
            }
            guard piece.first == next.next else { return .compacted(max(piece.first, view().compactRevision)) }
            if !piece.deliveries.isEmpty { await deliverOnLoop(piece.deliveries, deliver) }
            next = piece.last
            retries = 0
            while !isWritable(), isReplaying(id) { guard await pause() else { return .ended(.stopped) } }
        }
        return nil
    }

    /// Delivers on the replica's thread, like every delivery.
    private func deliverOnLoop(
        _ deliveries: [WatchDelivery], _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) async {
        await loop.call(orElse: ()) { _ in for delivery in deliveries { deliver(delivery) } }
    }

    /// Hands the watch over to the event loop. Returns false if it is still too far behind or the replica has stopped.
    private func continueFromMemory(
        _ id: WatchID, _ range: KeyRange, after: Revision, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) async -> Bool {
        await loop.call(orElse: false) { [self] loop in
            guard isReplaying(id) else { return true }
            return loop.register(id, range, after: after, deliver)
        }
    }

    private struct ReadFailure: Error {}

    /// The next piece of history, from the cache or from disk; nil if it is not written yet. Fails if the disk fails or
    /// the watch is gone.
    private func readPiece(
        _ id: WatchID, _ range: KeyRange, after: Revision, through: Revision
    ) async -> Result<HistoryPiece?, ReadFailure> {
        if let piece = loop.historyCache.withLock({ $0.next(range, after: after) }) { return .success(piece) }
        await historyReads.beginReplay()
        defer { historyReads.endReplay() }
        guard isReplaying(id) else { return .failure(ReadFailure()) }
        // An earlier watch in the queue may have read the same piece.
        if let piece = loop.historyCache.withLock({ $0.next(range, after: after) }) { return .success(piece) }
        return await withCheckedContinuation {
            (continuation: CheckedContinuation<Result<HistoryPiece?, ReadFailure>, Never>) in
            NIOThreadPool.singleton.submit { [self] state in
                guard case .active = state, isReplaying(id) else {
                    return continuation.resume(returning: .failure(ReadFailure()))
                }
                continuation.resume(returning: readFromDisk(range, after: after, through: through))
            }
        }
    }

    private func readFromDisk(
        _ range: KeyRange, after: Revision, through: Revision
    ) -> Result<HistoryPiece?, ReadFailure> {
        let generation = loop.generation.load(ordering: .acquiring)
        do throws(DiskError) {
            guard let store = loop.stateStore.withLock({ $0 }) else { return .failure(ReadFailure()) }
            historyReads.countRead()
            let items = try store.history(after: after, through: through)
            loop.historyCache.withLock { historyCache in
                // Does not cache history of a state that a snapshot has replaced meanwhile.
                guard generation == loop.generation.load(ordering: .acquiring) else { return }
                historyCache.add(items, after: after)
            }
            return .success(HistoryPiece(items[...], range))
        } catch {
            configuration.logger.error("cannot read history from disk", metadata: ["error": "\(error)"])
            return .failure(ReadFailure())
        }
    }

    private func pause() async -> Bool {
        do { try await Task.sleep(for: .milliseconds(Self.retryMilliseconds)) } catch { return false }
        return true
    }
}
