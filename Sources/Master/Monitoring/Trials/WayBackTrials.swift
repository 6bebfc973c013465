// Tries whether this master of an adopted cluster could be given back to kubeadm. Certificates expire, the kubelet
// deletes unused images and users store newer fields, all without a sign.
import API
import Health
import LeaderWork
import Logging
import Operations
import Synchronization
import System

package final class WayBackTrials: Sendable {
    /// A trial converts every object, so it is rare.
    private static let period: Duration = .seconds(600)
    private static let retryPeriod: Duration = .seconds(30)
    private static let secondsMax: Int = 600
    private static let failureCharactersMax: Int = 800

    private let command: [String]
    private let logger: Logger
    private let task: RestartableTask = RestartableTask()
    private let last: Mutex<TrialOutcome?> = Mutex(nil)

    package init(command: [String], _ logger: Logger) { (self.command, self.logger) = (command, logger) }

    /// Nil before the first trial.
    package var outcome: TrialOutcome? { last.withLock { $0 } }

    package func start() {
        task.begin { [self] in
            var pause: Duration = Self.retryPeriod
            while true {
                do { try await Task.sleep(for: pause) } catch { return }
                let found: TrialOutcome = await attempt()
                // A new failure is looked at again soon, since somebody may be mending it.
                pause =
                    found == .passed ? Self.period : found == outcome ? min(pause * 2, Self.period) : Self.retryPeriod
                last.withLock { $0 = found }
            }
        }
    }

    package func stop() { task.end() }

    private func attempt() async -> TrialOutcome {
        do {
            let result: SubprocessResult = try await onOwnThread { [command] in
                try Subprocess.attempt(command, timeoutSeconds: Self.secondsMax)
            }
            if result.status == 0 { return .passed }
            let lines: [Substring] = result.output.split(byte: "\n").map { $0.drop { $0 == " " } }
            let reasons: String = lines.drop { !$0.hasSuffix("refused:") }.dropFirst().joined(separator: "; ")
            if !reasons.isEmpty { return .failed(String(reasons.prefix(Self.failureCharactersMax))) }
            logger.warning("the way back to kubeadm could not be tried: \(lines.joined(separator: "; "))")
        } catch { logger.warning("the way back to kubeadm could not be tried: \(error)") }
        return .unknown
    }
}
