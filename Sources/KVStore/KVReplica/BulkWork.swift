// The threads for work that grows with the store and that clients can queue: long lists, their compression, views of
// old revisions and snapshots. A job may wait here for seconds, so watches, health and metrics must never need one.
// NIO's shared pool is left to short jobs, such as a scrape or the check of disk space.
import NIOCore
import NIOPosix

/// Each caller limits the number of jobs that it queues.
package enum BulkWork {
    /// One thread for each core, started with the first job.
    package static let threads: NIOThreadPool = {
        let pool = NIOThreadPool(numberOfThreads: NIOSingletons.blockingPoolThreadCountSuggestion)
        pool.start()
        return pool
    }()
}
