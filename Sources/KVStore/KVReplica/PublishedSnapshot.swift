// Shares the latest snapshot of the store between the replica's event loop and readers on other threads.
import KVCore

/// The snapshot for readers on other threads: an immutable view of the keys with their recent changes, not a Raft
/// snapshot.
struct PublishedSnapshot: Sendable {
    private(set) var snapshot: StoreSnapshot
    /// A reader has taken the current snapshot.
    private(set) var wasRead = false
    private static let empty = StoreSnapshot()

    init(_ snapshot: StoreSnapshot) { self.snapshot = snapshot }

    mutating func read() -> StoreSnapshot {
        wasRead = true
        return snapshot
    }

    mutating func publish(_ snapshot: StoreSnapshot) {
        self.snapshot = snapshot
        wasRead = false
    }

    /// Releases the snapshot, so that the next change of the state needs no copy-on-write copy.
    mutating func releaseSnapshot() { snapshot = Self.empty }
}
