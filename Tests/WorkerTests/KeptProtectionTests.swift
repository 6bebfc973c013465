// What a worker must not lose to a wrong clock, a full folder or a past peak of its memory.
import API
import Glibc
import NodeSetup
import PodStorage
import Supervision
import System
import TestSupport
import Testing

struct TokenClockTests {
    @Test(arguments: [(0, "first"), (45, "first"), (600, "second"), (2 * 86_400, "second")])
    func `a token from the future is renewed at the next refresh`(ahead: Int, token: String) async throws {
        let client = MemoryClient()
        let source = TokenSource(client: client)
        let pod: JSON = ["metadata": ["name": "p", "namespace": "default", "uid": "u"]]
        func current() async throws -> String {
            String(decoding: try await source.token(for: pod, audience: "", seconds: 3600), as: UTF8.self)
        }
        client.issue("first", until: Timestamp.nowSeconds() + Double(ahead + 3600))
        #expect(try await current() == "first")
        client.setAway(true)
        #expect(try await current() == "first")
        client.setAway(false)
        client.issue("second", until: Timestamp.nowSeconds() + 3600)
        #expect(try await current() == token)
        client.issue("third", until: Timestamp.nowSeconds() + 3600)
        #expect(try await current() == token)
    }
}

struct NodeProxyPulseTests {
    private struct Full: Error {}

    @Test func `a node proxy without a new report stands still only if there is room for one`() throws {
        var pulse = NodeProxyPulse()
        var refusals = 0
        for _ in 0..<200 {
            do {
                let standsStill = try pulse.look(hasReport: true, isNew: false) { throw Full() }
                #expect(!standsStill)
            } catch is Full { refusals += 1 }
        }
        #expect(refusals == 198)
        let looks = try (0..<9).map { _ in try pulse.look(hasReport: true, isNew: false) {} }
        #expect(looks == Array(repeating: false, count: 8) + [true])
    }
}

struct HeapReleaseTests {
    /// Blocks between others that stay in use, so that malloc cannot shorten the heap. They are below the size from
    /// which it maps a block separately.
    @Test func `free blocks in the middle of the heap go back to the system, and used ones keep their bytes`()
        async throws
    {
        let (size, page) = (100 << 10, Int(getpagesize()))
        // Other tests may grow the heap or take the blocks meanwhile.
        try await eventually("most pages of the free blocks are released") {
            let blocks: [UnsafeMutableRawPointer] = (0..<200).map { _ in malloc(size) }
            for block in blocks { memset(block, 7, size) }
            let (kept, freed) = (stride(from: 0, to: 200, by: 2), stride(from: 1, to: 200, by: 2))
            defer { for place in kept { free(blocks[place]) } }
            let pages = freed.flatMap { place in
                stride(from: 0, to: size, by: page).map { Int(bitPattern: blocks[place] + $0) / page * page }
            }
            for place in freed { free(blocks[place]) }
            HeapRelease.releaseOwnArena()
            #expect(kept.allSatisfy { memcmp(blocks[$0], blocks[$0] + 1, size - 1) == 0 })
            return pages.count { address in
                var flag: UInt8 = 0
                return mincore(UnsafeMutableRawPointer(bitPattern: address), page, &flag) != 0 || flag & 1 == 0
            } > pages.count / 2
        }
    }
}
