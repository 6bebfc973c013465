// Watches of a resource that is no longer served, as after its CRD was deleted. Their clients can neither resume nor
// list again, and the catalogue may be ahead of the feed and of any watcher. So each such watch reads its remaining
// changes from the store, and ends only when it has sent them.
import KVCore
import NIOCore
import Objects

/// A watch that ends at a revision.
struct ClosingWatch {
    let watcher: Watcher
    let hub: ResourceHub
    /// A revision at or after the removal of the resource.
    let last: Revision

    var hasReadAll: Bool { watcher.processedRevision >= last }
}

extension WatchFeed {
    func closeWatches(of hub: ResourceHub) {
        if let watch = hub.backfill.take()?.watch { store.cancel(watch) }
        for (id, watcher) in hub.watchers.all {
            watcher.processedRevision = max(watcher.processedRevision, state.value.revision)
            close(id, watcher, hub)
        }
        for (id, watcher) in hub.catchingUp { close(id, watcher, hub) }
        _ = hub.removeWatchers()
    }

    /// Sends the watcher all changes that this master has applied, and then ends it.
    func close(_ id: WatcherID, _ watcher: Watcher, _ hub: ResourceHub) {
        if let watch = watcher.catchUpWatch.take() { store.cancel(watch) }
        let closing = ClosingWatch(watcher: watcher, hub: hub, last: store.view().revision)
        state.value.closing[id] = closing
        if closing.hasReadAll { return finishIfComplete(id) }
        subscribe(watcher, hub) { self.handleClosingDelivery(id, $0) }
    }

    private func handleClosingDelivery(_ id: WatcherID, _ delivery: WatchDelivery) {
        guard let closing = state.value.closing[id], !closing.hasReadAll else { return }
        if forward(delivery, to: closing.watcher, closing.hub) { finishIfComplete(id) } else { removeClosing(id) }
    }

    /// Each tick calls this too, because the last events may still wait for a conversion webhook.
    func finishIfComplete(_ id: WatcherID) {
        guard let closing = state.value.closing[id], closing.hasReadAll, closing.watcher.conversion?.isIdle != false
        else { return }
        removeClosing(id)
        closing.watcher.sink.finish()
    }

    /// Ends closing watches without their remaining events, because this master stops serving them.
    func abortClosing(where isAffected: (WatchSubscription) -> Bool) {
        for (id, closing) in state.value.closing where isAffected(closing.watcher.subscription) {
            removeClosing(id)
            closing.watcher.sink.finish()
        }
    }

    func removeClosing(_ id: WatcherID) {
        if let watch = state.value.closing.removeValue(forKey: id)?.watcher.catchUpWatch { store.cancel(watch) }
    }
}
