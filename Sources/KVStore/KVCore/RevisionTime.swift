// Maps wall-clock time to revisions, so that a snapshot can be restored to a point in time. Each member uses its own
// clock; the replicated state never depends on it.

/// The first revision that this member applied in a second of its own wall clock.
package struct RevisionTime: Hashable, Sendable {
    package var revision: Revision
    package var unixMilliseconds: Int64

    package init(revision: Revision, unixMilliseconds: Int64) {
        self.revision = revision
        self.unixMilliseconds = unixMilliseconds
    }
}

/// Records one mark for each second with a change. The revision at the end of a second is the one before the next mark.
package struct RevisionTimes: Sendable {
    /// Limit of the marks in memory, whether or not they are on disk.
    package static let keptMax = 64
    package private(set) var kept: [RevisionTime] = []
    private var last: Revision
    private var lastSecond: Int64?
    private var taken = Revision.zero

    /// `revision` is the one that the state already has.
    package init(after revision: Revision) { last = revision }

    /// The state has reached a revision. `clock`: the wall clock, in milliseconds since 1970.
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

    /// The marks since the last call.
    package mutating func take() -> [RevisionTime] {
        let marks = kept.filter { $0.revision > taken }
        taken = marks.last?.revision ?? taken
        return marks
    }
}
