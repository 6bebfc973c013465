// The groups of pods and containers: found below any mount, removed on the kernel's real hierarchy.
import CRI
import Glibc
import NodeHost
import System
import TestSupport
import Testing

struct CgroupRemovalTests {
    private static let mount = "/sys/fs/cgroup"
    private static let isWritable = ["/cpu", ""].contains { access(mount + $0 + "/cgroup.procs", W_OK) == 0 }

    @Test func `a container's group is found under the name that its runtime gives it`() async throws {
        try await inScratch { mount in
            try Files.write("cpu memory", to: mount + "/cgroup.controllers")
            for group in ["abc", "crio-def", "crio-conmon-def"] {
                try Files.makeDirectory("\(mount)/pods/pod1/\(group)")
            }
            for group in ["cri-containerd-abc", "crio-def", "docker-ghi"] {
                try Files.makeDirectory("\(mount)/pods-1.slice/\(group).scope")
            }
            let cgroups = Cgroups(mount: mount)
            let groups = ["abc", "def", "gone"].map { cgroups.group(of: $0, in: "/pods/pod1") }
            #expect(groups == ["/pods/pod1/abc", "/pods/pod1/crio-def", "/pods/pod1/gone"])
            let scopes = ["abc", "def", "ghi", "gone"].map { cgroups.group(of: $0, in: "/pods-1.slice") }
            #expect(
                scopes == [
                    "/pods-1.slice/cri-containerd-abc.scope", "/pods-1.slice/crio-def.scope",
                    "/pods-1.slice/docker-ghi.scope", "/pods-1.slice/cri-containerd-gone.scope"
                ])
        }
    }

    @Test func `a pod's group goes from the hierarchy that systemd adds to version 1`() async throws {
        try await inScratch { mount in
            for hierarchy in ["cpuacct", "systemd", "unified"] {
                try Files.makeDirectory("\(mount)/\(hierarchy)/pods/pod1")
            }
            #expect(try Cgroups(mount: mount).remove("/pods/pod1").isEmpty)
            for hierarchy in ["cpuacct", "systemd", "unified"] {
                #expect(try Files.list("\(mount)/\(hierarchy)/pods") == [])
            }
        }
    }

    /// A killed runtime leaves such a process, whose container nothing knows any more.
    @Test(.enabled(if: isWritable, "needs root and a writable cgroup hierarchy"))
    func `a process that lost its container ends with its pod`() async throws {
        let top = "/tern-test-\(getpid())"
        let group = top + "/pod1"
        let cgroups = Cgroups(mount: Self.mount)
        _ = try cgroups.make(group, ContainerResources())
        defer { do { _ = try cgroups.remove(top) } catch { Issue.record("\(error)") } }
        let output = try Subprocess.run(["sh", "-c", "sleep 100 >/dev/null 2>&1 & echo $!"])
        let process = try #require(pid_t(output.filter(\.isNumber)))
        for name in ["."] + (try Files.list(Self.mount)) where Files.isDirectory("\(Self.mount)/\(name)\(group)") {
            try Files.set("\(Self.mount)/\(name)\(group)/cgroup.procs", "\(process)")
        }
        try cgroups.removeIfUnused(top)
        #expect(cgroups.exists(group))
        #expect(try cgroups.remove(group).map(\.code) != [])
        try await eventually { try cgroups.remove(group).isEmpty }
        #expect(cgroups.firstProcess(group) == nil)
    }
}
