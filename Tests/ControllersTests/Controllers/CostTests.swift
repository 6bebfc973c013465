// Plans for a whole cluster cost in proportion to its size: the CPU time with ten times the nodes and pods is compared
// with that of the small cluster. Ten is linear, a hundred quadratic; the bound lies between.
import API
import Controllers
import Foundation
import Scheduler
import Testing

private let daemons: JSON = [
    "apiVersion": "apps/v1", "kind": "DaemonSet",
    "metadata": ["name": "ds", "namespace": "default", "uid": "s1", "generation": 1],
    "spec": [
        "selector": ["matchLabels": ["app": "web"]],
        "template": ["metadata": ["labels": ["app": "web"]], "spec": ["containers": [["name": "c", "image": "i"]]]],
        "updateStrategy": ["type": "RollingUpdate", "rollingUpdate": ["maxUnavailable": 1, "maxSurge": 0]]
    ]
]

private struct Load: Sendable, CustomTestStringConvertible {
    var testDescription: String
    /// The work for a cluster of so many nodes.
    var prepare: @Sendable (Int) throws -> @Sendable () -> Void
}

private let loads: [Load] = [
    Load(testDescription: "a DaemonSet with a pod on each node") { count in
        let nodes = (0..<count).map { NodeView(node("w\($0)")) }
        let pods = (0..<count).map { PodView(pod("ds-\($0)", on: "w\($0)", owner: daemons)) }
        var backoff = DaemonBackoff()
        let first = DaemonPlan.changes(daemons, pods: [], revisions: [], nodes: [], now: epoch, backoff: &backoff)
        let revisions = first.created(.controllerRevisions)
        try #require(revisions.count == 1)
        return {
            var backoff = DaemonBackoff()
            _ = DaemonPlan.changes(
                daemons, pods: pods, revisions: revisions, nodes: nodes, now: epoch, backoff: &backoff)
        }
    },
    Load(testDescription: "the search for pods that make room") { count in
        var core = SchedulerCore()
        for i in 0..<count {
            core.apply(node: SchedulingNode(node("w\(i)", cpu: "1")), now: 0)
            core.apply(pod: SchedulingPod(pod("low-\(i)", on: "w\(i)", cpu: "1")), now: 0)
        }
        let important = SchedulingPod(pod("high", cpu: "1", priority: 10))
        core.apply(pod: important, now: 0)
        let full = core
        return {
            var core = full
            var random = SystemRandomNumberGenerator()
            _ = core.next(now: 1, using: &random)
            _ = core.search(for: important)?.run()
        }
    }
]

struct CostTests {
    /// CPU seconds of this thread, the least of several runs.
    private func cost(_ work: () -> Void) -> Double {
        func now() -> Double {
            var time = timespec()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
            return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
        }
        return (0..<3).map { _ in
            let start = now()
            work()
            return now() - start
        }.min() ?? 0
    }

    @Test(arguments: loads)
    fileprivate func `ten times the cluster costs about ten times the work`(load: Load) throws {
        let small = cost(try load.prepare(200))
        let large = cost(try load.prepare(2_000))
        #expect(large < 40 * max(small, 0.0001), "\(load.testDescription): \(small) s, then \(large) s")
    }
}
