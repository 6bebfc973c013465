// The connections to kubelets that carry a command over SPDY. Its client takes a lost connection for a success, so a
// master that stops reports the failure before a balancer can cut that connection.
import NetHTTP
import Synchronization

final class RunningCommands: Sendable {
    private let connections: Mutex<[ObjectIdentifier: RawConnection]> = Mutex([:])

    /// Lists the connection until it closes.
    func add(_ kubelet: RawConnection) {
        let key = ObjectIdentifier(kubelet)
        connections.withLock { $0[key] = kubelet }
        kubelet.onClose { [self] in connections.withLock { $0[key] = nil } }
    }

    /// Makes every command fail, and returns whether there was one.
    func fail() -> Bool {
        let all: [RawConnection] = connections.withLock { Array($0.values) }
        for kubelet in all { kubelet.abort() }
        return !all.isEmpty
    }
}
