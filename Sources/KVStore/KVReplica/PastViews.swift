// A small cache of views of past revisions. A paginated list reads the same revision repeatedly, and building its view
// means undoing all later changes. Each view keeps an old tree alive, so the cache is small and entries expire soon. It
// is cleared when a snapshot replaces the state.
import KVCore

package struct PastViews: Sendable {
    static let viewsMax = 4
    /// A view that was not used for this time is dropped.
    static let idleMilliseconds: Int64 = 60_000

    private struct Row: Sendable {
        var view: KVView
        var revision: Revision
        var used: Int64
    }
    private var rows: [Row] = []

    package init() {}

    package var isEmpty: Bool { rows.isEmpty }

    package mutating func find(_ revision: Revision, now: Int64) -> KVView? {
        guard let place = rows.firstIndex(where: { $0.revision == revision }) else { return nil }
        rows[place].used = now
        return rows[place].view
    }

    package mutating func add(_ revision: Revision, _ view: KVView, now: Int64) {
        rows.insert(Row(view: view, revision: revision, used: now), at: 0)
        if rows.count > Self.viewsMax { rows.removeLast() }
    }

    /// Drops the views that are compacted or have been idle for too long.
    package mutating func letGo(now: Int64, compacted: Revision) {
        rows.removeAll { $0.revision < compacted || now - $0.used > Self.idleMilliseconds }
    }

    package mutating func removeAll() { rows = [] }
}
