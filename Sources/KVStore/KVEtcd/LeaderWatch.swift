// Implements etcd's `hasleader: true` call option: such calls end when this member does not serve, so that the client
// tries another member. A grace period keeps a normal election from ending them.
import KVCore
import KVReplica
import NetGRPC
import Synchronization

/// The open calls that require a leader.
final class LeaderWatch: Sendable {
    static let gracePeriod = Duration.seconds(3)
    private struct State {
        var calls: [ObjectIdentifier: GRPCServerCall] = [:]
        /// Whether a task is waiting for the end of the grace period.
        var isTimerRunning = false
    }
    private let replica: Replica
    private let state = Mutex(State())

    init(_ replica: Replica) {
        self.replica = replica
        replica.onInterruption { [weak self] in self?.startGracePeriod() }
    }

    /// Registers a call that requires a leader. Returns false if it requires one and there is none.
    func admit(_ call: GRPCServerCall) -> Bool {
        guard call.metadata("hasleader") == "true" else { return true }
        if isLeaderless { return false }
        let key = ObjectIdentifier(call)
        state.withLock { $0.calls[key] = call }
        call.onClose { [weak self] in _ = self?.state.withLock { $0.calls.removeValue(forKey: key) } }
        return true
    }

    /// Whether no leader has confirmed reads for at least the grace period.
    private var isLeaderless: Bool {
        guard let since = replica.interruption?.since else { return false }
        return ContinuousClock.now - since >= Self.gracePeriod
    }

    /// Called when an interruption begins. Starts the grace period, unless one is running.
    private func startGracePeriod() {
        let isFirst = state.withLock { state in
            defer { state.isTimerRunning = true }
            return !state.isTimerRunning
        }
        guard isFirst else { return }
        Task { [weak self] in
            var delay: Duration? = Self.gracePeriod
            while let next = delay {
                do { try await Task.sleep(for: next) } catch { return }
                delay = self?.checkGracePeriod()
            }
        }
    }

    /// Ends the calls if there was no leader for the whole grace period. Returns the time until the next check if the
    /// period has restarted because there was a leader meanwhile, and otherwise nil.
    private func checkGracePeriod() -> Duration? {
        if let since = replica.interruption?.since {
            let remaining = Self.gracePeriod - (ContinuousClock.now - since)
            if remaining > .zero { return remaining + .milliseconds(10) }
        }
        let hasExpired = isLeaderless
        let calls = state.withLock { state in
            state.isTimerRunning = false
            return hasExpired ? Array(state.calls.values) : []
        }
        for call in calls { call.finish(EtcdStatus.noLeader) }
        // The leader may have been lost between the two checks.
        if !hasExpired, replica.interruption != nil { startGracePeriod() }
        return nil
    }
}
