// Snapshots under steady writes: the leader keeps the log that the follower needs next, within limits, so that one
// snapshot is enough.
import KVCore
import Raft
import Testing

/// A cluster with a short tail, and one member that is too far behind for the log.
private struct Late {
    var lab: ReplicaLab
    let leader: Int
    let other: Int

    init(_ tune: (inout ReplicaLimits) -> Void = { _ in }) {
        var limits = ReplicaLimits()
        limits.logTailEntries = 4
        limits.snapshotChunkBytes = 64
        tune(&limits)
        lab = ReplicaLab(3, limits: limits)
        leader = lab.elect()
        other = (leader + 1) % 3
        lab.cut = [other]
        write(20)
        lab.cut = []
        lab.holdsPieces = true
        for _ in 0..<100 where lab.pieces.isEmpty { lab.pass(10) }
    }

    /// Writes some keys, then makes a checkpoint.
    mutating func write(_ count: Int) {
        for number in 0..<count { lab.put("key\(number)", at: leader) }
        lab.cores[leader].stateDurable(at: lab.cores[leader].state.appliedIndex)
        lab.settle()
    }

    /// The snapshot arrives piece by piece, with writes in between.
    mutating func stream(_ writesBetween: Int) {
        while !lab.pieces.isEmpty {
            write(writesBetween)
            lab.deliverPiece()
        }
    }

    /// The whole snapshot was sent. The follower's disk takes a while to install it, and writes go on.
    mutating func install(_ transfer: UInt64) {
        for _ in 0..<20 {
            write(10)
            lab.pass(100)
        }
        #expect(lab.pieces.allSatisfy { $0.chunk.transfer == transfer }, "another one was begun")
        lab.save(other)
        for _ in 0..<20 {
            write(1)
            lab.pass(50)
        }
        #expect(lab.cores[other].statesInstalled == 1 && hasCaughtUp)
    }

    var base: LogIndex { lab.cores[leader].raft.compactIndex }
    var hasCaughtUp: Bool { lab.cores[other].state.appliedIndex == lab.cores[leader].state.appliedIndex }
}

@Test func `a follower is sent one snapshot, however much is written meanwhile`() {
    var late = Late()
    #expect(late.lab.pieces.count == 1)
    let transfer = late.lab.pieces[0].chunk.transfer
    late.lab.slow = [late.other]
    late.stream(10)
    // Installing takes longer than writing the tail of the log many times.
    late.install(transfer)
    late.write(10)
    #expect(
        late.lab.cores[late.leader].state.appliedIndex.distance(after: late.base) <= 10,
        "the leader no longer keeps the log for it")
}

@Test func `the log waits for a follower that installs, also when everything was sent before the next checkpoint`() {
    var late = Late()
    let transfer = late.lab.pieces[0].chunk.transfer
    late.lab.slow = [late.other]
    late.stream(0)
    late.write(2)
    late.install(transfer)
}

@Test func `the log kept for a follower that is sent a snapshot has a limit`() {
    var late = Late { $0.logBytesHeldMax = 4096 }
    late.write(10)
    let held = late.base
    #expect(late.lab.cores[late.leader].state.appliedIndex.distance(after: held) >= 10)
    for _ in 0..<20 { late.write(10) }
    #expect(late.base > held && late.lab.cores[late.leader].raft.logBytes <= 8192)
}

@Test func `the log does not wait forever for a follower that installs a snapshot`() {
    var late = Late()
    late.lab.slow = [late.other]
    late.stream(1)
    late.lab.pass(20_000)
    late.write(10)
    let held = late.base
    late.lab.pass(20_000)
    late.write(10)
    #expect(late.base > held)
    late.lab.holdsPieces = false
    late.lab.save(late.other)
    late.lab.pass(15_000)
    #expect(late.hasCaughtUp)
}

@Test func `a snapshot whose last answer is lost is not sent again`() {
    var late = Late()
    late.lab.slow = [late.other]
    while let piece = late.lab.pieces.first {
        if piece.chunk.message != nil { late.lab.mute = [late.other] }
        late.lab.deliverPiece()
    }
    late.lab.pass(6_000)
    #expect(late.lab.cores[late.leader].transfers.count == 1)
    late.lab.mute = []
    late.lab.pass(1000)
    #expect(late.lab.pieces.isEmpty && late.lab.cores[late.leader].transfers.isEmpty)
    late.lab.save(late.other)
    late.lab.pass(2000)
    #expect(late.lab.pieces.isEmpty && late.hasCaughtUp && late.lab.cores[late.other].statesInstalled == 1)
}

@Test func `a snapshot that is not needed any more ends`() {
    var late = Late()
    late.lab.slow = [late.other]
    while let piece = late.lab.pieces.first {
        if piece.chunk.message != nil { late.lab.mute = [late.other] }
        late.lab.deliverPiece()
    }
    // The leader gives up, and later begins a second one, while the follower still installs the first.
    late.lab.pass(301_000)
    late.lab.mute = []
    for _ in 0..<100 where late.lab.pieces.isEmpty { late.lab.pass(10) }
    #expect(late.lab.pieces.count == 1, "a second snapshot begins")
    late.lab.save(late.other)
    late.lab.pass(1000)
    late.lab.pieces = []
    late.lab.pass(2000)
    #expect(late.lab.pieces.isEmpty && late.hasCaughtUp && late.lab.cores[late.other].statesInstalled == 1)
}

@Test func `a piece that is still on its way is not sent again`() {
    var late = Late()
    late.lab.pass(60_000)
    #expect(late.lab.pieces.count == 1)
}

@Test func `a snapshot resumes after a cut with the first piece that was lost, and shows its progress`() throws {
    var late = Late()
    for _ in 0..<3 { late.lab.deliverPiece() }
    let lost = try #require(late.lab.pieces.first?.chunk)
    let progress = try #require(late.lab.cores[late.leader].transfers.first)
    #expect(late.lab.pieces.count > 1 && progress.bytes < progress.totalBytes)
    (late.lab.pieces, late.lab.cut) = ([], [late.other])
    late.lab.pass(60_000)
    late.lab.cut = []
    for _ in 0..<100 where late.lab.pieces.isEmpty { late.lab.pass(10) }
    #expect(late.lab.pieces.map(\.chunk) == [lost])
    while late.lab.pieces.first?.chunk.message == nil, !late.lab.pieces.isEmpty { late.lab.deliverPiece() }
    #expect(late.lab.cores[late.leader].transfers.first?.bytes ?? 0 > progress.bytes)
    late.stream(0)
    late.lab.pass(1000)
    #expect(late.lab.cores[late.other].statesInstalled == 1 && late.hasCaughtUp)
}

@Test func `copies of a piece, as earlier releases send them, get no answers that would multiply them`() throws {
    var late = Late()
    let first = try #require(late.lab.pieces.first?.chunk)
    late.lab.deliverPiece()
    late.lab.cores[late.other].receive(.snapshotChunk(first), from: late.lab.cores[late.leader].id)
    #expect(late.lab.cores[late.other].takeOutput() == nil)
}

@Test func `a stray piece of an earlier snapshot does not end the one that is under way`() {
    var late = Late()
    late.lab.deliverPiece()
    late.lab.deliverPiece()
    let stray = SnapshotChunk(transfer: 4711, sequence: 3, data: [1])
    late.lab.cores[late.other].receive(.snapshotChunk(stray), from: late.lab.cores[late.leader].id)
    late.lab.settle()
    late.stream(0)
    late.lab.holdsPieces = false
    #expect(late.lab.cores[late.other].statesInstalled == 1)
}

@Test func `leases and sessions are sent in pieces too`() throws {
    var driver = Driver()
    for number in 1...200 as ClosedRange<Int64> {
        _ = driver.apply(.grantLease(LeaseID(rawValue: number), ttlMilliseconds: 1000))
        let id = ProposalID(client: ClientID(rawValue: UInt64(1000 + number)), serial: 0, settledBelow: 0)
        _ = driver.applyRaw(ClientProposal(id: id, command: .openSession))
    }
    driver.put("key")
    var source = SnapshotSource(driver.machine, pieceBytes: 100), sink = SnapshotSink(), count = 0
    while !source.isDone {
        let piece = source.next()
        count += 1
        try sink.add(piece)
    }
    // The driver's own session has all its outcomes, and each session is sent in one piece.
    #expect(count > 20 && sink.finish()?.stateHash == driver.machine.stateHash)
    #expect(sink.finish()?.leases.leases.count == 200)
}
