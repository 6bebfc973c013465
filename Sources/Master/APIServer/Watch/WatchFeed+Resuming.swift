// Watches that begin before the events that their hub retains. A master that has just started retains none, and gets
// thousands of such watches when the next master stops. So the hub reads the missing events from the store once for all
// of them. Only a watch that begins before all that the hub can retain gets a subscription of its own.
import API
import Access
import KVCore
import KVReplica
import NIOCore
import Objects

/// A read of the store's history, from a revision up to the retained events of a hub.
struct Backfill {
    /// Tells this read's deliveries from late ones of an earlier read.
    let id: WatcherID
    let after: Revision
    let watch: WatchID
    var events: RecentEvents
}

extension WatchFeed {
    /// Adds a watcher to the hub, now or when it has its earlier events. If it begins before `sharedFrom`, a backfill
    /// cannot serve it.
    func resume(_ id: WatcherID, _ watcher: Watcher, in hub: ResourceHub, sharedFrom: Revision = .zero) {
        let after = watcher.processedRevision
        guard after < hub.recent.start else { return hub.add(id, watcher) }
        hub.catchingUp[id] = watcher
        guard after >= sharedFrom, hub.hasRoom else { return catchUp(id, watcher, hub) }
        guard hub.backfill == nil else { return }
        let (resource, readID) = (hub.resource, WatcherID.next())
        let watch = store.watch(.prefix(Key(hub.prefix)), after: after) { delivery in
            self.eventLoop.execute { self.handleBackfillDelivery(readID, resource, delivery) }
        }
        hub.backfill = Backfill(
            id: readID, after: after, watch: watch, events: RecentEvents(after: after, hasNodes: hub.recent.hasNodes))
    }

    // MARK: One read for all

    private func handleBackfillDelivery(_ id: WatcherID, _ resource: GroupVersionResource, _ delivery: WatchDelivery) {
        guard let hub = state.value.hub(resource), hub.backfill?.id == id, let after = hub.backfill?.after
        else { return }
        switch delivery {
        case .events(let revision, let events):
            let start = hub.backfill?.events.start
            if revision <= hub.recent.start { collect(events, for: hub) }
            if let moved = hub.backfill?.events.start, moved != start { releaseWatchers(of: hub, before: moved) }
            if revision >= hub.recent.start { completeBackfill(of: hub) }
        case .progress(let revision): if revision >= hub.recent.start { completeBackfill(of: hub) }
        // In both cases the watchers that cannot be served learn the reason from their own subscriptions.
        case .compacted(let oldest): endBackfill(of: hub, sharedFrom: max(oldest, after.next))
        case .tooMany, .reset, .ended: endBackfill(of: hub, sharedFrom: hub.recent.start)
        }
    }

    /// Takes the events of one revision.
    private func collect(_ stored: [KVEvent], for hub: ResourceHub) {
        let (events, eventsMax) = (stored.map { store.opened($0) }, hub.eventsMax)
        if let unreadable = events.first(where: \.isEncrypted) {
            // It must not be skipped silently, so the retained events can only begin after it.
            hub.backfill?.events = RecentEvents(after: unreadable.current.modRevision, hasNodes: hub.recent.hasNodes)
            return
        }
        for change in events.compactMap(hub.change) { hub.backfill?.events.record(change, keeping: eventsMax) }
    }

    /// The backfill has dropped events that these watchers need, so they do not wait for its end.
    private func releaseWatchers(of hub: ResourceHub, before start: Revision) {
        for (id, watcher) in hub.catchingUp where watcher.catchUpWatch == nil && watcher.processedRevision < start {
            catchUp(id, watcher, hub)
        }
    }

    private func completeBackfill(of hub: ResourceHub) {
        guard let backfill = hub.backfill else { return }
        hub.prepend(backfill.events)
        let isWhole = backfill.events.start == backfill.after
        endBackfill(of: hub, sharedFrom: isWhole ? .zero : backfill.events.start)
    }

    private func endBackfill(of hub: ResourceHub, sharedFrom: Revision) {
        if let watch = hub.backfill.take()?.watch { store.cancel(watch) }
        let waiting = hub.catchingUp.filter { $0.value.catchUpWatch == nil }
        // The earliest comes first, so that one more backfill serves all that are left.
        for (id, watcher) in waiting.sorted(by: { $0.value.processedRevision < $1.value.processedRevision }) {
            hub.catchingUp[id] = nil
            resume(id, watcher, in: hub, sharedFrom: sharedFrom)
        }
    }

    // MARK: One read for one watcher

    /// Gives the watcher its own subscription to the store, until it has reached the hub's retained events.
    private func catchUp(_ id: WatcherID, _ watcher: Watcher, _ hub: ResourceHub) {
        let resource = hub.resource
        subscribe(watcher, hub) { self.handleCatchUpDelivery(id, resource, $0) }
    }

    /// Subscribes to the changes that the watcher has not processed. `handle` runs on the feed's event loop.
    func subscribe(_ watcher: Watcher, _ hub: ResourceHub, _ handle: @escaping @Sendable (WatchDelivery) -> Void) {
        let subscription = watcher.subscription
        let prefix = StoreKey.prefix(hub.resource, namespace: subscription.namespace)
        let name = subscription.namespace != nil || !hub.isNamespaced ? subscription.filter.onlyName : nil
        let range = name.map { KeyRange.only(Key(prefix + $0)) } ?? .prefix(Key(prefix))
        watcher.catchUpWatch = store.watch(range, after: watcher.processedRevision) { delivery in
            self.eventLoop.execute { handle(delivery) }
        }
    }

    /// Passes a delivery of its own subscription to a watcher. Returns false if the watch has ended.
    func forward(_ delivery: WatchDelivery, to watcher: Watcher, _ hub: ResourceHub) -> Bool {
        switch delivery {
        case .events(let revision, let events):
            for event in events.map({ store.opened($0) }) {
                if event.isEncrypted {
                    let record = event.previous.flatMap { $0.isEncrypted ? $0 : nil } ?? event.current
                    watcher.sink.fail(Refusals.unreadable(record, store.opener))
                    return false
                }
                if let change = hub.change(event), !watcher.receive(change) { return false }
            }
            watcher.processedRevision = max(watcher.processedRevision, revision)
        case .progress(let revision): watcher.processedRevision = max(watcher.processedRevision, revision)
        case .compacted(let oldest):
            watcher.sink.fail(Status.expired(requested: "\(watcher.subscription.after)", oldest: "\(oldest)"))
            return false
        // The store has refused or ended the subscription. The client may watch again.
        case .tooMany, .reset, .ended:
            watcher.sink.finish()
            return false
        }
        return true
    }

    private func handleCatchUpDelivery(_ id: WatcherID, _ resource: GroupVersionResource, _ delivery: WatchDelivery) {
        guard let hub = state.value.hub(resource), let watcher = hub.catchingUp[id] else { return }
        guard forward(delivery, to: watcher, hub) else { return endCatchUp(id, hub) }
        // Moves the watcher to the shared hub as soon as it has caught up, because its own subscription duplicates the
        // work.
        guard watcher.processedRevision >= hub.recent.start else { return }
        endCatchUp(id, hub)
        watcher.catchUpWatch = nil
        hub.add(id, watcher)
    }

    func endCatchUp(_ id: WatcherID, _ hub: ResourceHub) {
        if let watchID = hub.catchingUp.removeValue(forKey: id)?.catchUpWatch { store.cancel(watchID) }
    }
}
