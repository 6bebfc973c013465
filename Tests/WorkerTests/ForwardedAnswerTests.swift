// Messages on the wire, answers of other servers, the cache that keeps them, and the places that clients share.
import DNSServer
import NetConnections
import NetDNS
import Testing

struct ForwardedAnswerTests {
    /// A query as a client sends it, optionally with EDNS and its letters in any case.
    static func query(
        _ name: String, _ type: UInt16 = DNSType.a, id: UInt16 = 7, edns: UInt16? = nil, version: UInt8 = 0
    ) throws -> [UInt8] {
        var bytes = encodeDNSQuery(id: id, DNSQuestion(name: try #require(DNSName(name)), type: type))
        for (at, byte) in name.utf8.enumerated() where byte != 0x2e { bytes[13 + at] = byte }
        guard let edns else { return bytes }
        bytes[11] = 1
        return bytes + [0, 0, 41, UInt8(edns >> 8), UInt8(edns & 0xff), 0, version, 0, 0, 0, 0]
    }

    /// The answer of an upstream server.
    static func answer(
        _ name: String, _ records: [DNSRecord], code: UInt8 = 0, authority: [DNSRecord] = []
    ) throws -> [UInt8] {
        let query = try DNSQuery(decoding: try Self.query(name, edns: 4096))
        return DNSResponse(code: code, isAuthoritative: false, answers: records, authority: authority)
            .encoded(for: query, bytesMax: 65535)
    }

    static func record(_ name: String, _ data: DNSData, seconds: UInt32 = 20) throws -> DNSRecord {
        DNSRecord(name: try #require(DNSName(name)), secondsToLive: seconds, data: data)
    }

    static func forwarded(
        _ name: String, _ records: [DNSRecord], code: UInt8 = 0, authority: [DNSRecord] = []
    ) throws -> ForwardedAnswer {
        let question = DNSQuestion(name: try #require(DNSName(name)), type: DNSType.a)
        return try #require(
            ForwardedAnswer(decoding: try answer(name, records, code: code, authority: authority), to: question))
    }

    @Test func `addresses come in varying order, with a short TTL`() throws {
        let records = try (1...4).map { try Self.record("a.org", .a([192, 0, 2, UInt8($0)]), seconds: 3600) }
        let (answer, query) = (try Self.forwarded("a.org", records), try DNSQuery(decoding: try Self.query("a.org")))
        let sent = try (0..<100).map { _ in
            let bytes = answer.shuffled().encoded(for: query, age: 1, bytesMax: 512)
            return try #require(ForwardedAnswer(decoding: bytes, to: query.question)).answers
        }
        #expect(Set(sent).count > 1 && sent.allSatisfy { Set($0.map(\.data)) == Set(records.map(\.data)) })
        #expect(sent[0].map(\.secondsToLive) == [29, 29, 29, 29])
    }

    @Test func `the target of an SRV record is written in full`() throws {
        let name = "_sql._tcp.db.example.org"
        let target = try #require(DNSName("a.db.example.org"))
        let response = DNSResponse(answers: [
            try Self.record(name, .srv(priority: 0, weight: 1, port: 2, target: target))
        ])
        let bytes = response.encoded(for: try DNSQuery(decoding: try Self.query(name, DNSType.srv)), bytesMax: 512)
        #expect(Array(bytes.suffix(20)) == Array("\0\u{2}\u{1}a\u{2}db\u{7}example\u{3}org\0".utf8))
    }

    @Test func `an answer has the question in the client's upper and lower case`() throws {
        let bytes = try Self.query("wEb.Example.org")
        let query = try DNSQuery(decoding: bytes)
        let own = DNSResponse(answers: [try Self.record("web.example.org", .a([1, 2, 3, 4]))])
        #expect(own.encoded(for: query, bytesMax: 512)[12..<33] == bytes[12..<33])
        let other = try Self.forwarded("web.example.org", [try Self.record("web.example.org", .a([1, 2, 3, 4]))])
        #expect(other.encoded(for: query, bytesMax: 512)[12..<33] == bytes[12..<33])
    }

    @Test func `each client gets its own ID, the remaining TTL, and EDNS only when it uses EDNS`() throws {
        let answer = try Self.forwarded("a.org", [try Self.record("a.org", .a([1, 2, 3, 4]))])
        let plain = answer.encoded(
            for: try DNSQuery(decoding: try Self.query("a.org", id: 0x1234)), age: 5, bytesMax: 512)
        #expect(
            Array(plain[0..<2]) == [0x12, 0x34] && plain[11] == 0
                && Array(plain.suffix(10)) == [0, 0, 0, 15, 0, 4, 1, 2, 3, 4])
        let edns = answer.encoded(for: try DNSQuery(decoding: try Self.query("a.org", edns: 1232)), bytesMax: 1232)
        #expect(edns[11] == 1 && edns.count == plain.count + 11)
    }

    @Test func `an answer that is too long is cut to whole records and marked as truncated`() throws {
        let records = try (0..<100).map { try Self.record("a.org", .a([10, 0, 0, UInt8($0)])) }
        let query = try DNSQuery(decoding: try Self.query("a.org"))
        for bytes in [
            DNSResponse(answers: records).encoded(for: query, bytesMax: 512),
            try Self.forwarded("a.org", records).encoded(for: query, bytesMax: 512)
        ] {
            #expect(bytes.count <= 512 && bytes[2] & 2 != 0 && Int(bytes[7]) * 16 + 23 == bytes.count)
        }
        #expect(try Self.forwarded("a.org", records).encoded(for: query, bytesMax: 65535)[2] & 2 == 0)
    }

    @Test func `only an answer to the question counts, random bytes are refused`() throws {
        let bytes = try Self.answer("a.org", [try Self.record("a.org", .a([1, 2, 3, 4]))])
        #expect(
            ForwardedAnswer(decoding: bytes, to: DNSQuestion(name: try #require(DNSName("b.org")), type: DNSType.a))
                == nil)
        let question = DNSQuestion(name: try #require(DNSName("a.org")), type: DNSType.a)
        for length in 0..<bytes.count - 11 {
            // The header and the question have 23 bytes.
            let answer = ForwardedAnswer(decoding: Array(bytes[..<length]), to: question)
            #expect(answer?.isTruncated == (length < 23 ? nil : true))
        }
        var generator = SystemRandomNumberGenerator()
        for _ in 0..<20_000 {
            var changed = bytes
            for _ in 0..<3 {
                changed[Int.random(in: 0..<changed.count, using: &generator)] = .random(in: 0...255, using: &generator)
            }
            guard let answer = ForwardedAnswer(decoding: changed, to: question) else { continue }
            #expect(
                answer.encoded(for: try DNSQuery(decoding: try Self.query("a.org")), age: 3, bytesMax: 512).count <= 512
            )
            _ = (answer.answers, answer.secondsToKeep)
        }
    }

    /// A query whose last record has a name of so many pointers, each to the one before.
    static func chained(_ pointers: Int) -> [UInt8] {
        func pointer(_ at: Int) -> [UInt8] { [0xc0 | UInt8(at >> 8), UInt8(at & 0xff)] }
        let header: [UInt8] = [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 2, 0, 0, 1, 0, 1]
        let record: [UInt8] = [0, 0, 1, 0, 1, 0, 0, 0, 0, 0, UInt8(2 * pointers)]
        let chain = (0..<pointers).flatMap { pointer($0 == 0 ? 12 : 26 + 2 * $0) }
        return header + record + chain + pointer(26 + 2 * pointers) + [0, 1, 0, 1, 0, 0, 0, 0, 0, 0]
    }

    @Test func `a name of a few pointers is read, one of many is refused`() throws {
        #expect(try DNSQuery(decoding: Self.chained(20)).question.name.labels == [])
        #expect(throws: DNSError.badPointer) { try DNSQuery(decoding: Self.chained(40)) }
    }

    @Test func `the cache keeps good answers for their time, negative ones for the zone's, and failures for a moment`()
        throws
    {
        let query = try DNSQuery(decoding: try Self.query("a.org"))
        let key = AnswerCache.Key(query, query.question)
        let soa = try Self.record(
            "org",
            .soa(
                primary: try #require(DNSName("ns.org")), mailbox: try #require(DNSName("h.org")), serial: 1,
                minimumSeconds: 9),
            seconds: 3600)
        var cache = AnswerCache()
        for (answer, seconds) in [
            (try Self.forwarded("a.org", [try Self.record("a.org", .a([1, 2, 3, 4]))]), 20),
            (try Self.forwarded("a.org", [], code: DNSCode.nameError, authority: [soa]), 9),
            (try Self.forwarded("a.org", [], code: DNSCode.serverFailure), 5)
        ] {
            cache.add(answer, key, now: 100)
            let (kept, late) = (cache.find(key, now: 100 + seconds - 1), cache.find(key, now: 100 + seconds))
            #expect(kept?.answer == answer)
            #expect(late?.answer == nil)
        }
        cache.add(try Self.forwarded("a.org", [], code: DNSCode.nameError), key, now: 100)
        let unkept = cache.find(key, now: 100)
        #expect(unkept?.answer == nil)
    }

    @Test func `a full cache forgets the oldest`() throws {
        var cache = AnswerCache()
        let answer = try Self.forwarded("a.org", [try Self.record("a.org", .a([1, 2, 3, 4]))])
        let query = try DNSQuery(decoding: try Self.query("a.org"))
        func key(_ number: Int) throws -> AnswerCache.Key {
            AnswerCache.Key(query, DNSQuestion(name: try #require(DNSName("n\(number).org")), type: DNSType.a))
        }
        for number in 0..<AnswerCache.entriesMax * 3 { cache.add(answer, try key(number), now: 0) }
        #expect(cache.count == AnswerCache.entriesMax)
        let (first, last) = (
            cache.find(try key(0), now: 0), cache.find(try key(AnswerCache.entriesMax * 3 - 1), now: 0)
        )
        #expect(first?.answer == nil)
        #expect(last?.answer == answer)
    }

    @Test func `a client that floods leaves room for every other`() {
        var places = FairSlots(100)
        let flood = (0..<1000).count { _ in places.reserve("a") }
        #expect(flood == 50)
        let second = (0..<1000).count { _ in places.reserve("b") }
        #expect(second == 25)
        let third = places.reserve("c")
        #expect(third)
        for _ in 0..<25 { places.release("b") }
        places.release("nobody")
        let again = (0..<1000).count { _ in places.reserve("b") }
        #expect(again == 25)
    }
}
