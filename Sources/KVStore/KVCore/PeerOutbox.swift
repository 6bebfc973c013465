// The sending end of one connection between members (docs/decisions/0116). It cuts large messages into fragments and
// paces them, so that heartbeats, votes and responses overtake them. The connection must be reliable and ordered:
// nothing is ever sent twice. `PeerInbox` is the other end. No I/O.
//
//     if case .now(let frame) = outbox.add(message) { write(frame) }
//     while let fragment = outbox.nextFragment(now: now) { write(fragment) }   // also after each `confirm`
import Raft

/// The messages of one lane keep their order.
package enum PeerLane: UInt8, CaseIterable, Sendable {
    case entries, state

    /// Nil for a message that may overtake all others.
    init?(_ message: PeerMessage) {
        switch message {
        case .raft(let message):
            guard case .append = message.body else { return nil }
            self = .entries
        case .propose: self = .entries
        case .snapshotChunk: self = .state
        default: return nil
        }
    }
}

package struct PeerOutbox: Sendable {
    package enum Admission: Hashable, Sendable {
        /// The caller writes this frame.
        case now([UInt8])
        case queued
        /// Too many bytes wait already.
        case dropped
    }

    private struct Waiting {
        let bytes: [UInt8]
        let isAppend: Bool
        var sentBytes: Int = 0
    }

    private struct Fragment {
        let size: Int
        let bytesInFlight: Int
        let sentAt: Int64
    }

    /// A message up to this size is sent whole, unless its lane is busy. So ordinary writes wait for no receipt.
    package static let wholeBytesMax: Int = 16 << 10
    package static let waitingBytesMax: Int = 64 << 20

    package private(set) var window: SendWindow = SendWindow()
    /// False until the first receipt. A peer that sends none cannot read fragments, and gets whole messages.
    package private(set) var isPaced: Bool = false
    private var lanes: [ArraySlice<Waiting>] = PeerLane.allCases.map { _ in [] }
    private var waitingBytes: Int = 0
    private var lastLane: Int = 0
    private var inFlight: ArraySlice<Fragment> = []
    private var bytesInFlight: Int = 0
    private var confirmedCount: UInt64 = 0
    private var term: Term = .zero

    package init() {}

    package mutating func add(_ message: PeerMessage) -> Admission {
        if case .raft(let inner) = message, inner.term > term { dropAppends(before: inner.term) }
        let bytes: [UInt8] = message.encode()
        guard isPaced, let lane = PeerLane(message).map({ Int($0.rawValue) }),
            bytes.count > Self.wholeBytesMax || !lanes[lane].isEmpty
        else { return .now(bytes) }
        guard waitingBytes < Self.waitingBytesMax else { return .dropped }
        let isAppend: Bool = if case .raft = message { true } else { false }
        lanes[lane].append(Waiting(bytes: bytes, isAppend: isAppend))
        waitingBytes += bytes.count
        return .queued
    }

    /// The peer would reject the appends of an ended term, which the new term overtakes.
    private mutating func dropAppends(before newTerm: Term) {
        term = newTerm
        lanes[Int(PeerLane.entries.rawValue)].removeAll { $0.isAppend && $0.sentBytes == 0 }
        waitingBytes = lanes.joined().reduce(0) { $0 + $1.bytes.count }
    }

    /// The next frame to write; nil if nothing waits or the window is full. The lanes take turns.
    package mutating func nextFragment(now: Int64) -> [UInt8]? {
        guard waitingBytes > 0 else { return nil }
        if inFlight.isEmpty { window.resume(at: now) }
        let other: Int = (lastLane + 1) % lanes.count
        let lane: Int = lanes[other].isEmpty ? lastLane : other, first: Int = lanes[lane].startIndex
        let message: Waiting = lanes[lane][first]
        let wanted: Int = min(window.fragmentBytes, message.bytes.count - message.sentBytes)
        // The window grows only as far as it is used, so a shorter fragment fills its rest.
        let size: Int = min(wanted, window.bytes - bytesInFlight)
        guard size >= min(wanted, window.fragmentBytes / 2) else { return nil }
        let isLast: Bool = message.sentBytes + size == message.bytes.count
        lanes[lane][first].sentBytes += size
        if isLast {
            // A slice keeps the elements that it has dropped, so their bytes are released here.
            lanes[lane][first] = Waiting(bytes: [], isAppend: false)
            lanes[lane].removeFirst()
            waitingBytes -= message.bytes.count
        }
        (lastLane, bytesInFlight) = (lane, bytesInFlight + size)
        inFlight.append(Fragment(size: size, bytesInFlight: bytesInFlight, sentAt: now))
        return [PeerInbox.header(lane: lane, isLast: isLast)] + message.bytes[message.sentBytes...].prefix(size)
    }

    /// Takes a receipt of `PeerInbox`. Throws if it confirms fragments that were not sent.
    package mutating func confirm(_ receipt: [UInt8], now: Int64) throws(DecodeError) {
        guard let count = PeerInbox.count(inReceipt: receipt), count >= confirmedCount,
            count - confirmedCount <= UInt64(inFlight.count)
        else { throw DecodeError() }
        isPaced = true
        while confirmedCount < count, let fragment = inFlight.popFirst() {
            (confirmedCount, bytesInFlight) = (confirmedCount + 1, bytesInFlight - fragment.size)
            window.confirm(
                size: fragment.size, bytesInFlight: fragment.bytesInFlight, sentAt: fragment.sentAt, now: now)
        }
    }
}
