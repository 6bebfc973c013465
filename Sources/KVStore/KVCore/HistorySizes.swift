// The size of the history that has not been compacted, and how it is spread over the revisions. It is local to a member
// and no part of the state's hash: it only decides which compaction that member proposes.

/// A running sum of the sizes of revisions, with a mark each time it has grown by a small share of the history.
package struct HistorySizes: Sendable {
    /// The inverse of that share. It is the precision of `bytes`.
    private static let marksPerHistory: Int = 128
    /// The size of all revisions that were added, compacted or not.
    package private(set) var totalBytes: Int = 0
    /// The value of `totalBytes` at the compaction revision.
    private var compactedBytes: Int = 0
    private var marks: [(revision: Revision, totalBytes: Int)] = []
    private var newest: Revision = .zero

    /// The size of the revisions after the compaction revision.
    package var bytes: Int { totalBytes - compactedBytes }

    mutating func add(_ revision: Revision, bytes added: Int) {
        totalBytes += added
        newest = revision
        guard totalBytes - (marks.last?.totalBytes ?? compactedBytes) >= bytes / Self.marksPerHistory else { return }
        marks.append((revision, totalBytes))
    }

    /// Adds older history of which only the sum is known. It is compacted as a whole.
    mutating func addEarlier(through revision: Revision, bytes added: Int) {
        marks.insert((revision, compactedBytes), at: 0)
        compactedBytes -= added
    }

    mutating func compact(to revision: Revision) {
        let count: Int = marks.firstIndex { $0.revision > revision } ?? marks.count
        if count > 0 { compactedBytes = marks[count - 1].totalBytes }
        if revision >= newest, count == marks.count { compactedBytes = totalBytes }
        marks.removeFirst(count)
    }

    /// The oldest known revision after which at most `keptBytes` of history follow.
    func revision(keeping keptBytes: Int) -> Revision {
        marks.first { totalBytes - $0.totalBytes <= keptBytes }?.revision ?? newest
    }
}

extension StateMachine {
    /// Counts the history that is only on disk. Call it once, after loading.
    package mutating func countStoredHistory(bytes: Int) {
        guard bytes > 0, window.floor > compactRevision else { return }
        historySizes.addEarlier(through: window.floor, bytes: bytes)
    }
}
