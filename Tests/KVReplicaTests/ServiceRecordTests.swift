// When an interruption becomes an outage, and when a balancer may have taken a member's clients away.
import KVCore
import KVReplica
import Raft
import TestSupport
import Testing

private struct Timeline {
    var now: ContinuousClock.Instant = .now
    var record: ServiceRecord
    var revision = Revision(1)
    private var lapsesBefore: UInt64 = 0

    /// A member that has served in term 1 for a second.
    init() {
        record = ServiceRecord(limits: ReplicaLimits(), settings: RaftSettings(), now: now)
        pass(1000, nil)
        lapsesBefore = record.lapses
    }

    var hasLapsed: Bool { record.lapses != lapsesBefore }
    var isOutage: Bool { record.interruption.map { now >= $0.outageAt } ?? false }

    mutating func pass(_ milliseconds: Int, _ obstacle: ReadObstacle?, term: UInt64 = 1) {
        for _ in 0..<(milliseconds / 10) {
            now += .milliseconds(10)
            record.observe(obstacle, term: Term(term), revision: revision, now: now)
        }
    }
}

@Suite struct ServiceRecordTests {
    @Test func `an interruption becomes an outage after a second, whatever its causes`() {
        var line = Timeline()
        line.pass(300, .doubt)
        let since = line.record.interruption?.since
        line.pass(600, .noLeader)
        #expect(line.record.interruption?.since == since && !line.isOutage)
        line.pass(200, .oldState)
        #expect(line.isOutage)
        line.pass(10, nil)
        #expect(line.record.interruption == nil)
    }

    @Test(arguments: [ReadObstacle.noAnswer, .slowDisk])
    func `a cause that has already lasted is an outage at once`(obstacle: ReadObstacle) {
        var line = Timeline()
        line.pass(10, obstacle)
        #expect(line.isOutage)
    }

    @Test(arguments: [
        (ReadObstacle.noLeader, 700, 1, true), (.doubt, 50, 2, true), (.noLeader, 50, 2, true), (.doubt, 100, 1, false),
        (.slowDisk, 3000, 1, false)
    ])
    func `a lost contact is a lapse if it is long or ends in a new term`(
        obstacle: ReadObstacle, milliseconds: Int, term: Int, hasLapsed: Bool
    ) {
        var line = Timeline()
        line.pass(milliseconds, obstacle)
        line.pass(10, nil, term: UInt64(term))
        #expect(line.hasLapsed == hasLapsed)
    }

    @Test func `a quick transfer of leadership is no lapse`() {
        var line = Timeline()
        line.pass(50, .noLeader, term: 2)
        line.pass(1000, nil, term: 2)
        #expect(!line.hasLapsed)
    }

    @Test(arguments: [(600, 1, true), (200, 2, true), (200, 1, false)])
    func `a stall of the process counts like a lost contact`(milliseconds: Int, term: Int, hasLapsed: Bool) {
        var line = Timeline()
        line.now += .milliseconds(milliseconds)
        line.pass(20, nil)
        line.revision = Revision(2)
        line.pass(10, nil, term: UInt64(term))
        #expect(line.hasLapsed == hasLapsed)
        #expect(line.record.revisionBeforeStall == (hasLapsed ? Revision(1) : nil))
    }

    @Test func `a member keeps the revision before each stall until it has run for a second`() {
        var line = Timeline()
        for revision in [Revision(2), Revision(3)] {
            line.now += .seconds(5)
            line.pass(10, nil)
            line.revision = revision
            line.pass(600, nil)
            #expect(line.record.revisionBeforeStall == Revision(revision.rawValue - 1))
        }
        line.pass(400, nil)
        #expect(line.record.revisionBeforeStall == nil)
    }

    @Test func `a second stall does not shorten the time for the requests of the first`() {
        var line = Timeline()
        for revision in [Revision(2), Revision(3)] {
            line.now += .seconds(5)
            line.pass(100, nil)
            line.revision = revision
        }
        #expect(line.record.revisionBeforeStall == Revision(1))
    }

    @Test func `an election or a slow start leaves no request unread`() {
        var line = Timeline()
        line.pass(500, .noLeader)
        line.pass(10, nil, term: 2)
        #expect(line.hasLapsed && line.record.revisionBeforeStall == nil)
        line.record = ServiceRecord(limits: ReplicaLimits(), settings: RaftSettings(), now: line.now - .seconds(5))
        line.pass(10, nil)
        #expect(line.record.revisionBeforeStall == nil)
    }

    @Test func `a member that loses the others reports an interruption and a lapse, and serves when they return`()
        async throws
    {
        let cluster = Cluster(3)
        try await cluster.startAll()
        let member = try await cluster.leader()
        try await eventually("it serves") { member.interruption == nil }
        let (lapses, others) = (member.lapses, cluster.addresses.map(\.id).filter { $0 != member.configuration.id })
        let (begun, output) = AsyncStream.makeStream(of: Void.self)
        member.onInterruption { output.yield() }
        for other in others { await cluster.halt(other) }
        for await _ in begun { break }
        try await eventually("a lapse") { member.interruption?.obstacle == .noLeader && member.lapses != lapses }
        for other in others { try await cluster.start(other) }
        try await eventually("all serve") { cluster.replicas.allSatisfy { $0.interruption == nil } }
        await cluster.end()
    }
}
