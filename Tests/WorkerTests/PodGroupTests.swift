// The control groups of pods under both drivers: which one the runtime has, the groups' names, and their limits as
// properties of systemd's units.
import API
import CRI
import NodeHost
import Pods
import Testing

struct PodGroupTests {
    private static func pod(_ resources: JSON) -> JSON {
        var pod = testPod(["containers": [["name": "c", "image": "img", "resources": resources]]])
        pod["metadata", "uid"] = "0a1b-2c"
        return pod
    }

    @Test func `groups have the names that tools for containers look for`() {
        let amounts: JSON = ["cpu": "1", "memory": "1Mi"]
        let resources: [JSON] = [[:], ["requests": ["cpu": "1"]], ["requests": amounts, "limits": amounts]]
        let pods = resources.map(Self.pod)
        #expect(
            pods.map { PodCgroupPaths(driver: .cgroupfs).path(of: $0) } == [
                "/kubepods/besteffort/pod0a1b-2c", "/kubepods/burstable/pod0a1b-2c", "/kubepods/pod0a1b-2c"
            ])
        #expect(
            pods.map { PodCgroupPaths(driver: .systemd).path(of: $0) } == [
                "/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-pod0a1b_2c.slice",
                "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod0a1b_2c.slice",
                "/kubepods.slice/kubepods-pod0a1b_2c.slice"
            ])
        #expect(
            PodCgroupPaths(root: "/a-b/c.slice", driver: .systemd).top == "/a_b.slice/a_b-c.slice/a_b-c-kubepods.slice")
        #expect(PodCgroupPaths(root: "/a-b", driver: .cgroupfs).top == "/a-b/kubepods")
    }

    @Test func `a sandbox notes who made its group, whatever the pod says`() {
        var pod = Self.pod([:])
        pod["metadata", "annotations"] = ["tern.dev/cgroup-driver": "cgroupfs"]
        var node = NodeSettings()
        node.groups.driver = .systemd
        let config = SandboxSettings.sandbox(pod, attempt: 0, node)
        #expect(config.cgroupParent.hasSuffix("/kubepods-besteffort-pod0a1b_2c.slice"))
        var sandbox = Sandbox()
        #expect(CgroupDriver(ofSandbox: sandbox) == .cgroupfs)
        sandbox.annotations = config.annotations
        #expect(CgroupDriver(ofSandbox: sandbox) == .systemd)
    }

    // MARK: limits

    private static func limits(
        _ change: (inout ContainerResources) -> Void, isVersion2: Bool = true
    ) -> [UnitProperty] {
        var resources = ContainerResources()
        change(&resources)
        return SliceProperties.limits(resources, isVersion2: isVersion2)
    }

    @Test func `limits become properties under the names of each kernel interface`() {
        func change(_ resources: inout ContainerResources) {
            (resources.cpuShares, resources.cpuQuota, resources.cpuPeriod) = (1024, 25_000, 100_000)
            (resources.memoryLimitBytes, resources.processesMax) = (1 << 20, 100)
        }
        let common = [UnitProperty("CPUQuotaPerSecUSec", .long(250_000))]
        #expect(
            Self.limits(change) == [UnitProperty("CPUWeight", .long(39))] + common + [
                UnitProperty("MemoryMax", .long(1 << 20)), UnitProperty("TasksMax", .long(100))
            ])
        #expect(
            Self.limits(change, isVersion2: false) == [UnitProperty("CPUShares", .long(1024))] + common + [
                UnitProperty("MemoryLimit", .long(1 << 20)), UnitProperty("TasksMax", .long(100))
            ])
        #expect(Self.limits { _ in } == [])
    }

    @Test func `a removed limit is infinite, a quota is rounded up to a hundredth of a processor`() {
        #expect(
            Self.limits { ($0.cpuQuota, $0.memoryLimitBytes) = (-1, -1) } == [
                UnitProperty("CPUQuotaPerSecUSec", .long(.max)), UnitProperty("MemoryMax", .long(.max))
            ])
        for (quota, microseconds) in [(1_000, 10_000), (1_001, 20_000), (250_000, 2_500_000)] {
            #expect(
                Self.limits { $0.cpuQuota = Int64(quota) } == [
                    UnitProperty("CPUQuotaPerSecUSec", .long(UInt64(microseconds)))
                ])
        }
        #expect(Self.limits { $0.cpuQuota = .max } == [UnitProperty("CPUQuotaPerSecUSec", .long(.max))])
    }

    @Test func `a container that has used up its memory ends as a whole, where the node says so`() throws {
        let pod = Self.pod([:])
        for isWhole in [true, false] {
            var node = NodeSettings()
            node.oomKillsAllProcesses = isWhole
            let config = try ContainerSettings.container(
                PodSpec(pod).containers[0], pod,
                .init(attempt: 0, image: Image(), imageName: "img", environment: [], mounts: []), node)
            #expect(config.resources.files == (isWhole ? ["memory.oom.group": "1"] : [:]))
        }
    }
}

struct GroupDriverTests {
    private func runtime(_ config: [UInt8]?, status: String) -> RuntimeClient {
        RuntimeClient { path, request, _ throws(RuntimeError) in
            guard path.hasSuffix("/Status") else {
                guard let config else { throw RuntimeError(code: 12, message: "unknown method RuntimeConfig") }
                return config
            }
            #expect(request == [8, 1])
            let text = Array(status.utf8)
            func length(_ count: Int) -> [UInt8] { [UInt8(count & 127 | 128), UInt8(count >> 7)] }
            let entry = [10, 6] + Array("config".utf8) + [18] + length(text.count) + text
            return [18] + length(entry.count) + entry
        }
    }

    /// As containerd 1.6 shows its configuration.
    private func containerd(_ options: String, type: String = "io.containerd.runc.v2") -> String {
        """
        {"containerd":{"snapshotter":"overlayfs","defaultRuntimeName":"main","runtimes":{"main":{"runtimeType":\
        "\(type)","options":\(options),"cniConfDir":""}},"disableSnapshotAnnotations":true},"sandboxImage":"pause"}
        """
    }

    @Test func `a runtime says by itself who makes control groups`() async throws {
        // An empty message: 0 stands for systemd, 1 for the runtime itself.
        let nothing = containerd("{}", type: "io.containerd.runsc.v1")
        for (answer, driver) in [
            ([0x0a, 0x00], CgroupDriver.systemd), ([0x0a, 0x02, 0x08, 0x01], .cgroupfs),
            ([0x0a, 0x02, 0x08, 0x05], nil),
            ([], nil)
        ] as [([UInt8], CgroupDriver?)] {
            #expect(try await runtime(answer, status: nothing).groupDriver() == driver)
        }
    }

    @Test func `containerd before version 2 says it in its configuration`() async throws {
        let texts: [(String, CgroupDriver?)] = [
            (containerd("{\"SystemdCgroup\":true}"), .systemd),
            (containerd("{\"BinaryName\":\"\",\"SystemdCgroup\":false}"), .cgroupfs), (containerd("null"), .cgroupfs),
            (containerd("{}", type: "io.containerd.kata.v2"), nil),
            ("{\"sandboxImage\":\"\(String(repeating: "pause", count: 40))\"}", nil),
            (String(repeating: "no JSON", count: 40), nil)
        ]
        for (text, driver) in texts {
            #expect(try await runtime(nil, status: text).groupDriver() == driver, "\(text)")
        }
    }

    @Test func `a runtime that says nothing keeps its driver, at first cgroupfs`() {
        var finding = CgroupDriverDetection(configured: nil, hasSystemd: true)
        #expect(finding.problem(now: 0) == nil && finding.isDue(now: 0))
        finding.recordAnswer(nil, now: 0)
        #expect(finding.driver == .cgroupfs && finding.problem(now: 0) == nil)
        finding.recordSandboxError("slice:prefix:name, got /kubepods/pod1", group: "/kubepods/pod1", now: 0)
        finding.recordAnswer(nil, now: 0)
        #expect(finding.problem(now: 0)?.contains("start the worker with --cgroup-driver systemd") == true)
        #expect(
            !finding.isDue(now: CgroupDriverDetection.queryInterval - 1)
                && finding.isDue(now: CgroupDriverDetection.queryInterval))
        finding.recordAnswer(.systemd, now: 0)
        #expect(finding.driver == .systemd && finding.problem(now: 0) == nil)
        finding.recordAnswer(nil, now: 0)
        #expect(finding.driver == .systemd)
        finding.recordUnreachable()
        #expect(finding.isDue(now: 0))
    }

    @Test func `the operator's word and a machine without systemd count where the runtime says nothing`() {
        func driver(_ answer: CgroupDriver?, _ configured: CgroupDriver?, hasSystemd: Bool = true) -> CgroupDriver? {
            var finding = CgroupDriverDetection(configured: configured, hasSystemd: hasSystemd)
            finding.recordAnswer(answer, now: 0)
            return finding.driver
        }
        #expect(driver(nil, .systemd) == .systemd)
        #expect(driver(.cgroupfs, .systemd) == .cgroupfs)
        #expect(driver(nil, nil, hasSystemd: false) == .cgroupfs)
        var finding = CgroupDriverDetection(configured: nil, hasSystemd: false)
        finding.recordAnswer(.systemd, now: 0)
        #expect(finding.problem(now: 0)?.contains("does not run on this machine") == true)
    }

    @Test func `a pod that runc refuses for its group puts the reason into the node's condition`() {
        var finding = CgroupDriverDetection(configured: .cgroupfs, hasSystemd: true)
        finding.recordAnswer(nil, now: 0)
        let message =
            "OCI runtime create failed: runc create failed: expected cgroupsPath to be of format \"slice:prefix:name\" "
            + "for systemd cgroups, got \"/kubepods/pod1/abc\" instead: unknown"
        finding.recordSandboxError("no space left: slice:prefix:name", group: "/kubepods/pod1", now: 1)
        finding.recordSandboxError(message, group: "/kubepods/pod2", now: 1)
        #expect(finding.problem(now: 1) == nil)
        finding.recordSandboxError(message, group: "/kubepods/pod1", now: 1)
        #expect(finding.isDue(now: 1))
        finding.recordAnswer(nil, now: 1)
        #expect(finding.problem(now: 1)?.hasSuffix("--cgroup-driver says cgroupfs: \(message)") == true)
        #expect(finding.problem(now: 1 + CgroupDriverDetection.sandboxErrorLifetime) == nil)
        finding.recordSandboxSuccess()
        #expect(finding.problem(now: 1) == nil)
        finding.recordSandboxError(message, group: "/kubepods/pod1", now: 1)
        finding.recordAnswer(.systemd, now: 1)
        #expect(finding.problem(now: 1) == nil)
    }
}
