// The receiving end of one connection between members: it joins the fragments of `PeerOutbox`, and confirms them with
// receipts, which travel back on the same connection. No I/O.
//
// A fragment is one byte (0x80, plus 2 for the lane of states, plus 1 for a message's last fragment) and a part of the
// message. A receipt is the byte 0x80 and the number of fragments so far, in 8 bytes. No message begins with these.

package struct PeerInbox: Sendable {
    /// The sender's request for receipts. It refuses a proposal that does not exist, so a member that knows no
    /// fragments does nothing, and is sent none.
    package static let offer: [UInt8] = PeerMessage.proposeRefused([.max - 1]).encode()
    package static let messageBytesMax: Int = 64 << 20
    private static let tag: UInt8 = 0x80
    private static let receiptBytes: Int = 9

    private var parts: [[UInt8]] = PeerLane.allCases.map { _ in [] }
    private var count: UInt64 = 0
    private var isReceiptDue: Bool = false

    package init() {}

    static func header(lane: Int, isLast: Bool) -> UInt8 { tag | UInt8(lane) << 1 | (isLast ? 1 : 0) }

    /// The lane of a fragment; nil for any other frame.
    package static func lane(of frame: [UInt8]) -> PeerLane? {
        frame.first.flatMap { $0 >= tag ? PeerLane(rawValue: ($0 - tag) >> 1) : nil }
    }

    /// The number of fragments that a receipt confirms; nil for any other frame.
    package static func count(inReceipt frame: [UInt8]) -> UInt64? {
        guard frame.count == receiptBytes, frame[0] == tag else { return nil }
        return frame.dropFirst().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Takes a frame, and returns the message that is complete with it.
    package mutating func add(_ frame: [UInt8]) throws(DecodeError) -> PeerMessage? {
        guard let lane = Self.lane(of: frame).map({ Int($0.rawValue) }) else {
            guard frame == Self.offer else { return try PeerMessage(decoding: frame) }
            isReceiptDue = true
            return nil
        }
        guard parts[lane].count + frame.count <= Self.messageBytesMax else { throw DecodeError() }
        (count, isReceiptDue) = (count + 1, true)
        parts[lane] += frame.dropFirst()
        guard frame[0] & 1 == 1 else { return nil }
        return try PeerMessage(decoding: exchange(&parts[lane], with: []))
    }

    /// The frame to send back after the frames of one read; nil if none is due.
    package mutating func takeReceipt() -> [UInt8]? {
        guard exchange(&isReceiptDue, with: false) else { return nil }
        return [Self.tag] + stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: count >> UInt64($0)) }
    }
}
