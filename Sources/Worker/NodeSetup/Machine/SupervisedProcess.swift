// Supervises a helper process that outlives this one; the next supervisor finds it through a pid file. If the helper
// runs another binary or other flags, it is replaced gracefully, so an upgrade or a new flag takes effect at once.
import Glibc
import Logging
import System

package struct SupervisedProcess: Sendable {
    private static let checkInterval: Duration = .milliseconds(500)
    private static let stopSecondsMax = 5
    /// A helper that ends so many times in a row right after its start is started again only after `crashLoopPause`.
    private static let quickEndsMax = 10

    private let name: String
    private let command: [String]
    private let process: TrackedProcess
    private let logger: Logger

    /// `name` is used in messages. `command` begins with the program's path.
    package init(_ name: String, _ command: [String], pidFile: String, logger: Logger) {
        self.name = name
        self.command = command
        process = TrackedProcess(pidFile: pidFile)
        self.logger = logger
    }

    /// Starts the program and restarts it whenever it exits, until the task is cancelled.
    package func keepRunning(crashLoopPause: Duration = .zero) async {
        if process.pid != nil, !process.runs(command) {
            logger.notice("the \(name) that runs is another program or has other flags: it is replaced")
            await stop()
        }
        // `child` is set only if this process started the helper, and must therefore reap it. `process.pid` also finds
        // a helper that an earlier supervisor started.
        var child: pid_t?
        var quickEnds = 0
        while !Task.isCancelled {
            if let pid = child, Subprocess.hasEnded(pid) {
                logger.warning("the \(name) has ended and is started again")
                child = nil
                quickEnds += 1
                if quickEnds >= Self.quickEndsMax { do { try await Task.sleep(for: crashLoopPause) } catch { return } }
            } else {
                quickEnds = 0
            }
            if child == nil, process.isGone {
                do { child = try start() } catch { logger.error("the \(name) does not start: \(error)") }
            }
            do { try await Task.sleep(for: Self.checkInterval) } catch { return }
        }
    }

    private func start() throws -> pid_t {
        let started = try Subprocess.launch(command, log: nil)
        // Kill the process if its pid file cannot be written, because no supervisor could find it again.
        do { try process.record(started) } catch {
            kill(started, SIGKILL)
            throw error
        }
        return started
    }

    /// Sends SIGTERM, and SIGKILL after `stopSecondsMax`. If the task is cancelled, it returns without sending SIGKILL.
    package func stop() async {
        guard let pid = process.pid else { return }
        kill(pid, SIGTERM)
        let deadline = monotonicMilliseconds() + Self.stopSecondsMax * 1000
        while process.pid != nil, monotonicMilliseconds() < deadline {
            do { try await Task.sleep(for: .milliseconds(10)) } catch { return }
        }
        if let survivor = process.pid { kill(survivor, SIGKILL) }
    }
}
