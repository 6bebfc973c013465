// NUMA nodes on a real container runtime. The kubelet is told of a second node, which the machine need not have.
import API
import Glibc
import Kubelet
import NodeHost
import NodeSetup
import Pods
import System
import Testing

@Suite(
    .serialized,
    .enabled(
        if: PrivateRegistry.isPossible && CPUTopology.read().all.isSuperset(of: [0, 1]),
        "needs root, containerd, runc, docker-registry and two processors"), .registry, .timeLimit(.minutes(3)))
struct AlignedPodTests {
    /// Two NUMA nodes, each with a processor and 4 GiB; eight huge pages on the first.
    private func describe(_ root: String) throws {
        for node in 0..<2 {
            let (cpu, folder) = ("\(root)/cpu/cpu\(node)/topology", "\(root)/node/node\(node)")
            let pages = folder + "/hugepages/hugepages-2048kB"
            for directory in [cpu, pages] { try Files.makeDirectory(directory) }
            try Files.write("\(node)", to: cpu + "/thread_siblings_list")
            try Files.write("0", to: cpu + "/physical_package_id")
            try Files.write("\(node)", to: folder + "/cpulist")
            try Files.write("Node \(node) MemTotal: 4194304 kB\n", to: folder + "/meminfo")
            try Files.write(node == 0 ? "8" : "0", to: pages + "/nr_hugepages")
        }
        for kind in ["cpu", "node"] { try Files.write("0-1", to: "\(root)/\(kind)/online") }
    }

    @Test func `a container has memory and processors of one node, and a pod that fits on none is refused`()
        async throws
    {
        let registry = try #require(PrivateRegistry.current)
        let (group, root) = ("/tern-aligned-\(getpid())", registry.root + "/aligned")
        try describe(root + "/system")
        func make() throws -> KubeletBench {
            try KubeletBench("aligned", socket: "unix://" + registry.socket, root: root) {
                $0.cgroupRoot = group
                $0.sandboxImage = PauseImage.reference
                $0.reservedProcessors = CPUSet([1])
                $0.topology.systemDirectory = root + "/system"
                $0.topology.policy = .singleNode
                $0.topology.reservedMemory = [0: ["memory": 512 << 20]]
            }
        }
        func pod(_ bench: KubeletBench, _ name: String, _ amounts: JSON, _ medium: String = "") -> JSON {
            let container: JSON = [
                "name": "c", "image": .string(PauseImage.reference),
                "resources": ["requests": amounts, "limits": amounts],
                "volumeMounts": [["name": "v", "mountPath": "/v"]]
            ]
            let volume: JSON = ["name": "v", "emptyDir": ["medium": .string(medium)]]
            return bench.pod(
                name,
                [
                    "hostNetwork": true, "terminationGracePeriodSeconds": 0, "containers": [container],
                    "volumes": [volume]
                ])
        }
        let first = try make()
        var task = Task { try await first.kubelet.run() }
        let amounts: JSON = ["cpu": "1", "memory": "64Mi", "hugepages-2Mi": "4Mi"]
        first.client.put(.pods, pod(first, "wide", ["cpu": "100m", "memory": "6Gi"]))
        let refused = try await first.wait("wide") { $0["phase"] == "Failed" }
        #expect(refused["reason"] == "TopologyAffinityError")
        first.client.put(.pods, pod(first, "fits", amounts, "HugePages"))
        _ = try await first.wait("fits", running)
        let mounts = try Files.text("/proc/self/mounts").split(separator: "\n")
        #expect(mounts.contains { $0.contains("\(root)/lib/pods/uid-fits/") && $0.contains("pagesize=2M") })
        first.kubelet.stop()
        try await task.value

        let second = try make()
        for old in first.client.all(.pods) { second.client.put(.pods, old) }
        task = Task { try await second.kubelet.run() }
        // A pod without requests takes nothing from the first one, which keeps its part.
        second.client.put(.pods, pod(second, "late", [:]))
        _ = try await second.wait("late", running)
        let state = try JSON.parse(try Files.read(root + "/lib/memory_manager_state"))
        #expect(state["entries", "uid-fits", "c"]?[0]?["numaAffinity"] == [0], "\(state.text)")
        try await second.clean()
        second.kubelet.stop()
        try await task.value
        #expect(try Cgroups().remove(group).isEmpty)
    }
}
