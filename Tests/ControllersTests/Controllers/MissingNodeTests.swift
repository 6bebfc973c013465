// The quarantine of a missing Node, before its pods are deleted.
import API
import Controllers
import Testing

struct MissingNodeTests {
    @Test func `the quarantine lasts 40 seconds of the monotonic clock, whatever the wall clock shows`() {
        var missing = MissingNodes()
        missing.update(named: ["w1"], existing: [], now: 1000)
        func changes(steady: Int64, wall: Int64) -> [[Change]] {
            let since = missing.wallTimes(steady: steady, wall: wall)
            return PodGarbagePlan().changes([PodView(pod("a", on: "w1"))], nodes: [], missingSince: since, now: wall)
        }
        #expect(changes(steady: 40_000, wall: epoch + 3600 * second).isEmpty)
        #expect(changes(steady: 41_000, wall: epoch - 3600 * second).count == 1)
    }
}
