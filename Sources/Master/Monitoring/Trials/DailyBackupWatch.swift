// Asks systemd whether the daily backup of this machine has failed. The backup cannot report that itself: it also fails
// by being killed, on a full disk, or without a store to write to.
import Health
import LeaderWork
import Logging
import NIOPosix
import Synchronization
import System

package final class DailyBackupWatch: Sendable {
    private static let period: Duration = .seconds(30)
    private static let secondsMax: Int = 20

    private let unit: String
    private let logger: Logger
    private let task: RestartableTask = RestartableTask()
    private let last: Mutex<TrialOutcome?> = Mutex(nil)

    package init(unit: String, _ logger: Logger) { (self.unit, self.logger) = (unit, logger) }

    /// Nil before the first answer.
    package var outcome: TrialOutcome? { last.withLock { $0 } }

    package func start() {
        task.begin { [self] in
            while true {
                await look()
                do { try await Task.sleep(for: Self.period) } catch { return }
            }
        }
    }

    package func stop() { task.end() }

    /// Without an answer the last one stays. A machine without D-Bus never gives one, so that is no finding.
    private func look() async {
        let thread: NIOThreadPool = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        defer { thread.shutdownGracefully { _ in } }
        do {
            let output: String = try await thread.runIfActive { [unit] in
                try Subprocess.run(
                    ["systemctl", "show", "--value", "-p", "Result", unit], timeoutSeconds: Self.secondsMax)
            }
            let result: String = output.filter { !$0.isWhitespace }
            last.withLock { $0 = result == "success" ? .passed : .failed(result) }
        } catch { logger.warning("the result of the daily backup is unknown: \(error)") }
    }
}
