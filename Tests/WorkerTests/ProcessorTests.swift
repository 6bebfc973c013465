// Processors of single containers on a real runtime: the kernel's own view of which ones a process may use.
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
        if: PrivateRegistry.isPossible && CPUTopology.read().all.count > 1,
        "needs root, containerd, runc, docker-registry and two processors"), .registry, .timeLimit(.minutes(3)))
struct ProcessorTests {
    /// From the process of a pod's only container; nil while there is none.
    private func processors(_ bench: KubeletBench, _ group: String, _ pod: String) throws -> CPUSet? {
        let status = bench.client.object(.pods, "default", pod)?["status", "containerStatuses"]?[0]
        let id = String((status?["containerID"]?.string ?? "").dropFirst("containerd://".count))
        let folder = pod == "own" ? "" : "/besteffort"
        guard !id.isEmpty, let process = Cgroups().firstProcess("\(group)/kubepods\(folder)/poduid-\(pod)/\(id)") else {
            return nil
        }
        let lines = try Files.text("/proc/\(process)/status").split(separator: "\n")
        let line = lines.first { $0.hasPrefix("Cpus_allowed_list:") }
        return line?.split(separator: "\t").last.flatMap { CPUSet(String($0)) }
    }

    @Test func `a container has its processor for itself, also after a restart of the kubelet`() async throws {
        let registry = try #require(PrivateRegistry.current)
        let group = "/tern-processors-\(getpid())"
        func make() throws -> KubeletBench {
            try KubeletBench("cpus", socket: "unix://" + registry.socket, root: registry.root + "/cpus") {
                $0.cgroupRoot = group
                $0.sandboxImage = PauseImage.reference
                $0.reservedProcessors = CPUSet([0])
            }
        }
        func pod(_ bench: KubeletBench, _ name: String, _ resources: JSON) -> JSON {
            let container: JSON = ["name": "c", "image": .string(PauseImage.reference), "resources": resources]
            return bench.pod(
                name, ["hostNetwork": true, "terminationGracePeriodSeconds": 0, "containers": [container]])
        }
        let amounts: JSON = ["cpu": "1", "memory": "32Mi"]
        let first = try make()
        var task = Task { try await first.kubelet.run() }
        first.client.put(.pods, pod(first, "free", [:]))
        _ = try await first.wait("free", running)
        first.client.put(.pods, pod(first, "own", ["requests": amounts, "limits": amounts]))
        _ = try await first.wait("own", running)
        let own = try #require(try processors(first, group, "own"))
        #expect(own.numbers.count == 1 && !own.numbers.contains(0))
        #expect(try processors(first, group, "free")?.numbers == CPUTopology.read().all.subtracting(own.numbers))
        first.kubelet.stop()
        try await task.value
        let second = try make()
        for old in first.client.all(.pods) { second.client.put(.pods, old) }
        task = Task { try await second.kubelet.run() }
        second.client.put(.pods, pod(second, "late", [:]))
        _ = try await second.wait("late", running)
        #expect(try processors(second, group, "late")?.numbers.isDisjoint(with: own.numbers) == true)
        #expect(try processors(second, group, "own") == own)
        try await second.clean()
        second.kubelet.stop()
        try await task.value
        #expect(try Cgroups().remove(group).isEmpty)
    }
}
