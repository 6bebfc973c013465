// The two ends of a connection: fragments, receipts, the order of messages, and the window.
import KVCore
import Raft
import Testing

private func append(_ index: UInt64, bytes: Int, term: UInt64 = 1) -> PeerMessage {
    let entry = Entry(term: Term(term), index: LogIndex(index), data: (0..<bytes).map { UInt8(truncatingIfNeeded: $0) })
    let body = Message.Append(
        previous: EntryID(index: LogIndex(index - 1), term: .zero), entries: [entry], commit: .zero)
    return .raft(Message(from: PeerID(1), to: PeerID(2), term: Term(term), .append(body)))
}

private func heartbeat(term: UInt64 = 1) -> PeerMessage {
    .raft(Message(from: PeerID(1), to: PeerID(2), term: Term(term), .heartbeat(commit: .zero, round: 1)))
}

private struct Pair {
    var outbox = PeerOutbox(), inbox = PeerInbox()
    var arrived: [PeerMessage] = []
    var now: Int64 = 0

    init() throws {
        try deliver(PeerInbox.offer)
        try confirm()
    }

    mutating func deliver(_ frame: [UInt8]) throws { if let message = try inbox.add(frame) { arrived.append(message) } }

    mutating func confirm() throws { if let receipt = inbox.takeReceipt() { try outbox.confirm(receipt, now: now) } }

    mutating func send(_ message: PeerMessage) throws {
        if case .now(let frame) = outbox.add(message) { try deliver(frame) }
    }

    /// Delivers one window, whose receipt comes after this time. Returns false if nothing was waiting.
    @discardableResult
    mutating func round(milliseconds: Int64 = 1) throws -> Bool {
        var hasSent = false
        while let fragment = outbox.nextFragment(now: now) {
            try deliver(fragment)
            hasSent = true
        }
        now += milliseconds
        try confirm()
        return hasSent
    }
}

@Test func `a peer that sends no receipt gets whole messages, and the offer is a message without effect`() throws {
    var outbox = PeerOutbox()
    let large = append(1, bytes: 1 << 20)
    #expect(outbox.add(large) == .now(large.encode()))
    #expect(try PeerMessage(decoding: PeerInbox.offer) == .proposeRefused([.max - 1]))
}

@Test func `a heartbeat overtakes a large append, and a small append does not`() throws {
    var pair = try Pair()
    let messages = [append(1, bytes: 100_000), append(2, bytes: 10), heartbeat()]
    for message in messages { try pair.send(message) }
    while try pair.round() {}
    #expect(pair.arrived == [messages[2], messages[0], messages[1]])
}

@Test func `a new term drops the appends that have not begun`() throws {
    var pair = try Pair()
    for index in 1...3 as ClosedRange<UInt64> { try pair.send(append(index, bytes: 100_000)) }
    try pair.round()
    try pair.send(heartbeat(term: 2))
    while try pair.round() {}
    #expect(pair.arrived == [heartbeat(term: 2), append(1, bytes: 100_000)])
}

@Test func `the window grows although every receipt waits for a busy process`() throws {
    var pair = try Pair()
    for index in 1...30 as ClosedRange<UInt64> { try pair.send(append(index, bytes: 500_000)) }
    try pair.round()
    for _ in 0..<24 { try pair.round(milliseconds: 200) }
    #expect(pair.outbox.window.bytes >= 1 << 20)
}

@Test(arguments: [1, 60, 61, 120, 121] as [Int64])
func `the window fills a slow link of any length`(roundTrip: Int64) throws {
    let (bytes, bytesPerMillisecond): (Int, Int) = (1_000_000, 250)
    var pair = try Pair()
    var onTheirWay: [(fragment: [UInt8], confirmedAt: Int64)] = [], freeAt: Int64 = 0
    try pair.send(append(1, bytes: bytes))
    while pair.arrived.isEmpty {
        while let fragment = pair.outbox.nextFragment(now: pair.now) {
            freeAt = max(freeAt, pair.now) + Int64(fragment.count / bytesPerMillisecond)
            onTheirWay.append((fragment, freeAt + roundTrip))
        }
        let next = onTheirWay.removeFirst()
        pair.now = next.confirmedAt
        try pair.deliver(next.fragment)
        try pair.confirm()
    }
    #expect(pair.now <= Int64(bytes / bytesPerMillisecond) + 12 * roundTrip)
}

@Test func `the bytes that wait for a peer have a limit`() throws {
    var pair = try Pair()
    let chunk = PeerMessage.snapshotChunk(
        SnapshotChunk(transfer: 1, sequence: 0, data: Array(repeating: 0, count: 8 << 20)))
    let admissions = (0..<9).map { _ in pair.outbox.add(chunk) }
    #expect(admissions == Array(repeating: .queued, count: 8) + [.dropped])
}

@Test(arguments: 1...20 as ClosedRange<UInt64>)
func `every message arrives once, in the order of its lane`(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed), pair = try Pair()
    var appends: [PeerMessage] = [], chunks: [PeerMessage] = []
    for number in 1...30 as ClosedRange<UInt64> {
        let bytes = Int.random(in: 0...(Bool.random(using: &random) ? 100 : 40_000), using: &random)
        let isChunk = Bool.random(using: &random), data = [UInt8](repeating: 0x81, count: bytes)
        let message =
            isChunk
            ? .snapshotChunk(SnapshotChunk(transfer: 1, sequence: number, data: data)) : append(number, bytes: bytes)
        if isChunk { chunks.append(message) } else { appends.append(message) }
        try pair.send(message)
        if Bool.random(using: &random) { try pair.round(milliseconds: .random(in: 0...2000, using: &random)) }
    }
    while try pair.round() {}
    #expect(pair.arrived.count == 30)
    #expect(pair.arrived.filter(appends.contains) == appends && pair.arrived.filter(chunks.contains) == chunks)
}

@Test(arguments: 1...20 as ClosedRange<UInt64>)
func `arbitrary frames and receipts are refused or harmless`(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed), pair = try Pair(), refusals = 0
    try pair.send(append(1, bytes: 100_000))
    _ = pair.outbox.nextFragment(now: 0)
    for _ in 0..<500 {
        let tail = (0..<Int.random(in: 0...10, using: &random)).map { _ in UInt8.random(in: 0...3, using: &random) }
        let frame = [UInt8.random(in: 0x7e...0x86, using: &random)] + tail
        do { _ = try pair.inbox.add(frame) } catch { refusals += 1 }
        do { try pair.outbox.confirm(frame, now: 5) } catch { refusals += 1 }
    }
    #expect(refusals > 500 && (SendWindow.bytesMin...SendWindow.bytesMax).contains(pair.outbox.window.bytes))
}
