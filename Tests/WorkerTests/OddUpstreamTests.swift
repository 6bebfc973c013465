// Answers of upstream DNS servers that are cut off or incomplete, as CoreDNS's `forward` and `cache` treat them.
import NetDNS
import Testing

@Suite struct OddUpstreamTests {
    /// The address of `a.`
    private static let question: [UInt8] = [1, 97, 0, 0, 1, 0, 1]
    private static let address: [UInt8] = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 192, 0, 2, 1]
    private static let alias: [UInt8] = [0xc0, 12, 0, 5, 0, 1, 0, 0, 0, 60, 0, 3, 1, 98, 0]
    /// Its last field allows 7 s.
    private static let soa: [UInt8] = [0, 0, 6, 0, 1, 0, 0, 0, 60, 0, 22] + [UInt8](repeating: 0, count: 21) + [7]

    private func decode(code: UInt8 = 0, _ counts: [UInt8], _ parts: [UInt8]...) throws -> ForwardedAnswer? {
        let query = try DNSQuery(decoding: [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0] + Self.question)
        let header: [UInt8] = [0, 1, 0x81, 0x80 | code, 0, counts[0], 0, counts[1], 0, counts[2], 0, 0]
        return ForwardedAnswer(decoding: header + parts.joined(), to: query.question)
    }

    @Test(arguments: [0, 1, 11, 15]) func `an answer that ends inside a record counts as truncated`(kept: Int) throws {
        let answer = try #require(try decode([1, 2, 0], Self.question, Self.address, Array(Self.address.prefix(kept))))
        #expect(answer.isTruncated && answer.answers.isEmpty && answer.secondsToKeep == 0)
    }

    @Test func `a refusal without the question is an answer, but a denial of the name is none`() throws {
        #expect(try decode(code: DNSCode.refused, [0, 0, 0])?.code == DNSCode.refused)
        #expect(try decode(code: DNSCode.nameError, [0, 0, 0]) == nil)
        #expect(try decode([0, 0, 0]) == nil)
    }

    @Test(arguments: [DNSCode.noError, DNSCode.nameError])
    func `an alias that leads to no address is cached like a denial`(code: UInt8) throws {
        #expect(try decode(code: code, [1, 1, 0], Self.question, Self.alias)?.secondsToKeep == 0)
        #expect(try decode(code: code, [1, 1, 1], Self.question, Self.alias, Self.soa)?.secondsToKeep == 7)
    }
}
