// Sends the heartbeats of all simulated nodes, and ends those without an answer. The load shares its cores with the
// masters, so a heartbeat has no timer of its own: each node has a slot in a wheel that turns once in a period. A late
// turn does not move a node to another slot, so the heartbeats stay spread. Confined to the event loop.
import NIOCore
import System

final class Heartbeats {
    struct Counts: Sendable {
        /// Of the heartbeats that got 204, from when they were sent.
        var delays: Samples = Samples()
        /// The other heartbeats, by reason.
        var failures: [String: Int] = [:]
        /// The longest time by which the load program missed a slot.
        var lateNanosecondsMax: UInt64 = 0
    }

    private struct Sent {
        let deadline: UInt64
        let connection: APIConnection
        let stream: UInt32
    }

    private static let slotNanoseconds: UInt64 = 5_000_000
    /// A period of 2 s.
    private static let slotCount: UInt64 = 400
    private static let timeoutNanoseconds: UInt64 = 2_000_000_000
    var counts: Counts = Counts()
    private var slots: [[SimulatedNode]] = Array(repeating: [], count: Int(Heartbeats.slotCount))
    /// Counted from the start of the clock; nil without nodes.
    private var nextSlot: UInt64?
    private var sent: CircularBuffer<Sent> = CircularBuffer()

    func add(_ node: SimulatedNode) {
        slots[Int.random(in: slots.indices)].append(node)
        nextSlot = nextSlot ?? Clock.nanoseconds() / Self.slotNanoseconds + 1
    }

    func step() {
        let now: UInt64 = Clock.nanoseconds()
        while let first = sent.first, first.deadline <= now {
            sent.removeFirst()
            first.connection.cancel(first.stream)
        }
        let current: UInt64 = now / Self.slotNanoseconds
        guard let first = nextSlot, first <= current else { return }
        counts.lateNanosecondsMax = max(counts.lateNanosecondsMax, now - first * Self.slotNanoseconds)
        for slot in (first...current).suffix(Int(Self.slotCount)) {
            for node in slots[Int(slot % Self.slotCount)] { send(for: node) }
        }
        nextSlot = current + 1
    }

    func send(for node: SimulatedNode) {
        let (connection, began): (APIConnection, UInt64) = (node.caller.connection, Clock.nanoseconds())
        let exchange: Exchange = Exchange(node.heartbeat) { [self] answer in
            if let reason = Self.failure(of: answer) {
                counts.failures[reason, default: 0] += 1
                if Swift.exchange(&node.isHeard, with: false) {
                    node.caller.after(milliseconds: 200) { node.repeatHeartbeat() }
                } else if answer.loss == nil {
                    node.renew()
                }
                return
            }
            node.isHeard = true
            counts.delays.add(Clock.nanoseconds() - began)
            node.resumeWatch()
        }
        guard let stream = connection.send(exchange) else { return }
        sent.append(Sent(deadline: began + Self.timeoutNanoseconds, connection: connection, stream: stream))
    }

    private static func failure(of answer: Exchange) -> String? {
        if let loss = answer.loss { return loss == APIConnection.cancelled ? "timed out" : "lost" }
        return answer.status == 204 ? nil : "with status \(answer.status)"
    }
}

extension Heartbeats.Counts {
    /// None if no heartbeat has ended.
    var lines: [String] {
        guard delays.count > 0 || !failures.isEmpty else { return [] }
        let reasons: [String] = failures.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }
        let failed: String = reasons.isEmpty ? "0" : reasons.joined(separator: ", ")
        return [
            Report.delays("heartbeats", delays),
            "  heartbeats failed: \(failed); the load sent them up to \(lateNanosecondsMax / 1_000_000) ms late"
        ]
    }
}
