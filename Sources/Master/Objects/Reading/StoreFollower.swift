// A watch on a key prefix of the store that resubscribes after a gap. It keeps derived data current for
// `PodIndex`, the served kinds, Priority and Fairness, aggregated APIs and the watch feed. It reports a gap before any
// cached data can be used again.
import KVCore
import KVReplica
import NIOCore
import Synchronization

package final class StoreFollower: Sendable {
    /// Notifications, in this order: `began`, changes, `lost`, `began` and so on.
    package enum Notification: Sendable {
        /// The store's view shows every change up to this revision. Later changes will be delivered.
        case began(Revision)
        /// The changes of one revision. They are delivered on the replica's thread, so the receiver must not block.
        case changed(Revision, [KVEvent])
        /// Every change up to this revision was delivered.
        case reached(Revision)
        /// The watch has ended. Changes may be missed until the next `began`.
        case lost
    }

    /// Pause before the store is followed again after a gap.
    static let retryDelay: TimeAmount = .milliseconds(50)

    private struct State {
        var watch: WatchID?
        var isEnded = false
    }
    private let store: any ReplicatedStore
    private let range: KeyRange
    private let eventLoop: any EventLoop
    private let notify: @Sendable (Notification) -> Void
    private let state = Mutex(State())

    /// `notify` receives the notifications. It should capture its owner weakly, because the store retains the follower
    /// until `end` is called.
    package init(
        _ store: any ReplicatedStore, prefix: String, on eventLoop: any EventLoop,
        notify: @escaping @Sendable (Notification) -> Void
    ) {
        self.store = store
        range = .prefix(Key(prefix))
        self.eventLoop = eventLoop
        self.notify = notify
    }

    /// Starts the watch on the calling thread. A restart after a gap runs on the event loop.
    package func start() {
        if state.withLock({ $0.isEnded }) { return }
        let start = store.view().revision
        notify(.began(start))
        let watch = store.watch(range, after: start) { [self] in handle($0) }
        let isEnded = state.withLock { state in
            state.watch = watch
            return state.isEnded
        }
        if isEnded { store.cancel(watch) }
    }

    /// Cancels the watch. Notifications that are already being delivered may still arrive.
    package func end() {
        let watch = state.withLock { state in
            state.isEnded = true
            return state.watch
        }
        if let watch { store.cancel(watch) }
    }

    private func handle(_ delivery: WatchDelivery) {
        switch delivery {
        case .events(let revision, let events): notify(.changed(revision, events))
        case .progress(let revision): notify(.reached(revision))
        // The store has shut down, so the watch is not restarted.
        case .ended(.stopped): notify(.lost)
        case .compacted, .tooMany, .reset, .ended:
            notify(.lost)
            // Start the retry timer from the event loop, so that it follows any work that the receiver queued there for
            // `lost`.
            eventLoop.execute { [self] in
                eventLoop.scheduleTask(in: Self.retryDelay) { self.start() }
            }
        }
    }
}
