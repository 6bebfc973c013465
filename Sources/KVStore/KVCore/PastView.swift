// Reconstructs the store at a revision that is older than the in-memory window. The caller feeds in the later
// revisions, oldest first. The first change of each key reveals its value at the requested revision. Only one key range
// is collected, so a small read needs little memory. It must return no view if a revision is missing.

/// Builds the view of a past revision from the changes since then.
package struct PastView: Sendable {
    package let revision: Revision
    /// The current state, and an in-memory window with all changes after the revision `window.floor`.
    private let snapshot: StoreSnapshot
    private let range: KeyRange
    /// For each key that changed after `revision`, its record at `revision`; nil if the key did not exist then.
    private var recordsAtRevision: [Key: KeyValue?] = [:]
    /// The revision up to which changes have been added.
    package private(set) var seen: Revision

    /// Throws for a future or compacted revision.
    package init(_ snapshot: StoreSnapshot, at revision: Revision, _ range: KeyRange) throws(ReadError) {
        if revision > snapshot.view.revision { throw .future(snapshot.view.revision) }
        if revision < snapshot.view.compactRevision { throw .compacted(snapshot.view.compactRevision) }
        self.snapshot = snapshot
        self.revision = revision
        self.range = range
        seen = revision
    }

    /// The revision up to which the caller must add changes; nil if the in-memory window has the rest.
    package var needsThrough: Revision? { seen < snapshot.window.floor ? snapshot.window.floor : nil }

    /// Adds the changes of the next revision. Returns false if `item` is any other revision.
    package mutating func add(_ item: RevisionEvents) -> Bool {
        guard item.revision == seen.next else { return false }
        seen = item.revision
        recordPreviousValues(item)
        return true
    }

    private mutating func recordPreviousValues(_ item: RevisionEvents) {
        for event in item.events where range.contains(event.current.key) && recordsAtRevision[event.current.key] == nil
        {
            // `.some` stores a nil `previous` as a value, meaning that the key did not exist.
            recordsAtRevision[event.current.key] = .some(event.previous)
        }
    }

    /// The view, valid only within the range; nil while revisions are missing.
    package func finish() -> KVView? {
        guard let recent = snapshot.window.after(seen) else { return nil }
        var complete = self
        for item in recent { complete.recordPreviousValues(item) }
        var tree = snapshot.view.tree
        for (key, record) in complete.recordsAtRevision.sorted(by: { $0.key < $1.key }) {
            if let record { tree.put(record) } else { tree.remove(key) }
        }
        return KVView(revision: revision, compactRevision: snapshot.view.compactRevision, tree: tree)
    }
}

extension StoreSnapshot {
    /// Changes after this revision are in memory.
    package var windowFloor: Revision { window.floor }
    /// Returns all revisions after `revision`, oldest first; nil if the window does not reach back that far.
    package func recent(after revision: Revision) -> [RevisionEvents]? { window.after(revision) }
}
