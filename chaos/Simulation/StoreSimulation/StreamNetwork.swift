// Connections as TCP gives them: reliable and ordered until they break, with the shipped `PeerOutbox` and `PeerInbox`
// at their ends. One host is behind a link of finite bandwidth, whose queue all its connections share.

import HeapModule
import KVCore

struct StreamNetwork {
    struct Frame: Comparable {
        let arrival: UInt64
        let order: UInt64
        let from: Int
        let to: Int
        /// Whether it travels back on the connection that `to` has dialled.
        let isReceipt: Bool
        let bytes: [UInt8]

        static func < (left: Frame, right: Frame) -> Bool { (left.arrival, left.order) < (right.arrival, right.order) }
    }

    enum Arrival {
        case frame(from: Int, to: Int, PeerLane?, PeerMessage?)
        case receipt(from: Int, to: Int)
    }

    private struct Connection {
        var outbox: PeerOutbox = PeerOutbox()
        var inbox: PeerInbox = PeerInbox()
    }

    /// The position of the host behind the slow link, and that link's speed.
    var slow: (host: Int, bitsPerSecond: UInt64)?
    var delayMicroseconds: UInt64 = 200
    /// The bytes that each host has been sent and has sent, with the headers of packets and TLS.
    private(set) var bytesIn: [Int]
    private(set) var bytesOut: [Int]
    private var connections: [[Connection?]]
    private var frames: Heap<Frame> = []
    private var order: UInt64 = 0
    /// When the slow link is free again, towards its host and from it.
    private var freeAt: (down: UInt64, up: UInt64) = (0, 0)

    init(count: Int) {
        (bytesIn, bytesOut) = (Array(repeating: 0, count: count), Array(repeating: 0, count: count))
        connections = Array(repeating: Array(repeating: nil, count: count), count: count)
    }

    /// Without `isPaced`, the connection carries whole messages, as one with a member of an earlier release does.
    mutating func connect(from: Int, to: Int, isPaced: Bool, now: UInt64) {
        connections[from][to] = Connection()
        if isPaced { transmit(PeerInbox.offer, from: from, to: to, now: now) }
    }

    /// Breaks the host's connections. Whatever is on its way is lost.
    mutating func disconnect(_ host: Int) {
        for other in connections.indices { (connections[host][other], connections[other][host]) = (nil, nil) }
        frames = Heap(frames.unordered.filter { $0.from != host && $0.to != host })
    }

    /// Returns false if the message was dropped.
    mutating func send(_ message: PeerMessage, from: Int, to: Int, now: UInt64) -> Bool {
        switch connections[from][to]?.outbox.add(message) {
        case .now(let bytes): transmit(bytes, from: from, to: to, now: now)
        case .queued: sendFragments(from: from, to: to, now: now)
        case .dropped, nil: return false
        }
        return true
    }

    private mutating func sendFragments(from: Int, to: Int, now: UInt64) {
        while let fragment = connections[from][to]?.outbox.nextFragment(now: Int64(now / 1000)) {
            transmit(fragment, from: from, to: to, now: now)
        }
    }

    private mutating func transmit(_ bytes: [UInt8], from: Int, to: Int, isReceipt: Bool = false, now: UInt64) {
        // A length and a TLS record take 26 bytes, and each packet of 1448 bytes has 66 bytes of headers.
        let size: Int = bytes.count + 26 + 66 * ((bytes.count + 26) / 1448 + 1)
        bytesIn[to] += size
        bytesOut[from] += size
        var sentAt: UInt64 = now
        if let slow, slow.host == from || slow.host == to {
            sentAt = max(now, slow.host == to ? freeAt.down : freeAt.up) + UInt64(size) * 8_000_000 / slow.bitsPerSecond
            if slow.host == to { freeAt.down = sentAt } else { freeAt.up = sentAt }
        }
        order += 1
        frames.insert(
            Frame(
                arrival: sentAt + delayMicroseconds, order: order, from: from, to: to, isReceipt: isReceipt,
                bytes: bytes))
    }

    var nextArrival: UInt64? { frames.min?.arrival }

    /// Delivers the next frame.
    mutating func deliver() throws(DecodeError) -> Arrival? {
        guard let frame = frames.popMin() else { return nil }
        let (from, to, now): (Int, Int, UInt64) = (frame.from, frame.to, frame.arrival)
        if frame.isReceipt {
            try connections[to][from]?.outbox.confirm(frame.bytes, now: Int64(now / 1000))
            sendFragments(from: to, to: from, now: now)
            return .receipt(from: from, to: to)
        }
        let message: PeerMessage? = try connections[from][to]?.inbox.add(frame.bytes)
        if let receipt = connections[from][to]?.inbox.takeReceipt() {
            transmit(receipt, from: to, to: from, isReceipt: true, now: now)
        }
        return .frame(from: from, to: to, PeerInbox.lane(of: frame.bytes), message)
    }
}
