// Tries whether this worker could fence: the same guard must hold its lock, and so the armed watchdog, at two looks in a
// row. The outcome decides only where new pods go. `FenceGate` checks the lock itself before each start of a pod.
import Glibc
import Health
import Kubelet
import NodeSetup
import NodeTrials
import Polling
import System

struct GuardTrial: Sendable {
    let process: TrackedProcess
    let board: TrialBoard

    /// Runs until the task is cancelled.
    func run() async {
        var streak = TrialStreak()
        var lastGuard: pid_t?
        while true {
            let current = runningGuard
            streak.record(current != nil && current == lastGuard ? nil : TrialMiss(TrialFailure(trouble)))
            lastGuard = current
            board.record(.fencing, streak.outcome)
            do { try await Beat.sleep(atMost: .seconds(streak.isWavering ? 1 : 2)) } catch { return }
        }
    }

    private var runningGuard: pid_t? {
        do { return try FenceFolder().lock(.guarding, LOCK_SH | LOCK_NB) == nil ? process.pid : nil } catch {
            return nil
        }
    }

    private var trouble: String {
        do { return "the fencing guard does not run: \(try Files.text(FenceGuard.troubleFile))" } catch {
            return "the fencing guard does not run; the worker's log says why"
        }
    }
}
