// Reads history that is no longer in memory from the state database: views of old revisions, and watches that start at
// one and switch to memory once they have caught up. The reads run on separate threads, a few revisions at a time, so
// they delay neither the event loop nor the log.
import KVCore
import KVDisk
import Logging
import NIOPosix
import Synchronization
import System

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
        do throws(ReadError) { return done(.success(try view(at: revision))) } catch {
            // A revision that memory no longer reaches may still be on disk.
            guard case .compacted = error else { return done(.failure(.refused(error))) }
        }
        let generation = loop.generation.load(ordering: .acquiring)
        do throws(ReadError) {
            let past = try PastView(loop.published.withLock { $0.read() }, at: revision, range)
            if let cached = loop.pastViews.withLock({ $0.find(revision, range, now: Clock.milliseconds()) }) {
                return done(.success(cached))
            }
            guard historyReads.beginView() else {
                return done(.failure(.unavailable("too many concurrent reads of old revisions")))
            }
            BulkWork.threads.submit { [self] state in
                guard case .active = state else {
                    historyReads.endView()
                    return done(.failure(.unavailable("stopped")))
                }
                let result = buildViewFromDisk(past)
                loop.pastViews.withLock { views in
                    // Does not cache a view of a state that a snapshot has replaced meanwhile.
                    guard case .success(let view) = result, generation == loop.generation.load(ordering: .acquiring)
                    else { return }
                    views.add(revision, view, range, now: Clock.milliseconds())
                }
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
        _ id: WatchID, _ range: KeyRange, after: Revision, reportsPieces: Bool,
        _ isWritable: @escaping @Sendable () -> Bool, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) {
        let isAdmitted = loop.replays.withLock { replays in
            guard replays.count < HistoryReads.replaysMax else { return false }
            return replays.insert(id).inserted
        }
        guard isAdmitted else { return deliver(.tooMany) }
        Task(executorPreference: ReplayExecutor.shared) { [self] in
            let last = await replayFromDisk(id, range, after: after, reportsPieces: reportsPieces, isWritable, deliver)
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
        _ id: WatchID, _ range: KeyRange, after: Revision, reportsPieces: Bool,
        _ isWritable: @escaping @Sendable () -> Bool, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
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
            let readResult = readPiece(range, after: next, through: floor)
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
            let deliveries = reportsPieces ? piece.deliveries + [.progress(piece.last)] : piece.deliveries
            // Both branches give the other replays their turn.
            if deliveries.isEmpty { await Task.yield() } else { await deliverOnLoop(deliveries, deliver) }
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

    /// The next piece of history, from the cache or from disk; nil if it is not written yet. Blocks while it reads.
    private func readPiece(
        _ range: KeyRange, after: Revision, through: Revision
    ) -> Result<HistoryPiece?, ReadFailure> {
        if let piece = loop.historyCache.withLock({ $0.next(range, after: after) }) { return .success(piece) }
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
