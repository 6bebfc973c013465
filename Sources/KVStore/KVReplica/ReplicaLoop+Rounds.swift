// Keeps long work from blocking the event loop. Such work (many watches that need history, or entries that queued
// behind an expensive command) is split into time-limited rounds, in order of arrival. Between rounds the loop handles
// peer messages, timers and disk events.
import KVCore
import NIOCore
import System

extension ReplicaLoop {
    /// The limit on deliveries in one round. Beyond it, a watch that needs history waits for the next round.
    private static let noticesMax = 10_000

    /// Processes waiting inputs, starting with those left over from the last round.
    func drain() {
        guard !isNextRoundScheduled else { return }
        handlePendingInputs()
        if pendingInputs.isEmpty {
            pendingInputs = mailbox.take()[...]
            handlePendingInputs()
        }
        processOutputs()
        if !pendingInputs.isEmpty { scheduleNextRound() }
    }

    /// Handles the waiting inputs. Stops early, and leaves the rest waiting, when watches have used up the round's time
    /// or deliveries.
    private func handlePendingInputs() {
        let inputs = pendingInputs
        pendingInputs = []
        var startTime: Int64?
        for index in inputs.indices {
            handle(inputs[index])
            // Only a new watch can take long here, because it is given its history from memory at once.
            guard case .watch = inputs[index] else { continue }
            let now = Clock.milliseconds(), start = startTime ?? now
            startTime = start
            let isRoundUsedUp =
                now - start >= configuration.roundMilliseconds || core.pendingNoticeCount >= Self.noticesMax
            guard !isRoundUsedUp || isEnded else {
                pendingInputs = inputs[(index + 1)...]
                return
            }
        }
    }

    /// True when more entries can be applied than this round has time for.
    func mustYield(since startTime: Int64) -> Bool {
        readCore { $0.hasMoreToApply } && Clock.milliseconds() - startTime >= configuration.roundMilliseconds
    }

    /// Schedules the next round, and suspends all work until then. The delay is needed because the event loop polls its
    /// connections only when no task is due. The nested `execute` puts the round behind the events that arrived
    /// meanwhile. Call this at the end of a round, so that the round's own work does not use up the delay.
    func scheduleNextRound() {
        guard !isNextRoundScheduled, !isEnded else { return }
        isNextRoundScheduled = true
        eventLoop.scheduleTask(in: .milliseconds(1)) { [self] in
            eventLoop.execute { [self] in
                isNextRoundScheduled = false
                drain()
            }
        }
    }
}
