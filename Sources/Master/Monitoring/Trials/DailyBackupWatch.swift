// Reads the result of this machine's last daily backup, which its unit writes to a file because systemd forgets it in a
// reboot. The backup cannot report it itself: it also fails by being killed, or without a store to write to.
import Health
import LeaderWork
import Logging
import Polling
import Synchronization
import System

package final class DailyBackupWatch: Sendable {
    private static let period: Duration = .seconds(30)

    private let file: String
    private let logger: Logger
    private let task: RestartableTask = RestartableTask()
    private let last: Mutex<TrialOutcome?> = Mutex(nil)

    package init(file: String, _ logger: Logger) { (self.file, self.logger) = (file, logger) }

    /// Nil before the first backup.
    package var outcome: TrialOutcome? { last.withLock { $0 } }

    package func start() {
        task.begin { [self] in
            await Periodic(every: Self.period).run { await look() }
        }
    }

    package func stop() { task.end() }

    private func look() async {
        do {
            let text: String? = try await onOwnThread { [file] in
                Files.exists(file) ? try Files.text(file) : nil
            }
            guard let result = text?.filter({ !$0.isWhitespace }) else { return }
            // A full disk leaves the file empty.
            last.withLock { $0 = result == "success" ? .passed : .failed(result.isEmpty ? "resources" : result) }
        } catch { logger.warning("the result of the daily backup is unknown: \(error)") }
    }
}
