// Measures how long a client has waited for a backend on one connection: since the first bytes that it sent after the
// backend's last ones. Every read updates it, possibly on different threads, so it uses an atomic and no lock. Bytes
// that need no response, such as an HTTP/2 window update, count too; a successful probe resets the wait.
import NIOCore
import Synchronization

package final class ResponseWait: Sendable {
    /// When the client began to wait, in nanoseconds of the monotonic clock; 0 if it is not waiting.
    private let since = Atomic<UInt64>(0)

    package init() {}

    /// Records that the client sent bytes. Returns true if this begins a new wait.
    package func clientSent(at now: NIODeadline = .now()) -> Bool {
        guard since.load(ordering: .relaxed) == 0 else { return false }
        return since.compareExchange(expected: 0, desired: now.uptimeNanoseconds, ordering: .relaxed).exchanged
    }

    /// Records that the backend sent bytes, which ends the wait.
    package func backendSent() {
        if since.load(ordering: .relaxed) != 0 { since.store(0, ordering: .relaxed) }
    }

    /// The time since which a response has been outstanding; nil if none is.
    package var waitingSince: NIODeadline? {
        let value = since.load(ordering: .relaxed)
        return value == 0 ? nil : .uptimeNanoseconds(value)
    }

    /// Ends a wait that began before `moment`, at which a probe found the backend alive. The client's bytes then either
    /// needed no response, or the backend is merely slow.
    package func clear(before moment: NIODeadline) {
        let value = since.load(ordering: .relaxed)
        guard value != 0, value < moment.uptimeNanoseconds else { return }
        _ = since.compareExchange(expected: value, desired: 0, ordering: .relaxed)
    }
}
