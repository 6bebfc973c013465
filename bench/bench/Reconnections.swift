// Limits the TLS handshakes with which simulated nodes resume their watches. One thread makes the handshakes of all
// nodes, where a real cluster has a machine for each. Thousands at once would keep it from sending and timing the other
// requests. A node that has a request to send connects at once. Confined to the event loop.
import NIOCore

final class Reconnections {
    /// Nil: no limit.
    var handshakesMax: Int?
    private var connecting: [APIConnection] = []
    private var waiting = CircularBuffer<() -> Void>()

    func count(_ connection: APIConnection) { connecting.append(connection) }
    func enqueue(_ resume: @escaping () -> Void) { waiting.append(resume) }

    /// Resumes watches, in order, while there is room.
    func step() {
        connecting.removeAll { $0.isReady || $0.loss != nil }
        while connecting.count < handshakesMax ?? .max, let resume = waiting.popFirst() { resume() }
    }
}
