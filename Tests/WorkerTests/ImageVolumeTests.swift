// Volumes that show an image: the runtime mounts them where it can, the kubelet everywhere else.
import API
import CRI
import Glibc
import Kubelet
import PodStorage
import Pods
import Synchronization
import System
import TestSupport
import Testing

private let container: JSON = [
    "name": "c", "image": "img", "imagePullPolicy": "IfNotPresent",
    "volumeMounts": [["name": "data", "mountPath": "/data"]]
]

private func pod(_ container: JSON = container) -> JSON {
    testPod(["containers": [container], "volumes": [["name": "data", "image": ["reference": "example/data:1"]]]])
}

struct ImageVolumeTests {
    private func start(_ bench: ExecutorBench, _ pod: JSON) async -> PodOutcome {
        _ = await bench.executor.run(.prepare, bench.context(pod))
        return await bench.executor.run(.startContainer(name: "c", attempt: 0, sandboxID: "s"), bench.context(pod))
    }

    @Test func `a runtime that can mount images gets the image's name`() async throws {
        try await ExecutorBench.with { bench in
            bench.runtime.state.withLock { $0.version = ("containerd", "v2.1.0") }
            _ = await start(bench, pod())
            let mounts = bench.runtime.state.withLock { $0.configs["id-c"]?.mounts } ?? []
            #expect(mounts.first { $0.containerPath == "/data" }?.image == "example/data:1")
        }
    }

    @Test func `a volume that shows an image fails the container where the runtime cannot mount images`() async throws {
        try await ExecutorBench.with { bench in
            bench.runtime.state.withLock { $0.version = ("docker", "29.1.0") }
            guard case .containerFailed(_, let reason, let message, _) = await start(bench, pod()) else {
                Issue.record("the container started")
                return
            }
            #expect(reason == "CreateContainerError")
            #expect(message == "volume \"data\" shows an image, which docker cannot mount")
        }
    }

    /// An image of one layer in the scratch directory, which the runtime offers as containerd does.
    private func offer(_ bench: ExecutorBench) throws {
        let layer = bench.root + "/layer"
        try Files.makeDirectory(layer + "/etc")
        try Files.write("hello", to: layer + "/etc/greeting")
        var files = SnapshotMount()
        (files.type, files.source, files.options) = ("bind", layer, ["ro", "rbind"])
        bench.runtime.state.withLock { $0.imageFiles = [files] }
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root"))
    func `for an older runtime the kubelet mounts the image, read-only, until the pod is gone`() async throws {
        try await ExecutorBench.with { bench in
            try offer(bench)
            for _ in 0..<2 { _ = await start(bench, pod()) }
            let mounts = bench.runtime.state.withLock { $0.configs["id-c"]?.mounts } ?? []
            let mount = try #require(mounts.first { $0.containerPath == "/data" })
            #expect(mount.isReadOnly)
            #expect(try Files.text(mount.hostPath + "/etc/greeting") == "hello")
            #expect(throws: FileError.self) { try Files.write("x", to: mount.hostPath + "/new") }
            #expect(try Files.mountPoints(below: bench.root) == [mount.hostPath])
            #expect(await bench.executor.run(.cleanUp, bench.context(pod())) == .cleaned)
            #expect(try Files.mountPoints(below: bench.root).isEmpty)
            #expect(bench.runtime.log.contains("removeView tern-volume/u1/data"))
            #expect(try Files.text(bench.root + "/layer/etc/greeting") == "hello")
        }
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root"))
    func `a part of an image that is not there fails the container`() async throws {
        try await ExecutorBench.with { bench in
            try offer(bench)
            var wanted = container
            wanted["volumeMounts"] = [["name": "data", "mountPath": "/data", "subPath": "absent"]]
            guard case .containerFailed(_, let reason, let message, _) = await start(bench, pod(wanted)) else {
                Issue.record("the container started")
                return
            }
            #expect(reason == "CreateContainerError")
            #expect(message.contains("absent"))
        }
    }

    @Test func `layers are named from the directory that they share`() {
        var files = SnapshotMount()
        (files.type, files.source) = ("overlay", "overlay")
        files.options = ["index=off", "lowerdir=/data/ctr/snapshots/12/fs:/data/ctr/snapshots/1/fs"]
        let short = ImageFiles(files)
        #expect(short.base == "/data/ctr/snapshots")
        #expect(short.options == "lowerdir=12/fs:1/fs,index=off")
    }
}
