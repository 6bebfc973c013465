// Implements etcd's `hasleader: true` call option: such calls end when this member has no leader, so that the client
// tries another member. A grace period keeps a normal election from ending them.
import KVCore
import KVReplica
import NetGRPC
import Synchronization

/// The open calls that require a leader.
final class LeaderWatch: Sendable {
    static let grace = Duration.seconds(3)
    private struct State {
        var calls: [ObjectIdentifier: GRPCServerCall] = [:]
        var isWaiting = false
    }
    private let replica: Replica
    private let state = Mutex(State())

    init(_ replica: Replica) {
        self.replica = replica
        replica.onLeadership { [weak self] news in
            if case .following(leader: nil) = news { self?.lost() }
        }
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

    private var isLeaderless: Bool {
        guard let since = replica.leaderlessSince else { return false }
        return ContinuousClock.now - since >= Self.grace
    }

    private func lost() {
        let isFirst = state.withLock { state in
            defer { state.isWaiting = true }
            return !state.isWaiting
        }
        guard isFirst else { return }
        Task { [weak self] in
            var pause: Duration? = Self.grace
            while let next = pause {
                do { try await Task.sleep(for: next) } catch { return }
                pause = self?.check()
            }
        }
    }

    /// Ends the calls when there was no leader for the whole grace period. Otherwise returns the time that is left of
    /// it: there may have been a leader meanwhile.
    private func check() -> Duration? {
        if let since = replica.leaderlessSince {
            let left = Self.grace - (ContinuousClock.now - since)
            if left > .zero { return left + .milliseconds(10) }
        }
        let isOver = isLeaderless
        let calls = state.withLock { state in
            state.isWaiting = false
            return isOver ? Array(state.calls.values) : []
        }
        for call in calls { call.finish(EtcdStatus.noLeader) }
        // The leader may have been lost between the two checks.
        if !isOver, replica.leaderlessSince != nil { lost() }
        return nil
    }
}
