// A small cache of views of past revisions. A paginated list reads the same revision repeatedly, and building its view
// means undoing all later changes. Each view keeps an old tree alive, so the cache is small and entries expire soon. It
// is cleared when a snapshot replaces the state.
import KVCore

package struct PastViewCache: Sendable {
    static let viewsMax = 4
    /// A view that was not used for this time is dropped.
    static let idleMilliseconds: Int64 = 60_000

    private struct CachedView: Sendable {
        var view: KVView
        var revision: Revision
        /// In milliseconds of a monotonic clock, like every `now` here.
        var lastUsed: Int64
    }
    private var entries: [CachedView] = []

    package init() {}

    package var isEmpty: Bool { entries.isEmpty }

    package mutating func find(_ revision: Revision, now: Int64) -> KVView? {
        guard let index = entries.firstIndex(where: { $0.revision == revision }) else { return nil }
        entries[index].lastUsed = now
        return entries[index].view
    }

    package mutating func add(_ revision: Revision, _ view: KVView, now: Int64) {
        entries.insert(CachedView(view: view, revision: revision, lastUsed: now), at: 0)
        if entries.count > Self.viewsMax { entries.removeLast() }
    }

    /// Drops the views that are compacted or have been idle for too long.
    package mutating func evictStale(now: Int64, compacted: Revision) {
        entries.removeAll { $0.revision < compacted || now - $0.lastUsed > Self.idleMilliseconds }
    }

    package mutating func removeAll() { entries = [] }
}
