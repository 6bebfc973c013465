// The pace at which a master sends workers to the others.
import LeaderWork
import Testing

struct WorkerShareTests {
    private static let calm = WorkerShare.calmChance

    /// A master that has had one window of heartbeats from so many workers.
    private static func share(_ workers: Int) -> (share: WorkerShare, compares: Bool) {
        var share = WorkerShare(now: 0)
        for _ in 1..<2 * workers { _ = share.countHeartbeat(now: 0) }
        let compares = share.countHeartbeat(now: 4000)
        return (share, compares)
    }

    @Test func `a master with few workers asks no other master`() {
        #expect(!Self.share(99).compares && Self.share(100).compares)
    }

    @Test(arguments: [[], [500], [500, 400], [900, 900]] as [[Double]])
    func `a master with about its share, or alone, keeps its workers`(others: [Double]) {
        var share = Self.share(1000).share
        share.compare(with: others)
        #expect(share.chance == Self.calm)
    }

    @Test(arguments: [300, 5000]) func `a restarted master gets its share back within a minute`(workers: Int) {
        var counts = [Double(workers) / 2, Double(workers) / 2, 0]
        for _ in 0..<60 {
            var share = Self.share(Int(counts[0])).share
            share.compare(with: [counts[1] / 2, counts[2] / 2])
            let moves = share.chance * counts[0]
            #expect(moves <= 50.1)
            // Half of them go to the other full master, which sends as many back.
            counts = [counts[0] - moves / 2, counts[1] - moves / 2, counts[2] + moves]
        }
        #expect(counts[2] > 0.75 * Double(workers) / 3)
    }

    @Test func `no workers are sent to a master that gains none, until it has gained one`() {
        var share = Self.share(1000).share
        let sheds = ([0, 0, 0, 0, 0, 1, 9] as [Double]).map { lowest in
            share.compare(with: [500, lowest])
            return share.chance > Self.calm
        }
        #expect(sheds == [true, true, true, false, false, true, true])
    }

    @Test func `a master whose workers have left says so, and stops sending any away`() {
        var share = Self.share(1000).share
        share.compare(with: [0])
        #expect(share.chance > Self.calm && share.rate(now: 5000) == 500 && share.rate(now: 8000) == 0)
        _ = share.countHeartbeat(now: 8000)
        #expect(share.chance == Self.calm)
    }
}
