// Maps wall-clock time to revisions, so that a snapshot can be restored to a point in time. Each member uses its own
// clock; the replicated state never depends on it.

/// The first revision that this member applied in a given second of its wall clock, and the time at which it did so.
package struct RevisionTime: Hashable, Sendable {
    package var revision: Revision
    package var unixMilliseconds: Int64

    package init(revision: Revision, unixMilliseconds: Int64) {
        self.revision = revision
        self.unixMilliseconds = unixMilliseconds
    }
}

/// Records one `RevisionTime` (a "mark") for each second with a change. The last revision of a second is the one before
/// the next mark.
package struct RevisionTimes: Sendable {
    /// The limit on the marks that are kept in memory, whether or not they were written to disk.
    package static let keptMax = 64
    package private(set) var kept: [RevisionTime] = []
    /// The newest revision that `note` has seen.
    private var last: Revision
    private var lastSecond: Int64?
    /// The revision of the newest mark that `take` has returned.
    private var lastTaken = Revision.zero

    /// `revision` is the state's current revision.
    package init(after revision: Revision) { last = revision }

    /// Records that the state has reached a revision. `clock` is the wall clock in milliseconds since 1970.
    package mutating func note(_ revision: Revision, at clock: @autoclosure () -> Int64) {
        guard revision > last else { return }
        let now = clock()
        defer { last = revision }
        let second = now / 1000
        guard second != lastSecond else { return }
        lastSecond = second
        if kept.count >= Self.keptMax { kept.removeFirst() }
        kept.append(RevisionTime(revision: last.next, unixMilliseconds: now))
    }

    /// Returns the marks that were recorded since the last call.
    package mutating func take() -> [RevisionTime] {
        let marks = kept.filter { $0.revision > lastTaken }
        lastTaken = marks.last?.revision ?? lastTaken
        return marks
    }
}
