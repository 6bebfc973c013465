// Tracks the writes that a controller's caches must show before the same key is planned again. Without this, a plan
// could create or delete an object twice. A write has been observed when the cache reaches its revision, and a deletion
// when the object is gone or terminating.

import API

/// A write that a cache may not show yet.
package enum ExpectedWrite: Sendable, Hashable {
    /// A creation, update or patch, with the store revision that it produced.
    case revision(GroupVersionResource, UInt64)
    /// A deletion.
    case gone(GroupVersionResource, Target)
}

/// The unobserved writes for each queue key. The loop does the checking against the caches.
package struct Expectations: Sendable {
    /// A cache of some objects of a kind may never show a write. So after this time the loop no longer waits for the
    /// writes themselves, but for the caches to reach the store's revision.
    static let millisecondsMax: Int64 = 60_000

    private struct Pending: Sendable {
        var writes: [ExpectedWrite]
        var since: Int64
    }
    private var pending: [String: Pending] = [:]

    package init() {}

    package mutating func expect(_ writes: [ExpectedWrite], for key: String, now: Int64) {
        if !writes.isEmpty { pending[key] = Pending(writes: writes, since: now) }
    }

    /// The writes that the caches may not show yet; empty when the loop no longer waits for any.
    package mutating func unobservedWrites(for key: String, now: Int64) -> [ExpectedWrite] {
        guard let waiting = pending[key] else { return [] }
        if waiting.since &+ Self.millisecondsMax >= now { return waiting.writes }
        pending[key] = nil
        return []
    }

    func isOverdue(_ key: String, now: Int64) -> Bool {
        pending[key].map { $0.since &+ Self.millisecondsMax < now } ?? false
    }

    /// Clears a key's expectations once the caches show all its writes.
    package mutating func clear(for key: String) { pending[key] = nil }
}
