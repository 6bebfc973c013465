// The storage interface of the Raft log. Production uses files. The simulator uses a fake that tears writes, loses
// unsynced ones and corrupts stored bytes.

/// A part of the log that is written from front to back.
package protocol LogMediumSegment: AnyObject {
    var number: UInt64 { get }
    /// The size of the segment in bytes.
    var capacity: Int { get }
    /// Writes and syncs. A failed sync is never retried, because the contents of the disk are unknown afterwards.
    func write(_ bytes: [UInt8], at offset: Int) throws(DiskError)
    /// Returns the segment's bytes from the beginning. A part at the end that was never written may be missing.
    func read() throws(DiskError) -> [UInt8]
    /// The segment's bytes with zeros in place of unreadable ones, and the number of unreadable bytes.
    func readAllowingLoss() throws(DiskError) -> (bytes: [UInt8], lost: Int)
}

extension LogMediumSegment {
    package func readAllowingLoss() throws(DiskError) -> (bytes: [UInt8], lost: Int) { (try read(), 0) }
}

/// The storage of one log: its numbered segments and its mark (`LogMark`), which records how far the log was saved.
package protocol LogMedium: AnyObject {
    /// Opens the existing segments, ordered by number.
    func open() throws(DiskError) -> [any LogMediumSegment]
    /// Creates a segment with at least this capacity; it may contain old bytes. Its name is durable on return.
    func make(_ number: UInt64, bytes: Int) throws(DiskError) -> any LogMediumSegment
    /// Releases a segment whose entries are no longer needed. Its file may be reused.
    func retire(_ segment: any LogMediumSegment) throws(DiskError)
    /// Replaces a segment that is unreadable in parts by one with the same name and these bytes.
    func replace(_ segment: any LogMediumSegment, with bytes: [UInt8]) throws(DiskError) -> any LogMediumSegment
    /// Whether enough preallocated files are ready, so that `make` returns quickly and works on a full disk.
    var hasSpare: Bool { get }
    /// Preallocates a file for a later `make`.
    func prepareSpare() throws(DiskError)
    /// The stored mark; nil if there is none.
    func readMark() -> [UInt8]?
    /// Stores the mark with a single write. With `isSynced` it is durable on return, otherwise some time later.
    func writeMark(_ bytes: [UInt8], isSynced: Bool) throws(DiskError)
    /// Moves all segments out of the way, because the log cannot use them. The mark stays.
    func setAside() throws(DiskError)
}

extension LogMedium {
    /// The default for media without read errors: it keeps the segment.
    package func replace(
        _ segment: any LogMediumSegment, with bytes: [UInt8]
    ) throws(DiskError) -> any LogMediumSegment { segment }
}
