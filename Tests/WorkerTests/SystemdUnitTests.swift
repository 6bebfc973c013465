// Groups as units of systemd: which calls go over the message bus, and that the end of each job is awaited. The
// kernel's files are plain ones here.
import CRI
import Glibc
import NodeHost
import System
import TestSupport
import Testing

@Suite(.enabled(if: canRunBus, "needs dbus-daemon, python3-dbus and python3-gi"), .timeLimit(.minutes(3)))
struct SystemdUnitTests {
    private func withSystemd(_ body: (String, Cgroups) async throws -> Void) async throws {
        try await withBus("systemd.py") { root, _ in
            try await eventually("systemd") { try calls(root) == ["ready"] }
            try Files.write("cpu memory", to: root + "/cgroup.controllers")
            try await body(root, Cgroups(mount: root, units: SystemdUnits(bus: root + "/bus")))
        }
    }

    private func calls(_ root: String) throws -> [String] {
        guard Files.exists(root + "/calls") else { return [] }
        return try Files.text(root + "/calls").split(separator: "\n").map(String.init)
    }

    private static let new =
        "DefaultDependencies=False MemoryAccounting=True CPUAccounting=True IOAccounting=True "
        + "TasksAccounting=True"

    @Test func `a slice is made below its parents, changed, and ended`() async throws {
        try await withSystemd { root, cgroups in
            let group = "/kubepods.slice/kubepods-pod1.slice"
            var resources = ContainerResources()
            resources.memoryLimitBytes = 4096
            _ = try cgroups.make(group, resources)
            #expect(
                try calls(root).dropFirst() == [
                    "new kubepods.slice replace Description=Kubernetes pods Wants=['-.slice'] \(Self.new)",
                    "new kubepods-pod1.slice replace Description=Kubernetes pods Wants=['kubepods.slice'] \(Self.new) "
                        + "MemoryMax=4096"
                ])
            // A kubelet that was started again finds the slice.
            try Files.makeDirectory(root + group)
            resources.memoryLimitBytes = -1
            _ = try await cgroups.runBlocking(group) { [resources] in try $0.make(group, resources) }
            _ = try cgroups.setLimits(group, resources)
            for slice in ["/kubepods.slice", group] { try Files.write("", to: "\(root)\(slice)/cgroup.procs") }
            // The kernel removes a group with its files, which are plain ones here.
            #expect(throws: FileError.self) { try cgroups.removeIfUnused("/kubepods.slice") }
            let infinite = "MemoryMax=\(UInt64.max)"
            #expect(
                try calls(root).dropFirst(3) == [
                    "set kubepods-pod1.slice True \(infinite)", "start kubepods-pod1.slice replace",
                    "set kubepods-pod1.slice True \(infinite)", "stop kubepods.slice replace"
                ])
        }
    }

    @Test func `a job that fails is an error, and so is a machine without systemd`() async throws {
        try await withSystemd { _, cgroups in
            let error = #expect(throws: BusError.self) { try cgroups.make("/bad.slice", ContainerResources()) }
            #expect(error?.description.contains("bad.slice: the job ended with \"failed\"") == true)
        }
        let nowhere = Cgroups(units: SystemdUnits(bus: "/nowhere/bus", privateSocket: "/nowhere/private"))
        #expect(throws: FileError.self) { try nowhere.make("/tern-test.slice", ContainerResources()) }
    }
}
