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
        /// The keys for which the view is correct.
        var range: KeyRange
        /// In milliseconds of a monotonic clock, like every `now` here.
        var lastUsed: Int64

        func covers(_ wanted: KeyRange) -> Bool {
            guard range.lower <= wanted.lower else { return false }
            guard let upper = range.upper else { return true }
            return wanted.upper.map { $0 <= upper } ?? false
        }
    }
    private var entries: [CachedView] = []

    package init() {}

    package var isEmpty: Bool { entries.isEmpty }

    package mutating func find(_ revision: Revision, _ range: KeyRange = .all, now: Int64) -> KVView? {
        guard let index = entries.firstIndex(where: { $0.revision == revision && $0.covers(range) }) else { return nil }
        entries[index].lastUsed = now
        return entries[index].view
    }

    package mutating func add(_ revision: Revision, _ view: KVView, _ range: KeyRange = .all, now: Int64) {
        entries.insert(CachedView(view: view, revision: revision, range: range, lastUsed: now), at: 0)
        if entries.count > Self.viewsMax { entries.removeLast() }
    }

    /// Drops the views that are compacted or have been idle for too long.
    package mutating func evictStale(now: Int64, compacted: Revision) {
        entries.removeAll { $0.revision < compacted || now - $0.lastUsed > Self.idleMilliseconds }
    }

    package mutating func removeAll() { entries = [] }
}
