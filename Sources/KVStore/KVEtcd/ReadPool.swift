// Threads for large reads: sorting, hashing or encoding many thousands of records on a client's event loop would delay
// all other clients of that loop. There are few threads, so that readers leave CPUs to the replica; when too many reads
// wait, further ones are refused.
import Glibc
import KVCore
import NIOPosix
import NetGRPC
import Synchronization

enum ReadPool {
    /// A read that visits no more records than this runs on the caller's thread.
    static let inlineRecordsMax = 1000
    /// The number of bytes that cost about as much as one record.
    static let recordBytes = 4096
    private static let threadCount = 2
    private static let waitingMax = 256
    /// Lowers the scheduling priority of the pool's threads.
    private static let niceness: Int32 = 5
    private static let waiting = Atomic<Int>(0)
    private static let threads: NIOThreadPool = {
        let pool = NIOThreadPool(numberOfThreads: threadCount)
        pool.start()
        return pool
    }()

    /// The cost of encoding these records: a few large ones are as much work as many small ones.
    static func weight(_ records: [KeyValue]) -> Int {
        max(records.count, records.reduce(0) { $0 + $1.bytes } / recordBytes)
    }

    /// Runs `body` at once if it visits few records. Otherwise runs it on a pool thread, unless the client has gone by
    /// then. If the pool is full, the call is refused. With `mustRun`, `body` runs at once instead: use that to
    /// report work that has already happened.
    static func run(
        _ call: GRPCServerCall, visiting records: Int, mustRun: Bool = false, _ body: @escaping @Sendable () -> Void
    ) {
        guard records > inlineRecordsMax else { return body() }
        guard waiting.add(1, ordering: .relaxed).newValue <= waitingMax else {
            waiting.subtract(1, ordering: .relaxed)
            return mustRun ? body() : call.finish(EtcdStatus.tooManyRequests)
        }
        threads.submit { state in
            waiting.subtract(1, ordering: .relaxed)
            guard case .active = state else { return call.finish(EtcdStatus.stopped) }
            // On Linux, ID 0 means the calling thread only. If the call fails, no harm is done.
            _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness)
            if !call.isClosed { body() }
        }
    }
}
