// Processors for containers of their own: which ones, who shares the rest, and what outlives the kubelet.
import API
import CRI
import Kubelet
import Logging
import Pods
import Synchronization
import Testing

/// Two sockets, each a NUMA node with two cores of two threads.
private let machine = CPUTopology(
    Dictionary(
        uniqueKeysWithValues: (0..<8).map { cpu in
            (cpu, CPUTopology.Location(core: cpu % 4, socket: cpu % 4 / 2, node: cpu % 4 / 2))
        }))

private func pod(_ uid: String, _ cpus: String..., sidecar: String? = nil, initial: String? = nil) -> JSON {
    func container(_ name: String, _ cpu: String) -> JSON {
        let amounts: JSON = ["cpu": .string(cpu), "memory": "64Mi"]
        return ["name": .string(name), "image": "i:1", "resources": ["requests": amounts, "limits": amounts]]
    }
    var first: [JSON] = []
    if let initial { first.append(container("init", initial)) }
    if let sidecar {
        first.append(container("side", sidecar))
        first[first.count - 1]["restartPolicy"] = "Always"
    }
    var pod = testPod([
        "initContainers": .array(first), "containers": .array(cpus.enumerated().map { container("c\($0)", $1) })
    ])
    pod["metadata", "uid"] = .string(uid)
    return pod
}

struct CPUSetTests {
    @Test func `lists are read and written as the kernel has them`() {
        #expect(CPUSet("0-2,5,7-8")?.numbers == [0, 1, 2, 5, 7, 8])
        #expect(CPUSet([8, 7, 0, 2, 1, 5]).text == "0-2,5,7-8")
        #expect(CPUSet("")?.numbers == [])
        for text in ["a", "1-", "-1", "3-1", "1,,2", "1-2-3", "0-99999999999", "0-20000"] {
            #expect(CPUSet(text) == nil, "\(text)")
        }
    }
}

struct CPULedgerTests {
    private func given(_ ledger: inout CPULedger, _ pod: JSON) -> [String: String] {
        do throws(CPUShortage) { try ledger.assign(PodSpec(pod)) } catch { return ["error": "\(error.available)"] }
        return (ledger.grants[pod.uid] ?? [:]).mapValues(\.text)
    }

    @Test func `whole cores close together, and never the reserved processors`() {
        var ledger = CPULedger(machine, reserved: [0])
        let rows = [
            given(&ledger, pod("one", "1")), given(&ledger, pod("core", "2")), given(&ledger, pod("node", "4")),
            given(&ledger, pod("half", "500m")), given(&ledger, pod("more", "1"))
        ]
        #expect(rows == [["c0": "4"], ["c0": "1,5"], ["c0": "2-3,6-7"], [:], ["error": "0"]])
        #expect(ledger.shared.text == "0")
        ledger.releaseAll(except: ["core"])
        #expect(ledger.shared.text == "0,2-4,6-7")
    }

    @Test func `init containers use the processors of those after them, sidecars have their own`() {
        var ledger = CPULedger(machine, reserved: [0])
        let found = given(&ledger, pod("p", "2", sidecar: "1", initial: "3"))
        let sets = found.compactMapValues { CPUSet($0)?.numbers }
        #expect(sets["c0"]?.isSubset(of: sets["init"] ?? []) == true)
        #expect(sets["side"]?.isDisjoint(with: sets["init"] ?? []) == true)
        #expect(sets.mapValues(\.count) == ["c0": 2, "side": 1, "init": 3])
    }

    @Test func `other classes share`() {
        var wanted = pod("b", "2")
        wanted["spec", "containers"] = [["name": "c", "resources": ["requests": ["cpu": "2"]]]]
        var ledger = CPULedger(machine, reserved: [0])
        #expect(given(&ledger, wanted).isEmpty)
    }
}

struct ExclusiveCPUTests {
    @Test func `others move away first, and a new kubelet knows who has what`() async throws {
        try await inScratch { root in
            let runtime = ActingRuntime()
            var other = ContainerEntry()
            (other.id, other.name, other.state) = ("other", "c", .running)
            other.annotations = [PodLabels.node: "n"]
            let entry = other
            runtime.state.withLock { $0.entries = [entry] }
            func make() -> ExclusiveCPUs {
                ExclusiveCPUs(
                    CPULedger(machine, reserved: [0]), rootDirectory: root, runtime: runtime, nodeName: "n",
                    logger: Logger(label: "test"))
            }
            let cpus = make()
            try await cpus.assign(PodSpec(pod("p", "2")))
            #expect(runtime.state.withLock { $0.updates.map(\.cpuSet) } == ["0,2-4,6-7"])
            let later = make()
            try later.restore()
            var resources = ContainerResources()
            resources.cpuQuota = 200_000
            later.apply(to: &resources, "p", "c0")
            #expect(resources.cpuSet == "1,5")
            #expect(resources.cpuQuota == 0)
            later.apply(to: &resources, "q", "c")
            #expect(resources.cpuSet == "0,2-4,6-7")
        }
    }
    @Test func `a pod gets its processors after the runtime was silent`() async throws {
        try await inScratch { root in
            let runtime = ActingRuntime()
            let cpus = ExclusiveCPUs(
                CPULedger(machine, reserved: [0]), rootDirectory: root, runtime: runtime, nodeName: "n",
                logger: Logger(label: "test"))
            var other = ContainerEntry()
            (other.id, other.name, other.state) = ("other", "c", .running)
            other.annotations = [PodLabels.node: "n"]
            let entry = other
            runtime.state.withLock {
                $0.entries = [entry]
                $0.refused["containers"] = RuntimeError(code: 14, message: "away")
            }
            // No shortage, which would refuse the pod for good.
            await #expect(throws: RuntimeError.self) { try await cpus.assign(PodSpec(pod("p", "2"))) }
            runtime.state.withLock { $0.refused = [:] }
            // The kubelet may have been started anew meanwhile.
            let later = ExclusiveCPUs(
                CPULedger(machine, reserved: [0]), rootDirectory: root, runtime: runtime, nodeName: "n",
                logger: Logger(label: "test"))
            try later.restore()
            for (count, kubelet) in [later, cpus].enumerated() {
                try await kubelet.assign(PodSpec(pod("p", "2")))
                #expect(
                    runtime.state.withLock { $0.updates.map(\.cpuSet) }
                        == Array(repeating: "0,2-4,6-7", count: count + 1))
            }
        }
    }
}
