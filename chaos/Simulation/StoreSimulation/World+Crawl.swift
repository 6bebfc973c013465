// Slow hardware: long and uneven syncs, long links, wrong clocks and one disk that hangs. A majority can always save
// and talk, so clients' writes must keep succeeding, and leadership must come to rest.
import KVCore
import Raft

extension Plan {
    /// To be called after everything was drawn.
    mutating func becomeCrawl(seed: UInt64) {
        var random: SeededGenerator = SeededGenerator(seed: seed ^ 0xc4a3_1c4a_31c4_a31c)
        becomeBusy(nil)
        (stallMax, limits, clients) = (0, ReplicaLimits(), 6)
        voters = seed.isMultiple(of: 4) ? 5 : 3
        hosts = voters
        let syncs: [UInt64] = [20_000, 300_000, 700_000, 3_000_000]
        crawlingSyncs = (0..<hosts).compactMap { _ in syncs.randomElement(using: &random) }
        let delay: UInt64 = UInt64.random(in: 100...100_000, using: &random)
        quality = Network.Quality(delayMin: delay, delayMax: delay)
    }
}

extension World {
    private static var crawlPhaseMicroseconds: UInt64 { 120_000_000 }
    private static var writesPerPhase: Int { 5 }

    var isCrawling: Bool { weather == .crawl && !isHealed }

    mutating func runCrawl() {
        guard isCrawling else { return }
        requireWrites("on slow hardware")
        jumpClock(Int(below(UInt64(hosts.count))))
        let hung: Int = chance(500) ? leader ?? 0 : Int(below(UInt64(hosts.count)))
        hosts[hung].stalledUntil = now + Self.crawlPhaseMicroseconds
        requireWrites("while the disk of \(hosts[hung].id) hangs")
        // The event of a write that hangs is in the queue, and healing does not move it.
        run(until: hosts[hung].stalledUntil)
        if report[.elections] > 2 * hosts.count { fail("\(report[.elections]) elections, syncs \(plan.crawlingSyncs)") }
    }

    private mutating func requireWrites(_ situation: String) {
        let wanted: Int = report[.writes] + Self.writesPerPhase
        run(until: now + Self.crawlPhaseMicroseconds) { $0.report[.writes] >= wanted }
        if report[.writes] < wanted { fail("writes stand still \(situation), syncs \(plan.crawlingSyncs)") }
    }
}
