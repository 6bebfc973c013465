// Reads of past revisions, and the state hash. A view at an earlier revision is the current tree with the recent
// changes undone, newest first. Members compare the state hash to detect divergence, so it must not depend on anything
// local, such as the amount of retained history.

extension StateMachine {
    /// The recent revisions that are kept in memory, oldest first.
    package var history: [RevisionEvents] { window.after(window.floor) ?? [] }

    /// The current state with its recent history.
    package var snapshot: StoreSnapshot { StoreSnapshot(view: view, window: window) }

    /// A hash of keys, leases, sessions, members, users, revisions and log time. Its parts are updated incrementally,
    /// so it takes constant time.
    package var stateHash: UInt64 {
        var hash = Hash64()
        for word in [recordsHash, leases.hash, sessions.hash, membersHash] { hash.add(word) }
        for word in [revision.rawValue, compactRevision.rawValue, logTime] { hash.add(UInt64(bitPattern: word)) }
        // The entry format version counts only once it was raised, so that binaries without versions get the same hash.
        if clusterVersion != EntryFormat.oldest { hash.add(UInt64(clusterVersion)) }
        if let auth { hash.add(auth.hash64) }
        return hash.value
    }
}

/// A view with the recent events that are needed to read past revisions. Immutable, for readers on any thread.
package struct StoreSnapshot: Sendable {
    package var view: KVView
    var window: EventWindow

    package init(view: KVView = KVView()) {
        self.view = view
        window = EventWindow(floor: view.revision)
    }

    init(view: KVView, window: EventWindow) {
        self.view = view
        self.window = window
    }

    /// The store as it was at `target`.
    package func view(at target: Revision) throws(ReadError) -> KVView {
        if target == view.revision { return view }
        if target > view.revision { throw .future(view.revision) }
        if target < view.compactRevision { throw .compacted(view.compactRevision) }
        // A revision that is older than the in-memory window is reported as compacted, although the disk may have it.
        guard let past = past(target) else { throw .compacted(max(window.floor, view.compactRevision)) }
        return past
    }

    /// A view of a past revision; nil if the event window does not reach back that far.
    func past(_ target: Revision) -> KVView? {
        guard let undone = window.after(target) else { return nil }
        var tree = view.tree
        for item in undone.reversed() {
            for event in item.events.reversed() {
                if let previous = event.previous { tree.put(previous) } else { tree.remove(event.current.key) }
            }
        }
        return KVView(revision: target, compactRevision: view.compactRevision, tree: tree)
    }
}

extension KeyValue {
    var hash64: UInt64 {
        var hash = Hash64()
        hash.add(key.bytes)
        hash.add(value)
        for word in [createRevision.rawValue, modRevision.rawValue, version, lease.rawValue] {
            hash.add(UInt64(bitPattern: word))
        }
        return hash.value
    }
}
