// Real pods show whether the scheduler and the workers do their work.
import API
import Health
import Testing

struct PodOutcomeTests {
    private var nodes = [PodOutcomes.Node("w1"), PodOutcomes.Node("w2")]

    private func unattended(_ key: String, on node: String = "") -> PodOutcomes.Pod {
        var pod = PodOutcomes.Pod(key, on: node)
        pod.isUnattended = true
        return pod
    }

    @Test func `a node is confirmed once its worker could report and its pods are ready, or after 15 s`() {
        var unconfirmed = UnconfirmedNodes(occupied: ["w1", "w2", "w3"], now: .zero)
        let rounds = (0...15).map { second in
            unconfirmed.round(
                heard: second < 2 ? [] : ["w1", "w2", "w4"], starting: second < 10 ? ["w2", "w4"] : [],
                now: .seconds(second))
        }
        #expect(rounds[6] == ["w1", "w2", "w3"] && rounds[7] == ["w2", "w3"] && rounds[10] == ["w3"])
        #expect(rounds[15] == [])
    }

    /// Makes a round in each second, and returns what the last one has found.
    private func watch(seconds: Int, isLeader: Bool = true, _ pods: (Int) -> [PodOutcomes.Pod]) -> MasterOutcomes {
        var (outcomes, found) = (PodOutcomes(), MasterOutcomes())
        for second in 0...seconds {
            outcomes.round(nodes: nodes, pods: pods(second), isLeader: isLeader, now: .seconds(second), into: &found)
        }
        return found
    }

    @Test func `a worker or a scheduler that attends to no pod is found, but not one with a long queue`() {
        #expect(watch(seconds: 7) { _ in [unattended("a/b", on: "w1")] }.stalledNodes.isEmpty)
        let one = watch(seconds: 8) { _ in [unattended("a/b", on: "w1")] }
        #expect(Array(one.stalledNodes.keys) == ["w1"] && one.waitingPod == nil)
        #expect(watch(seconds: 8) { _ in [unattended("a/b")] }.waitingPod?.contains("the scheduler") == true)
        #expect(watch(seconds: 8, isLeader: false) { _ in [unattended("a/b")] }.waitingPod == nil)
        let busy = watch(seconds: 60) { second in (second / 5..<20).map { unattended("a/\($0)", on: "w1") } }
        #expect(busy.stalledNodes.isEmpty)
    }

    @Test mutating func `a simulated node need not report on its pods`() {
        nodes[0].isWorker = false
        #expect(watch(seconds: 20) { _ in [unattended("a/b", on: "w1")] }.stalledNodes.isEmpty)
    }

    @Test mutating func `a pod waits if every ready node is broken or tainted`() {
        let taint = Taint(["key": "mistake", "effect": "NoSchedule"])
        nodes[0].taints = [taint]
        #expect(watch(seconds: 1) { _ in [PodOutcomes.Pod("a/b")] }.waitingPod == nil)
        nodes[1].taints = [taint]
        #expect([3, 4].map { watch(seconds: $0) { _ in [PodOutcomes.Pod("a/b")] }.waitingPod != nil } == [false, true])
        nodes[1].startsNoPods = true
        #expect(watch(seconds: 1) { _ in [] }.waitingPod == nil)
        for node in ["", "w2"] {
            #expect(
                watch(seconds: 1) { _ in [PodOutcomes.Pod("a/b", on: node)] }.waitingPod
                    == "a/b waits, because every ready node starts no pods, or has a taint or a cordon: mistake")
        }
        var tolerant = PodOutcomes.Pod("a/b")
        tolerant.tolerations = [Toleration(["operator": "Exists"])]
        #expect(watch(seconds: 1) { _ in [tolerant] }.waitingPod == nil)
    }

    @Test mutating func `a pod without the toleration for dedicated nodes is its owner's matter`() {
        for index in nodes.indices { nodes[index].taints = [Taint(["key": "team", "effect": "NoSchedule"])] }
        nodes[1].isDedicated = true
        #expect(watch(seconds: 30) { _ in [PodOutcomes.Pod("a/b")] }.waitingPod == nil)
    }

    @Test(arguments: [([90, 95], []), ([99, 104], []), ([100, 104], ["w1"]), ([], ["w1"])] as [([Double], [String])])
    func `only the master that started first doubts the nodes`(others: [Double], doubted: [String]) {
        var unconfirmed = UnconfirmedNodes(occupied: ["w1"], startedAt: 100.5, othersStartedAt: others, now: .zero)
        #expect(unconfirmed.round(heard: [], starting: [], now: .seconds(1)) == doubted)
    }

    @Test func `the unready pods of a node count only just after its return`() {
        var (outcomes, found) = (PodOutcomes(), MasterOutcomes())
        let areReturning: [Bool] = [(0, true), (1, false), (15, true), (16, true)].map { second, isReady in
            outcomes.round(
                nodes: [PodOutcomes.Node("w1", isReady: isReady)], pods: [PodOutcomes.Pod("a/b", on: "w1")],
                isLeader: false, now: .seconds(second), into: &found)
            return found.returningNodes == ["w1"]
        }
        #expect(areReturning == [false, true, true, false])
    }

    @Test(arguments: [(nil, false), (0, true), (14, true), (15, false), (-3, true), (-3600, false)] as [(Int?, Bool)])
    func `a node has restarted if it has just lost a container of an unready pod`(age: Int?, hasRestarted: Bool) {
        var pod = PodOutcomes.Pod("a/b", on: "w1")
        pod.lossAge = age.map { .seconds($0) }
        #expect(watch(seconds: 0, isLeader: false) { _ in [pod] }.restartedNodes == (hasRestarted ? ["w1"] : []))
    }
}
