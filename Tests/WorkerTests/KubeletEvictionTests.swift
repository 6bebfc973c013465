// Which pods have to go when they or the node are beyond their limits. Figures in, victims out.
import API
import Kubelet
import NodeHost
import Pods
import Testing

private let gigabyte: Int64 = 1 << 30

private func stats(_ pods: [PodUsage], free: Int64 = 4 * gigabyte, freeDisk: Int64 = 50) -> NodeStats {
    var stats = NodeStats()
    stats.facts.memoryBytes = 8 * gigabyte
    stats.memoryAvailableBytes = free
    stats.nodeFS.disk = Disk(totalBytes: 100 * gigabyte, freeBytes: freeDisk * gigabyte)
    (stats.nodeFS.inodes, stats.nodeFS.freeInodes) = (1000, 900)
    stats.imageFS = stats.nodeFS
    stats.pods = pods
    return stats
}

private func usage(
    _ name: String, memory: Int64 = 0, disk: Int64 = 0, priority: Int64 = 0, _ change: (inout JSON) -> Void = { _ in }
) -> PodUsage {
    var pod = testPod(["containers": [["name": "c", "image": "i"]], "priority": .int(priority)])
    pod["metadata", "name"] = .string(name)
    pod["metadata", "uid"] = .string(name)
    change(&pod)
    var container = ContainerUsage(name: "c", id: "id")
    container.group.memoryBytes = memory
    container.writableLayerBytes = disk
    container.logBytes = 0
    var usage = PodUsage(spec: PodSpec(pod), cgroupPath: "/kubepods/pod\(name)", startedAt: 0)
    usage.containers = [container]
    return usage
}

struct KubeletEvictionTests {
    private func decide(_ stats: NodeStats, mayFreeImages: Bool = false) -> Eviction.Decision {
        var core = Eviction(EvictionThresholds())
        let first = core.decide(stats, mayFreeImages: mayFreeImages, now: .seconds(1))
        // A full disk must outlast one check.
        return first.shortDevices.isEmpty ? first : core.decide(stats, mayFreeImages: mayFreeImages, now: .seconds(11))
    }

    @Test func `a node with room evicts no pod`() {
        let decision = decide(stats([usage("a", memory: gigabyte)]))
        #expect(decision.victims.isEmpty)
        #expect(decision.pressures.isEmpty)
    }

    @Test func `short of memory the pod most above its request goes, and the message says why`() {
        let modest = usage("modest", memory: 2 * gigabyte) {
            $0["spec", "containers"] = [["name": "c", "resources": ["requests": ["memory": "3Gi"]]]]
        }
        let greedy = usage("greedy", memory: gigabyte)
        let decision = decide(stats([modest, usage("small", memory: 1 << 20), greedy], free: 50 << 20))
        #expect(decision.pressures == ["MemoryPressure"])
        #expect(decision.victims.map(\.pod.name) == ["greedy"])
        let verdict = decision.victims.first?.verdict
        #expect(
            verdict?.message
                == "The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. "
                + "Container c was using 1Gi, request is 0, has larger consumption of memory. ")
        #expect(verdict?.reason == "Evicted")
        #expect(verdict?.isDisruption == true)
        #expect(verdict?.graceSeconds == 1)
    }

    @Test func `a pod of lower priority goes first, a critical one never`() {
        let pods = [
            usage("system", memory: 3 * gigabyte, priority: 2_000_001_000),
            usage("dear", memory: 2 * gigabyte, priority: 10), usage("cheap", memory: gigabyte)
        ]
        #expect(decide(stats(pods, free: 0)).victims.map(\.pod.name) == ["cheap"])
        #expect(decide(stats([pods[0]], free: 0)).victims.isEmpty)
    }

    @Test func `an ended pod that uses most of a full disk is passed over for a running one`() {
        var ended = usage("ended", disk: 9 * gigabyte)
        ended.isEvictable = false
        #expect(decide(stats([ended, usage("a", disk: gigabyte)], freeDisk: 9)).victims.map(\.pod.name) == ["a"])
    }

    @Test func `on a full disk images go before pods`() {
        let full = stats([usage("a", disk: gigabyte)], freeDisk: 9)
        let first = decide(full, mayFreeImages: true)
        #expect(first.victims.isEmpty)
        #expect(first.shortage == "ephemeral-storage")
        #expect(first.pressures == ["DiskPressure"])
        #expect(decide(full).victims.map(\.pod.name) == ["a"])
    }

    @Test func `short of processes the pod with the most goes, and no image`() throws {
        func pod(_ name: String, processes: Int64) -> PodUsage {
            var (pod, group) = (usage(name), CgroupUsage())
            group.processes = processes
            pod.group = group
            return pod
        }
        var node = stats([pod("few", processes: 2), pod("many", processes: 900)])
        (node.processesMax, node.processes) = (1000, 990)
        var eviction = Eviction(try #require(EvictionThresholds("pid.available<5%")))
        let decision = eviction.decide(node, mayFreeImages: true, now: 1)
        #expect(decision.pressures == ["PIDPressure"])
        #expect(decision.victims.map(\.pod.name) == ["many"])
        #expect(!decision.shouldRemoveImages)
    }

    @Test func `there is one victim at a time, and pressure stays for five minutes`() {
        var core = Eviction(EvictionThresholds())
        let pods = [usage("a", memory: 2 * gigabyte), usage("b", memory: gigabyte)]
        func victims(_ pods: [PodUsage], _ second: Int64, free: Int64 = 0) -> [String] {
            core.decide(stats(pods, free: free), mayFreeImages: false, now: .seconds(second)).victims.map(\.pod.name)
        }
        #expect(victims(pods, 0) == ["a"])
        #expect(victims(pods, 10) == [])
        #expect(victims([pods[1]], 20) == ["b"])
        let calm = core.decide(stats([]), mayFreeImages: false, now: .seconds(300))
        #expect(calm.pressures == ["MemoryPressure"])
        #expect(core.decide(stats([]), mayFreeImages: false, now: .seconds(321)).pressures.isEmpty)
    }

    @Test func `a pod above a limit of its own goes, whatever room the node has`() {
        var volume = usage("volume") { $0["spec", "volumes"] = [["name": "v", "emptyDir": ["sizeLimit": "10Mi"]]] }
        volume.volumes = [VolumeUsage(name: "v", usedBytes: 11 << 20, usedInodes: 1)]
        let container = usage("container", disk: 11 << 20) {
            $0["spec", "containers"] = [
                ["name": "c", "resources": ["limits": ["ephemeral-storage": "10Mi"]]],
                ["name": "d", "resources": ["limits": ["ephemeral-storage": "10Mi"]]]
            ]
        }
        var whole = container
        whole.spec.name = "whole"
        whole.containers[0].writableLayerBytes = 21 << 20
        let decision = decide(stats([volume, container, whole, usage("free", disk: gigabyte)]))
        #expect(
            decision.victims.map(\.verdict.message) == [
                "Usage of EmptyDir volume \"v\" exceeds the limit \"10Mi\". ",
                "Container c exceeded its local ephemeral storage limit \"10Mi\". ",
                "Pod ephemeral local storage usage exceeds the total limit of containers 20Mi. "
            ])
        #expect(decision.victims.allSatisfy { !$0.verdict.isDisruption })
    }

    @Test func `thresholds are read as upstream's flag writes them`() {
        let read = EvictionThresholds("memory.available<1Gi,nodefs.available<1%")
        #expect(read?.amounts == [.memory: .bytes(gigabyte), .nodeFS: .percent(1)])
        #expect(EvictionThresholds("")?.amounts.isEmpty == true)
        for text in [
            "memory.available", "disk<1%", "nodefs.available<x%", "nodefs.available<101%", "memory.available<-1"
        ] {
            #expect(EvictionThresholds(text) == nil, "\(text)")
        }
    }
}
