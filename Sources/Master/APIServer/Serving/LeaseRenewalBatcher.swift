// Batches the Lease renewals of many nodes, so that they share Raft rounds. A round costs the masters more than the
// renewal itself, and a short delay does a kubelet no harm. A renewal that arrives alone is not delayed.
import NIOCore
import Synchronization

package final class LeaseRenewalBatcher: Sendable {
    /// The longest delay of a renewal.
    package static let interval = TimeAmount.milliseconds(50)

    /// The renewals that wait for the end of the current interval; nil while no interval runs.
    private let waiting = Mutex<[CheckedContinuation<Void, Never>]?>(nil)

    package init() {}

    /// Returns at once if no interval runs, and starts one. Otherwise it returns when the interval ends.
    package func join(timerOn eventLoop: any EventLoop) async {
        await withCheckedContinuation { continuation in
            let isFirst = waiting.withLock { waiting in
                // Has no effect while no interval runs.
                waiting?.append(continuation)
                guard waiting == nil else { return false }
                waiting = []
                return true
            }
            guard isFirst else { return }
            startInterval(eventLoop)
            continuation.resume()
        }
    }

    /// The number of renewals that wait.
    package var count: Int { waiting.withLock { $0?.count ?? 0 } }

    private func startInterval(_ eventLoop: any EventLoop) {
        // The future also completes when the event loop shuts down, so no renewal waits forever.
        eventLoop.scheduleTask(in: Self.interval) {}.futureResult.whenComplete { [self] _ in
            let due = waiting.withLock { waiting in
                // Another interval follows only if renewals waited in this one.
                defer { waiting = waiting?.isEmpty == false ? [] : nil }
                return waiting ?? []
            }
            for continuation in due { continuation.resume() }
            if !due.isEmpty { startInterval(eventLoop) }
        }
    }
}
