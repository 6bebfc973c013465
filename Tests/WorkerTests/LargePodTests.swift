// A pod with very many containers gets only a share of the kubelet's loop.
import API
import Pods
import Testing

struct LargePodTests {
    @Test(arguments: [(99, 0), (100, 25), (4000, 1000)] as [(Int, Int64)])
    func `a pod rests between two decisions, the longer the more containers it has`(count: Int, milliseconds: Int64) {
        var pods = NodePods(hostIPs: ["10.0.0.1"])
        let start: Nanoseconds = .second
        let containers: [JSON] = (0..<count).map { ["name": .string("c\($0)"), "image": "img"] }
        pods.sync([testPod(["containers": .array(containers)])], now: start)
        pods.observe([:], epochs: [:], now: start)
        let first = pods.decide(now: start).actions.count
        #expect(first == 1)
        _ = pods.finished("u1", .prepared, now: start)
        let end = start + milliseconds * 1_000_000
        if milliseconds > 0 {
            let early = pods.decide(now: end - 1)
            #expect(early.actions.isEmpty && early.wakeAt == end)
        }
        let next = pods.decide(now: end).actions.count
        #expect(next == 1)
    }
}
