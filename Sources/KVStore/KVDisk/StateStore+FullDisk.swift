// Handles a full disk for the state database: the failed write is rolled back and retried until there is space. The
// process keeps running.
import KVCore
import Raft
import Synchronization

extension StateStore {
    /// The free space inside the database file, which later writes reuse.
    package var reusableBytes: Int { reusable.load(ordering: .relaxed) }

    /// Recomputes `reusableBytes` as the number of free pages times the page size.
    func updateReusableBytes() throws(DiskError) {
        var freeBytes = 1
        for name in ["freelist_count", "page_size"] {
            let statement = try database.prepare("PRAGMA \(name)")
            defer { statement.reset() }
            guard try statement.step() else { return }
            freeBytes = freeBytes.multipliedReportingOverflow(by: Int(statement.integer(0))).partialValue
        }
        reusable.store(max(0, freeBytes), ordering: .relaxed)
    }

    /// Writes the changes. On a full disk it retries while `wait` returns true, and then throws. The WAL itself may
    /// have filled the disk, so a checkpoint lets SQLite reuse it. That is tried only after failure 1, 2, 4, 8 and so
    /// on, because a checkpoint on a full disk wastes writes.
    /// `wait` pauses between the attempts.
    package func write(_ changes: StateChanges, wait: () -> Bool) throws(DiskError) {
        var failures = 0
        while true {
            do throws(DiskError) { return try write(changes) } catch {
                guard case .full = error else { throw error }
                failures += 1
                let isPowerOfTwo = failures.nonzeroBitCount == 1
                if isPowerOfTwo { try checkpointIgnoringFullDisk() }
                guard wait() else { throw error }
            }
        }
    }

    private func checkpointIgnoringFullDisk() throws(DiskError) {
        do throws(DiskError) { try locked { _ throws(DiskError) in _ = try database.checkpoint() } } catch {
            guard case .full = error else { throw error }
        }
    }

    /// Replaces the whole state. On a full disk it retries while `wait` returns true, and then throws.
    package func install(
        _ state: StateMachine, _ configuration: Configuration, wait: () -> Bool
    ) throws(DiskError) {
        try retryingOnFullDisk(wait) { () throws(DiskError) in try install(state, configuration) }
    }

    /// Makes a checkpoint and returns the applied index that is now durable; nil if the disk is full. Nothing is lost
    /// then, because a later checkpoint includes the changes.
    package func checkpointIfRoom() throws(DiskError) -> LogIndex? {
        do throws(DiskError) { return try checkpoint() } catch {
            guard case .full = error else { throw error }
            return nil
        }
    }

    private func retryingOnFullDisk(_ wait: () -> Bool, _ body: () throws(DiskError) -> Void) throws(DiskError) {
        while true {
            do throws(DiskError) { return try body() } catch {
                guard case .full = error, wait() else { throw error }
            }
        }
    }
}
