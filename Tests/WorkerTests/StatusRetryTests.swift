// A failed write of a pod's status is retried after a delay that grows with each failure.
import API
import Pods
import Testing

struct StatusRetryTests {
    @Test func `the delay between failed status writes doubles up to ten seconds`() {
        var pods = NodePods(hostIPs: ["10.0.0.1"])
        var now: Nanoseconds = .second
        pods.sync([testPod(["containers": [["name": "c", "image": "img"]]])], now: now)
        pods.observe([:], epochs: [:], now: now)
        let first = pods.decide(now: now).statuses.count
        #expect(first == 1)
        let delaysInMilliseconds: [Int64] = [400, 800, 1600, 3200, 6400, 10_000, 10_000]
        for milliseconds in delaysInMilliseconds {
            pods.statusWritten("u1", nil, now: now)
            now += milliseconds * 1_000_000
            let early = pods.decide(now: now - 1).statuses.count
            let due = pods.decide(now: now).statuses.count
            #expect(early == 0)
            #expect(due == 1)
        }
    }
}
