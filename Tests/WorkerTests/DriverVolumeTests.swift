// Volumes of CSI drivers: a driver of our own registers, and pods get its volumes by the kubelet's own code. Kubelets
// are given up in the middle of their work, as if they were killed; the next one goes on over the same directories.
import API
import Glibc
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetGRPC
import NodeHost
import PodStorage
import Pods
import System
import TestDisk
import TestSupport
import Testing

private func pod(_ uid: String, _ volume: JSON = ["persistentVolumeClaim": ["claimName": "c"]]) -> JSON {
    var named = volume
    named["name"] = "data"
    return [
        "apiVersion": "v1", "kind": "Pod",
        "metadata": ["name": .string(uid), "namespace": "default", "uid": .string(uid)],
        "spec": [
            "containers": [["name": "c", "image": "i", "volumeMounts": [["name": "data"]]]], "volumes": [named],
            "serviceAccountName": "robot",
            "securityContext": ["fsGroup": 4711]
        ]
    ]
}

@Suite(.enabled(if: Abilities.canMakeHosts, "needs root"), .timeLimit(.minutes(3)))
struct DriverVolumeTests {
    private static let plain: JSON = ["attachRequired": false, "fsGroupPolicy": "File", "podInfoOnMount": true]

    @Test func `a driver's new limit of volumes reaches the CSINode if its CSIDriver names a period`() async throws {
        try await DriverBench.with(["nodeAllocatableUpdatePeriodSeconds": 1]) { bench in
            let life = try await bench.kubelet()
            for count: Int64 in [9, 4] {
                bench.driver.limitVolumes(to: count)
                try await eventually("the CSINode has the limit \(count)") {
                    let node = try await bench.client.get(.csiNodes, namespace: nil, name: "n")
                    return node["spec", "drivers"]?[0]?["allocatable", "count"]?.int == count
                }
            }
            await life.kill()
        }
    }

    @Test func `a paused pod gives its claim's volume back, and keeps its emptyDir and its inline volume`() async throws
    {
        var spec = Self.plain
        spec["volumeLifecycleModes"] = ["Persistent", "Ephemeral"]
        try await DriverBench.with(spec) { bench in
            let life = try await bench.kubelet()
            let pods = [
                pod("a"), pod("b", ["emptyDir": [:]]), pod("c", ["csi": ["driver": .string(FolderDriver.name)]])
            ]
            let files = [
                bench.path("a"), "\(bench.root)/lib/pods/b/volumes/kubernetes.io~empty-dir/data",
                bench.path("c", "data")
            ]
            for pod in pods { #expect(await life.run(.prepare, pod) == .prepared) }
            for folder in files { try Files.write("kept", to: folder + "/file") }
            _ = bench.driver.takeLog()
            for pod in pods { #expect(await life.run(.release, pod, isPaused: true) == .released) }
            #expect(bench.driver.takeLog() == ["NodeUnpublishVolume v-1", "NodeUnstageVolume v-1"])
            for pod in pods { #expect(await life.run(.prepare, pod) == .prepared) }
            for folder in files { #expect(try Files.text(folder + "/file") == "kept") }
            await life.kill()
        }
    }

    @Test(arguments: [true, false])
    func `a driver's pod stops only when the volume of a critical pod is unstaged`(isOrdered: Bool) async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let loop = KubeletLoop(executor: life.executor, relistEvery: .seconds(3600), logger: logger)
            let running = Task { await loop.run() }
            var user = pod("user")
            user["spec", "priority"] = 2_000_000_000
            loop.submit(.all([user, pod("driver", ["emptyDir": [:]])]))
            try await eventually("the volume is mounted") { try bench.mounts().contains(bench.path("user")) }
            let (shutdown, orders) = (PodShutdown(executor: life.executor, loop: loop, logger: logger), PauseOrders())
            let plan = try #require(ShutdownPlan(seconds: 150, criticalSeconds: 10))
            let stopping = Task {
                if isOrdered { return await shutdown.obey(orders) }
                await shutdown.stopAll(plan, by: Clock.steady() + .seconds(150), keepsAll: false)
            }
            try await eventually("the driver's pod stops") {
                _ = orders.receive(upTo: .others, now: Clock.steady())
                return await loop.query { $0.life("driver")?.isEnding } == true
            }
            #expect(bench.driver.takeLog().suffix(2) == ["NodeUnpublishVolume v-1", "NodeUnstageVolume v-1"])
            #expect(try bench.mounts() == [])
            loop.stop()
            stopping.cancel()
            _ = await (running.value, stopping.value)
            await life.kill()
        }
    }

    @Test func `pods share a staged volume, and a new kubelet leaves it mounted until the last pod ends`() async throws
    {
        try await DriverBench.with(Self.plain) { bench in
            let first = try await bench.kubelet()
            for uid in ["a", "b"] { #expect(await first.run(.prepare, pod(uid)) == .prepared) }
            #expect(bench.driver.takeLog() == ["NodeStageVolume v-1", "NodePublishVolume v-1", "NodePublishVolume v-1"])
            #expect(bench.driver.attributes["speed"] == "high")
            #expect(bench.driver.attributes["csi.storage.k8s.io/pod.name"] == "b")
            #expect(bench.driver.secrets == ["key": "open"])
            try Files.write("kept", to: bench.path("a") + "/file")
            #expect(try Files.text(bench.path("b") + "/file") == "kept")
            let found = try #require(Files.status(bench.path("a")))
            #expect(found.group == 4711 && found.permissions & 0o2770 == 0o2770)
            await first.kill()
            let second = try await bench.kubelet()
            #expect(await second.run(.prepare, pod("a")) == .prepared)
            #expect(await second.run(.cleanUp, pod("a")) == .cleaned)
            #expect(bench.driver.takeLog() == ["NodeUnpublishVolume v-1"])
            #expect(await second.run(.cleanUp, pod("b")) == .cleaned)
            #expect(bench.driver.takeLog() == ["NodeUnpublishVolume v-1", "NodeUnstageVolume v-1"])
            #expect(try bench.mounts() == [])
            #expect(try Files.text(bench.root + "/driver/v-1/file") == "kept")
            await second.kill()
        }
    }

    @Test(.enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"))
    func `a note about a volume is whole after a power cut`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let disk = try LoopDisk(bench.root, at: bench.root + "/lib/pods")
            let life = try await bench.kubelet()
            #expect(await life.run(.prepare, pod("a")) == .prepared)
            await life.kill()
            let note = "a/volumes/kubernetes.io~csi/pv/vol_data.json"
            #expect(try disk.notesAfterPowerCut([note]) == [note])
        }
    }

    @Test func `an empty note about a volume keeps neither its pod nor other volumes from their work`() async throws {
        try await DriverBench.with(["attachRequired": false, "fsGroupPolicy": "File"]) { bench in
            let first = try await bench.kubelet()
            for uid in ["a", "b"] { #expect(await first.run(.prepare, pod(uid)) == .prepared) }
            await first.kill()
            // As an earlier version may leave it behind after a power cut.
            try Files.write("", to: Files.parent(of: bench.path("a")) + "/vol_data.json")
            let second = try await bench.kubelet()
            #expect(await second.run(.prepare, pod("a")) == .prepared)
            for uid in ["a", "b"] { #expect(await second.run(.cleanUp, pod(uid)) == .cleaned) }
            #expect(try bench.mounts() == [])
            await second.kill()
        }
    }

    @Test func `a volume with an empty note is taken from a pod that the API no longer has`() async throws {
        try await DriverBench.with(["attachRequired": false, "fsGroupPolicy": "File"]) { bench in
            let first = try await bench.kubelet()
            #expect(await first.run(.prepare, pod("a")) == .prepared)
            await first.kill()
            try Files.write("", to: Files.parent(of: bench.path("a")) + "/vol_data.json")
            let second = try await bench.kubelet()
            try await second.executor.driverVolumes.release(uid: "a")
            await second.executor.driverVolumes.releaseUnused()
            #expect(try bench.mounts() == [])
            #expect(try Files.list(bench.root + "/lib/pods/a/volumes/kubernetes.io~csi") == [])
            await second.kill()
        }
    }

    @Test func `a volume that a killed kubelet was about to mount is given back`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let first = try await bench.kubelet()
            bench.driver.fallSilent()
            let preparation = Task { await first.run(.prepare, pod("a")) }
            try await eventually("the volume is published") { bench.driver.log.contains("NodePublishVolume v-1") }
            await first.kill()
            if case .prepareFailed = await preparation.value {} else { Issue.record("the pod has a volume") }
            _ = bench.driver.takeLog()
            let second = try await bench.kubelet()
            // The pod is gone from the API meanwhile.
            try await second.executor.driverVolumes.release(uid: "a")
            #expect(bench.driver.takeLog() == ["NodeUnpublishVolume v-1", "NodeUnstageVolume v-1"])
            #expect(try bench.mounts() == [])
            await second.kill()
        }
    }

    @Test func `a volume is mounted once the node says that it uses it and the controller that it is attached`()
        async throws
    {
        try await DriverBench.with(["attachRequired": true]) { bench in
            let key = AttachedVolume.name(driver: FolderDriver.name, handle: "v-1")
            let life = try await bench.kubelet()
            let preparation = Task { await life.run(.prepare, pod("a")) }
            try await eventually("the node uses the volume") {
                bench.client.object(.nodes, "", "n").map(AttachedVolume.inUse) == [key]
            }
            #expect(bench.driver.log == [])
            let name = AttachedVolume.attachment(driver: FolderDriver.name, handle: "v-1", node: "n")
            bench.client.put(
                AttachedVolume.attachments,
                ["metadata": ["name": .string(name)], "status": ["attached": true, "attachmentMetadata": ["lun": "3"]]])
            _ = try await bench.client.patch(
                .nodes, namespace: nil, name: "n", subresource: "status", type: .merge,
                ["status": ["volumesAttached": AttachedVolume.attachedField([key])]])
            #expect(await preparation.value == .prepared)
            #expect(await life.run(.cleanUp, pod("a")) == .cleaned)
            #expect(bench.client.object(.nodes, "", "n").map(AttachedVolume.inUse) == [])
            await life.kill()
        }
    }

    @Test func `a volume that its driver no longer knows stays in use until the kubelet has unmounted it`() async throws
    {
        try await DriverBench.with(["attachRequired": true]) { bench in
            let key = AttachedVolume.name(driver: FolderDriver.name, handle: "v-1")
            let name = AttachedVolume.attachment(driver: FolderDriver.name, handle: "v-1", node: "n")
            bench.client.put(
                AttachedVolume.attachments, ["metadata": ["name": .string(name)], "status": ["attached": true]])
            _ = try await bench.client.patch(
                .nodes, namespace: nil, name: "n", subresource: "status", type: .merge,
                ["status": ["volumesAttached": AttachedVolume.attachedField([key])]])
            let life = try await bench.kubelet()
            let volumes = life.executor.driverVolumes
            #expect(await life.run(.prepare, pod("a")) == .prepared)
            try Files.write("kept", to: bench.path("a") + "/file")
            let mounts = try bench.mounts()
            try #require(mounts.count == 2)
            // An open directory keeps its mount busy.
            let held = mounts.map { open($0, O_RDONLY | O_DIRECTORY | O_CLOEXEC) }
            for status in [GRPCStatus(.internal, "broken"), GRPCStatus(.notFound, "no such volume")] {
                bench.driver.refuse(status)
                await #expect(throws: (any Error).self) { try await volumes.release(uid: "a") }
                #expect(try bench.mounts() == mounts)
                #expect(volumes.inUse == [key])
            }
            close(held[1])
            // A program that another test starts has a copy of the descriptor for a moment.
            try await eventually("the pod is cleaned up") { await life.run(.cleanUp, pod("a")) == .cleaned }
            #expect(try bench.mounts() == [mounts[0]])
            #expect(volumes.inUse == [key])
            close(held[0])
            try await eventually("the volume is unstaged") {
                await volumes.releaseUnused()
                return bench.client.object(.nodes, "", "n").map(AttachedVolume.inUse) == []
            }
            #expect(try bench.mounts() == [])
            #expect(try Files.text(bench.root + "/driver/v-1/file") == "kept")
            await life.kill()
        }
    }

    @Test(arguments: [false, true])
    func `a driver that has left while no kubelet ran is withdrawn, and one that is there stays`(
        leavesSocket: Bool
    )
        async throws
    {
        try await DriverBench.with(Self.plain) { bench in
            await (try await bench.kubelet()).kill()
            var object = try #require(bench.client.object(.csiNodes, "", "n"))
            let present = try #require(object["spec", "drivers"]?[0])
            object["spec", "drivers"] = [present, ["name": "gone.example", "nodeID": "n"]]
            bench.client.put(.csiNodes, object)
            if leavesSocket {
                try #require(mknod(bench.root + "/lib/plugins_registry/gone-reg.sock", S_IFSOCK | 0o600, 0) == 0)
            }
            let life = try await bench.kubelet()
            try await eventually("only the present driver is listed") {
                bench.client.object(.csiNodes, "", "n")?["spec", "drivers"] == [present]
            }
            await life.kill()
        }
    }

    @Test func `the API learns who the driver is, and that it left`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            let node = try #require(bench.client.object(.nodes, "", "n"))
            #expect(node.labels == ["folders.example/rack": "r1"])
            #expect(node.annotations[DriverAnnouncement.annotation] == #"{"folders.example":"here"}"#)
            let object = try #require(bench.client.object(.csiNodes, "", "n"))
            #expect(object.ownerReferences.first?["uid"] == "uid-n")
            #expect(
                object["spec", "drivers"] == [
                    [
                        "name": "folders.example", "nodeID": "here", "topologyKeys": ["folders.example/rack"],
                        "allocatable": ["count": 7]
                    ]
                ])
            try Files.remove(bench.root + "/lib/plugins_registry/folders-reg.sock")
            try await eventually("the driver has left") {
                bench.client.object(.csiNodes, "", "n")?["spec", "drivers"] == []
            }
            guard case .prepareFailed(let message) = await life.run(.prepare, pod("a")) else {
                Issue.record("a driver that left mounts nothing")
                return
            }
            #expect(message.hasSuffix("driver name folders.example not found in the list of registered CSI drivers"))
            await life.kill()
        }
    }

    @Test func `a volume that has grown gets a larger file system, and its claim says so`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            #expect(await life.run(.prepare, pod("a")) == .prepared)
            _ = bench.driver.takeLog()
            _ = try await bench.client.patch(
                .persistentVolumes, namespace: nil, name: "pv", subresource: nil, type: .merge,
                ["spec": ["capacity": ["storage": "2Gi"]]])
            for _ in 0..<2 { #expect(await life.run(.refreshVolumes, pod("a")) == .refreshed) }
            #expect(bench.driver.takeLog() == ["NodeExpandVolume v-1", "to \(2 << 30)"])
            let claim = bench.client.object(.persistentVolumeClaims, "default", "c")
            #expect(claim?["status", "capacity", "storage"] == "2Gi")
            #expect(await life.run(.cleanUp, pod("a")) == .cleaned)
            await life.kill()
        }
    }

    @Test func `a volume for one pod goes to the next when the first has ended`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            _ = try await bench.client.patch(
                .persistentVolumes, namespace: nil, name: "pv", subresource: nil, type: .merge,
                ["spec": ["accessModes": ["ReadWriteOncePod"]]])
            let life = try await bench.kubelet()
            #expect(await life.run(.prepare, pod("a")) == .prepared)
            #expect("\(await life.run(.prepare, pod("b")))".contains("already in use by another pod"))
            #expect(await life.run(.release, pod("a")) == .released)
            #expect(try bench.mounts() == [])
            #expect(await life.run(.prepare, pod("b")) == .prepared)
            await life.kill()
        }
    }

    @Test func `an expansion that the driver refuses shows in the claim`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            #expect(await life.run(.prepare, pod("a")) == .prepared)
            _ = try await bench.client.patch(
                .persistentVolumes, namespace: nil, name: "pv", subresource: nil, type: .merge,
                ["spec": ["capacity": ["storage": "2Gi"]]])
            bench.driver.refuse(GRPCStatus(.outOfRange, "too large"))
            #expect(await life.run(.refreshVolumes, pod("a")) == .refreshed)
            let status = bench.client.object(.persistentVolumeClaims, "default", "c")?["status"]
            #expect(status?["allocatedResourceStatuses", "storage"] == "NodeResizeInfeasible")
            #expect(status?["conditions"]?[0]?["type"] == "NodeResizeError")
            await life.kill()
        }
    }

    @Test func `a volume that the driver refuses to stage is not unstaged`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            bench.driver.refuse(GRPCStatus(.invalidArgument, "no"))
            #expect(await life.run(.prepare, pod("a")) != .prepared)
            _ = bench.driver.takeLog()
            #expect(await life.run(.cleanUp, pod("a")) == .cleaned)
            #expect(bench.driver.takeLog() == [])
            await life.kill()
        }
    }

    @Test func `a volume that the driver refuses to publish is not unpublished`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            #expect(await life.run(.prepare, pod("a")) == .prepared)
            bench.driver.refuse(GRPCStatus(.invalidArgument, "no"))
            #expect(await life.run(.prepare, pod("b")) != .prepared)
            _ = bench.driver.takeLog()
            #expect(await life.run(.cleanUp, pod("b")) == .cleaned)
            #expect(bench.driver.takeLog() == [])
            await life.kill()
        }
    }

    @Test func `an unstaging that failed is repeated`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            #expect(await life.run(.prepare, pod("a")) == .prepared)
            let held = open(try bench.mounts()[0], O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            bench.driver.refuse(GRPCStatus(.notFound, "no such volume"))
            try await eventually("the pod is cleaned up") { await life.run(.cleanUp, pod("a")) == .cleaned }
            #expect(try bench.mounts().count == 1)
            close(held)
            try await eventually("the volume is unstaged") { try bench.mounts().isEmpty }
            await life.kill()
        }
    }

    @Test func `a read-only volume is not expanded`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            let life = try await bench.kubelet()
            _ = try await bench.client.patch(
                .persistentVolumes, namespace: nil, name: "pv", subresource: nil, type: .merge,
                ["spec": ["capacity": ["storage": "2Gi"]]])
            let reader = pod("a", ["persistentVolumeClaim": ["claimName": "c", "readOnly": true]])
            #expect(await life.run(.prepare, reader) == .prepared)
            #expect(bench.driver.takeLog() == ["NodeStageVolume v-1", "NodePublishVolume v-1"])
            await life.kill()
        }
    }

    @Test func `an inline volume lives with its pod, and its driver gets the pod's tokens`() async throws {
        let spec: JSON = [
            "attachRequired": false, "volumeLifecycleModes": ["Ephemeral"], "podInfoOnMount": true,
            "requiresRepublish": true, "tokenRequests": [["audience": "vault"]]
        ]
        try await DriverBench.with(spec) { bench in
            let life = try await bench.kubelet()
            let inline = pod("a", ["csi": ["driver": .string(FolderDriver.name)]])
            #expect(await life.run(.prepare, inline) == .prepared)
            #expect(bench.driver.takeLog().map { $0.prefix(21) } == ["NodePublishVolume csi"])
            #expect(bench.driver.attributes["csi.storage.k8s.io/ephemeral"] == "true")
            let tokens = try JSON.parse(bench.driver.attributes["csi.storage.k8s.io/serviceAccount.tokens"] ?? "")
            #expect(tokens["vault", "token"] == "a-token")
            #expect(await life.run(.refreshVolumes, inline) == .refreshed)
            #expect(bench.driver.takeLog().map { $0.prefix(21) } == ["NodePublishVolume csi"])
            guard case .prepareFailed(let message) = await life.run(.prepare, pod("b")) else {
                Issue.record("the driver has no persistent volumes")
                return
            }
            #expect(message.contains("volume mode \"Persistent\" not supported by driver"))
            for one in [inline, pod("b")] { #expect(await life.run(.cleanUp, one) == .cleaned) }
            #expect(try bench.mounts() == [])
            await life.kill()
        }
    }

    @Test func `a raw volume becomes a device of the container`() async throws {
        try await DriverBench.with(Self.plain) { bench in
            _ = try await bench.client.patch(
                .persistentVolumes, namespace: nil, name: "pv", subresource: nil, type: .merge,
                ["spec": ["volumeMode": "Block"]])
            let life = try await bench.kubelet()
            let container: JSON = ["name": "c", "volumeDevices": [["name": "data", "devicePath": "/dev/disk"]]]
            var user = pod("a")
            await #expect(throws: VolumeError.self) { try await life.executor.volumes.prepare(user, PodFacts()) }
            user["spec", "containers"] = [container]
            let ready = try await life.executor.volumes.prepare(user, PodFacts())
            let devices = try VolumeMounts.devices(container, volumes: ready)
            #expect(devices.map(\.container) == ["/dev/disk"] && devices.map(\.permissions) == ["mrw"])
            #expect(try #require(Files.status(devices[0].host)).hasFileType(S_IFCHR))
            try await life.executor.driverVolumes.release(uid: "a")
            #expect(try bench.mounts() == [])
            await life.kill()
        }
    }
}
