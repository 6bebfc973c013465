// All watches of one API server: one subscription to the store's changes below `/registry/`, fanned out to the watchers
// of each resource. One event loop owns everything here, so an event and a joining watcher never race; the replica's
// thread only hands over batches. The feed never waits for a watcher: a slow watch is ended, and its client resumes
// from its last resourceVersion.
import API
import KVCore
import KVReplica
import Logging
import NIOCore
import NetHTTP
import Objects

/// The receiver of a watcher's events. Called on the feed's event loop; `deliver` returns false when the watcher
/// accepts no more.
protocol WatchSink: AnyObject, Sendable {
    func deliver(_ type: WatchEventType, _ object: FeedObject, _ event: FeedEvent) -> Bool
    func bookmark(_ revision: Revision)
    func fail(_ error: StatusError)
    func finish()
}

/// The parameters of a watch.
struct WatchSubscription: Sendable {
    var resource: ResourceSchema
    var namespace: String?
    var filter: ObjectFilter
    /// The revision after which events are delivered. If this master has not applied it, the watch expires.
    var after: Revision
    var wantsBookmarks: Bool
    /// The duration of the watch; nil for no limit.
    var timeoutSeconds: Int?
    /// Converts objects that are stored in another version. If nil, they are shown as they are.
    var converting: ResourceStore?
    /// Whether the watcher is one of this master's own control loops. These also get bookmarks on request.
    var isInProcess = false
}

final class WatchFeed: Sendable {
    static let bookmarkSeconds: Int64 = 60
    static let tickSeconds: Int64 = 1
    /// The age in ticks at which a hub drops events. A client with bookmarks resumes from a later revision.
    private static let retainedTicks = Int(2 * bookmarkSeconds / tickSeconds)
    private static let ticksBetweenDrops = 10

    let eventLoop: any EventLoop
    /// Collects the events that go to HTTP clients.
    let batch: ResponseBatch
    /// Collects the events that go to this process's control loops while another master leads.
    let standby: StandbyBatch
    let store: any ReplicatedStore
    let state: NIOLoopBoundBox<FeedState>
    private let logger: Logger

    init(store: any ReplicatedStore, resources: [ResourceSchema], eventLoop: any EventLoop, logger: Logger) {
        self.store = store
        self.eventLoop = eventLoop
        self.logger = logger
        batch = ResponseBatch(on: eventLoop)
        standby = StandbyBatch(on: eventLoop)
        state = NIOLoopBoundBox.makeBoxSendingValue(FeedState(resources), eventLoop: eventLoop)
    }

    /// Begins to follow the store.
    func start() {
        let follower = StoreFollower(store, prefix: "/registry/", on: eventLoop) { notification in
            // `.began` already arrives on the event loop; other notifications come from the replica's thread.
            if case .began = notification { return self.handle(notification) }
            self.eventLoop.execute { self.handle(notification) }
        }
        eventLoop.execute {
            self.state.value.follower = follower
            follower.start()
            self.state.value.ticker = self.eventLoop.scheduleRepeatedTask(
                initialDelay: .seconds(Self.tickSeconds), delay: .seconds(Self.tickSeconds)
            ) { _ in self.tick() }
        }
    }

    /// Ends every watch; clients go to another master.
    func stop() {
        eventLoop.execute {
            self.state.value.ticker?.cancel()
            self.state.value.follower?.end()
            self.state.value.follower = nil
            self.endAll()
        }
    }

    /// Ends the watches of clients, which resume them on another connection.
    func dismissClients() {
        eventLoop.execute {
            for hub in self.state.value.hubsByPrefix.values { self.end(hub.removeClientWatchers()) }
            self.abortClosing { !$0.isInProcess }
        }
    }

    /// Ends the watches that clients have now in small batches, and returns after the last.
    func dismissClients(within period: TimeAmount) async {
        let (step, batchMin): (TimeAmount, Int) = (.milliseconds(100), 20)
        var stepsLeft = Int(period.nanoseconds / step.nanoseconds)
        while stepsLeft > 0 {
            let isDone: Bool = await withCheckedContinuation { [stepsLeft] continuation in
                eventLoop.scheduleTask(in: step) {
                    let hubs = self.state.value.hubsByPrefix.values
                    var room = max(batchMin, hubs.reduce(0) { $0 + $1.clientWatcherCount } / stepsLeft)
                    for hub in hubs where room > 0 {
                        let watchers = hub.removeClientWatchers(limit: room)
                        room -= watchers.count
                        self.end(watchers)
                    }
                    continuation.resume(returning: room > 0)
                }
            }
            stepsLeft = isDone ? 0 : stepsLeft - 1
        }
    }

    /// Sets the served resources. The watches of a changed or removed resource end.
    func serve(_ resources: [ResourceSchema]) {
        eventLoop.execute {
            for hub in self.state.value.serve(resources) {
                let canResume = self.state.value.hub(hub.resource) != nil
                if canResume { self.endWatches(of: hub) } else { self.closeWatches(of: hub) }
            }
        }
    }

    private func handle(_ notification: StoreFollower.Notification) {
        // `.reached` reports progress without changes. `.lost` says that the subscription has ended, and `.began` that
        // a new one starts at this revision.
        switch notification {
        case .changed(let revision, let events):
            for event in events { publish(event) }
            state.value.revision = max(state.value.revision, revision)
        case .reached(let revision): state.value.revision = max(state.value.revision, revision)
        case .began(let revision): state.value.reset(at: revision)
        case .lost:
            guard state.value.follower != nil else { return }
            // Events will be missing, so every client must resume from its own revision.
            logger.notice("the store was reset: watches end, and their clients resume them")
            endAll()
        }
        sendRequestedBookmarks()
    }

    /// Ends all watches. New ones also end at once until the store is followed again, and their clients restart them.
    private func endAll() {
        state.value.isFollowing = false
        for hub in state.value.hubsByPrefix.values { endWatches(of: hub) }
        abortClosing { _ in true }
    }

    private func endWatches(of hub: ResourceHub) {
        if let watch = hub.backfill.take()?.watch { store.cancel(watch) }
        end(hub.removeWatchers())
    }

    private func end(_ watchers: [Watcher]) {
        for watcher in watchers {
            if let id = watcher.catchUpWatch { store.cancel(id) }
            watcher.sink.finish()
        }
    }

    /// Passes a change to the hub of its resource, which has that resource's watchers and recent events.
    private func publish(_ stored: KVEvent) {
        guard let hub = state.value.hub(of: stored.current.key) else { return }
        let event = store.opened(stored)
        if event.isEncrypted {
            // The event cannot be decrypted, and must not be skipped silently. So all watches of the resource end. A
            // client that resumes from before the event gets an error in `forward`.
            hub.reset(at: event.current.modRevision)
            return endWatches(of: hub)
        }
        guard let change = hub.change(event) else { return }
        hub.record(change)
        // `publish` returns the watchers that accept no more events.
        for id in hub.watchers.publish(change) { remove(id, from: hub) }
        change.dropCaches()
    }

    private func remove(_ id: WatcherID, from hub: ResourceHub) {
        guard let watcher = hub.watchers.remove(id) else { return }
        if let watchID = watcher.catchUpWatch { store.cancel(watchID) }
    }
}

/// Joining and leaving.
extension WatchFeed {
    /// Adds a watcher, and returns the ID to pass to `leave`.
    func join(_ subscription: WatchSubscription, _ sink: any WatchSink) -> WatcherID {
        let id = WatcherID.next()
        eventLoop.execute { self.addWatcher(id, subscription, sink) }
        return id
    }

    /// Removes a watcher. `resource` is the watched resource in its `stored` form, which has no version.
    func leave(_ id: WatcherID, _ resource: GroupVersionResource) {
        eventLoop.execute {
            self.removeClosing(id)
            guard let hub = self.state.value.hub(resource) else { return }
            self.endCatchUp(id, hub)
            self.remove(id, from: hub)
        }
    }

    private func addWatcher(_ id: WatcherID, _ subscription: WatchSubscription, _ sink: any WatchSink) {
        guard state.value.isFollowing else { return sink.finish() }
        // The client has seen a history that a restore has discarded. Its watch would skip all changes up to there.
        if subscription.after > state.value.revision, case let current = store.view().revision,
            subscription.after > current
        {
            return sink.fail(
                Status.expired("resource version \(subscription.after) is ahead of the store (\(current)); list again"))
        }
        let watcher = Watcher(subscription, sink, now: NIODeadline.now())
        if let objects = subscription.converting, subscription.resource.custom?.traits.webhook != nil {
            watcher.conversion = makeConversion(id, watcher, objects)
        }
        // The resource may have been removed or changed while the request was on its way here.
        guard let hub = state.value.hub(subscription.resource.resource.stored) else {
            return close(id, watcher, ResourceHub(subscription.resource))
        }
        guard hub.edition == subscription.resource.custom?.traits.edition else { return sink.finish() }
        resume(id, watcher, in: hub)
    }

    private func makeConversion(_ id: WatcherID, _ watcher: Watcher, _ objects: ResourceStore) -> WatchConversion {
        let resource = watcher.subscription.resource.resource.stored
        return WatchConversion(watcher.subscription, objects, eventLoop) { [weak watcher] event in
            if watcher?.deliverIfMatching(event) == true { return true }
            self.leave(id, resource)
            return false
        } fail: { [weak watcher] error in
            watcher?.sink.fail(error)
            self.leave(id, resource)
        }
    }
}

/// Bookmarks and timeouts.
extension WatchFeed {
    /// Sends each watch of this process a bookmark as soon as the changes up to this revision were published.
    func requestBookmarks(at revision: Revision) {
        eventLoop.execute {
            self.state.value.requestedBookmark = max(revision, self.state.value.requestedBookmark ?? .zero)
            self.sendRequestedBookmarks()
        }
    }

    private func sendRequestedBookmarks() {
        let revision = state.value.revision
        guard let requested = state.value.requestedBookmark, revision >= requested else { return }
        state.value.requestedBookmark = nil
        for hub in state.value.hubsByPrefix.values {
            for watcher in hub.watchers.all.values where watcher.subscription.isInProcess {
                bookmark(watcher, revision)
            }
            for watcher in hub.catchingUp.values where watcher.subscription.isInProcess {
                bookmark(watcher, watcher.processedRevision)
            }
        }
    }

    private func bookmark(_ watcher: Watcher, _ revision: Revision) {
        guard watcher.subscription.wantsBookmarks, watcher.conversion?.isIdle != false else { return }
        watcher.sink.bookmark(max(revision, watcher.processedRevision))
        watcher.nextBookmark = NIODeadline.now() + .seconds(Self.bookmarkSeconds)
    }

    private func tick() {
        let now = NIODeadline.now()
        let revision = state.value.revision
        // Each kubelet watches its pods and its Node. Up to half of them come here when another master fails.
        let nodeCount = store.view().count(.prefix(Key(StoreKey.prefix(.nodes))))
        for resource in [GroupVersionResource.pods, .nodes] {
            state.value.hub(resource.stored)?.expectedWatchers = nodeCount / 2
        }
        dropOldEvents()
        for hub in state.value.hubsByPrefix.values {
            for (id, watcher) in hub.watchers.all where !tickWatcher(watcher, now, revision) { remove(id, from: hub) }
            for (id, watcher) in hub.catchingUp where !tickWatcher(watcher, now, watcher.processedRevision) {
                endCatchUp(id, hub)
            }
        }
        for (id, closing) in state.value.closing {
            let watcher = closing.watcher
            if tickWatcher(watcher, now, watcher.processedRevision) { finishIfComplete(id) } else { removeClosing(id) }
        }
    }

    /// Frees the memory of a burst of changes.
    private func dropOldEvents() {
        state.value.tickCount += 1
        state.value.tickRevisions.append(state.value.revision)
        guard state.value.tickRevisions.count > Self.retainedTicks else { return }
        let oldRevision = state.value.tickRevisions.removeFirst()
        guard state.value.tickCount.isMultiple(of: Self.ticksBetweenDrops) else { return }
        for hub in state.value.hubsByPrefix.values { hub.dropEvents(through: oldRevision) }
    }

    /// Sends a bookmark if one is due, and ends the watch at its deadline. Returns whether the watch continues.
    private func tickWatcher(_ watcher: Watcher, _ now: NIODeadline, _ revision: Revision) -> Bool {
        let hasTimedOut = watcher.deadline.map { now >= $0 } ?? false
        let isDue = hasTimedOut || now >= watcher.nextBookmark
        if isDue { bookmark(watcher, revision) }
        if hasTimedOut { watcher.sink.finish() }
        return !hasTimedOut
    }
}
