// The stories of slow links on their own, for more seeds than the whole simulation gives them.
import StoreSimulation
import TestSupport
import Testing

@Test func `a member catches up over a slow link within the bounds on bytes and time`() {
    // The whole simulation runs the even seeds.
    for seed in stride(from: 1, to: 2 * UInt64(seeds(ofLongRun: 300)), by: 2) {
        var report = Report(seed: seed)
        SlowLink.run(planted: nil, report: &report)
        #expect(report.violation == nil, "seed \(seed), which only this test replays")
    }
}
