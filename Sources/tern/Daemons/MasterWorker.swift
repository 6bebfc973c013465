// Runs a worker on a master's machine. It is a separate process, so that pods add no latency to the master and a crash
// of one does not affect the other. `tern master --worker` supervises it. The worker outlives the master; the next
// master adopts it, or replaces it if its binary or flags differ.
import Logging
import NodeSetup
import Program
import System

struct MasterWorker {
    private let process: SupervisedProcess

    /// `directory` holds the worker's data, and `flags` are those of `tern worker`.
    init(directory: String, flags: [String], logger: Logger) throws {
        try Files.makeDirectory(directory, mode: 0o700)
        process = SupervisedProcess(
            "worker", [executablePath(), "worker"] + flags, pidFile: "\(directory)/worker.pid", logger: logger)
    }

    /// Starts the worker, and restarts it whenever it ends, until the task is cancelled.
    func keepRunning() async { await process.keepRunning() }

    /// Stops the worker gracefully; containers keep running.
    func stop() async { await process.stop() }
}
